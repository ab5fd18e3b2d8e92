"""Each fault is injected, `doctor` has to name it, and following its remedy has to leave nothing to report anywhere."""
