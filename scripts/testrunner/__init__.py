"""What scripts/test runs, in which order, and how it reports."""
