"""A cluster through its accidents: restores, new tokens and outages."""
