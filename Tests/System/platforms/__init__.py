"""The platforms of docs/reference/platforms.md that an x86-64 machine can stand in for. The old systemd is in quick_start.

Old libraries are downloaded into .build-platforms.
"""
