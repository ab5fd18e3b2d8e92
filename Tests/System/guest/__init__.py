"""Debian's own kernels under qemu: their offloads, cgroup v2, a real boot, and modules that the machine's kernel may lack.

The guests are emulated, so the tests share two pairs of a controller and a worker. scripts/make-guest-image makes their disk.
"""
