"""Debian 13 with its own kernel, under qemu: cgroup v2, a real boot, and the modules that the machine's kernel may lack.

The guests are emulated, so all tests share one controller and one worker. scripts/make-guest-image makes their disk.
"""
