"""Setup commands are killed after every step, or run out of disk."""
