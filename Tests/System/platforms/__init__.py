"""The platforms of docs/tasks/install.md that an x86-64 machine can stand in for. The old systemd is in quick_start.

Old libraries are downloaded into .build-platforms.
"""
