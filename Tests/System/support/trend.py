"""Whether a series of samples keeps growing."""

import itertools
import statistics


def late_slope(samples):
    """The growth per sample in the second half, when caches have filled.

    It is the median of the slopes between all pairs (Theil and Sen), so a few outliers do not move it.
    """
    late = list(enumerate(samples))[len(samples) // 2:]
    return statistics.median((y2 - y1) / (x2 - x1) for (x1, y1), (x2, y2) in itertools.combinations(late, 2))
