"""The present programs still write every admin JSON key, metric series and log field of each compatible release.

The recorded state files and handoffs are read by the Golden* unit tests.
"""
