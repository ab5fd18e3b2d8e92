"""Checks of the bytes that a connection has carried."""

from hashlib import sha256


def assert_same_bytes(received, sent, label="the connection"):
    """Compares digests, because pytest would take minutes to show the difference between megabytes."""
    assert len(received) == len(sent), f"{label} lost or added bytes"
    assert sha256(received).hexdigest() == sha256(sent).hexdigest(), f"{label} changed bytes"
