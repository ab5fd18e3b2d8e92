"""Equipment for more than one suite. The test world, which the benchmarks use too, is in scripts/tunnelkit."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
GOLDEN = ROOT / "Tests/Golden"

CANNOT_RUN_HERE = 75
"""The exit code of a script or a suite that this machine cannot run."""
