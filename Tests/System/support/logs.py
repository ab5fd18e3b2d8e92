"""Logs that are shown when a test fails."""

from contextlib import contextmanager

_sources = []


@contextmanager
def on_failure(read):
    """While the block lasts, the report of each failure includes the text that `read` returns."""
    _sources.append(read)
    try:
        yield
    except Exception:
        # A fixture that fails is unwound before its report is made.
        print(_text_of(read))
        raise
    finally:
        _sources.remove(read)


def collect():
    return [_text_of(read) for read in _sources]


def _text_of(read):
    try:
        return read()
    except Exception as error:  # It must not hide the failure that the logs were to explain.
        return f"cannot read the logs: {error}"
