"""The web page in headless Chromium while a chaos scenario kills the leader. Screenshots and logs go to reports/dashboard.

It needs a debug build, for a client that reports markup as its version.
"""
