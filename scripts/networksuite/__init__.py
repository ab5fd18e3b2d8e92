"""The checks of scripts/test-networks."""
