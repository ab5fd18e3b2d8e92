"""The README's quick start for a plain tunnel, from the Debian packages and under a real systemd."""
