"""The package in Fuzz/, without the long build that it needs."""
