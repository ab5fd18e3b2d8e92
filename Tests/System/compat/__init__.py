"""The present programs beside those of each compatible release: in every mix, and through a live upgrade and back.

The released programs are built from the history, in .build-compat, unless $GOTUNNEL_RELEASED lists folders that have them,
separated by colons.
"""
