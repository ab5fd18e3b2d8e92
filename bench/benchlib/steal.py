"""Time that a hypervisor gives to other machines while this one wants to run ("steal" in proc_stat(5))."""

from pathlib import Path

LIMIT = 0.02
"""Of the processors' time. Above it, tail latencies are the host's, and rates differ by more than any change of the programs."""


class StealWatch:
    """Counts from when it is made."""

    def __init__(self):
        self._stolen, self._total = _ticks()

    def share(self) -> float:
        """Of all processor time since then, from 0 to 1."""
        stolen, total = _ticks()
        return (stolen - self._stolen) / max(1, total - self._total)


def _ticks() -> tuple[int, int]:
    # user, nice, system, idle, iowait, irq, softirq, steal; what follows is in these already.
    columns = [int(word) for word in Path("/proc/stat").read_text().split(maxsplit=9)[1:9]]
    return columns[-1], sum(columns)
