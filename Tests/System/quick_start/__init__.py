"""The README's quick start and the manual's walk-throughs, from the Debian packages and under a real systemd."""
