"""Equipment for more than one suite. What the demo and the benchmarks use too is in scripts/tunnelkit."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
GOLDEN = ROOT / "Tests/Golden"

TIMEOUT = 30.0
"""Seconds for anything that is waited for. It only ends a hang, and says nothing about speed."""

CANNOT_RUN_HERE = 75
"""The exit code of a script or a suite that this machine cannot run."""
