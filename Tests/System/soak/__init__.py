"""The node network for an hour. SOAK_MINUTES sets another duration."""
