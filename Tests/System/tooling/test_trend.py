"""The measure by which the soak test finds a leak."""

from support.trend import late_slope


def test_steady_growth_shows_despite_an_outlier():
    assert late_slope([*range(0, 380, 10), 0, 390]) == 10


def test_neither_a_warm_up_nor_a_peak_is_growth():
    assert late_slope([*range(0, 200, 10), *[200] * 18, 9_000, 200]) == 0
