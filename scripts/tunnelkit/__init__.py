"""What the system tests, the benchmarks and the demo share. world.py is the place to begin."""
