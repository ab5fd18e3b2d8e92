"""The present programs beside those of each release: in every mix, and through a live upgrade and back.

The released programs are built from the history, in .build-compat, unless $GOTUNNEL_RELEASED lists folders that have them,
separated by colons; then only those releases are tested.
"""
