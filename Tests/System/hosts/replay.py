"""Tells a regression from an older fault that a new seed has found.

    python3 -m hosts.replay PYTEST_COMMAND...

It runs the command. If seeds fail and $GOTUNNEL_BASE names a commit, it builds that commit's programs and replays those seeds
with them. A seed that fails there at the same check is an older fault: the summary lists it, but it does not fail the run.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from support import ROOT, releases

TESTS_FAILED = 1
"""pytest's exit code, unless it was interrupted or could not start."""


def failures_of(command, **variables):
    """pytest's exit code, and the call stack of each failure by the name of its test."""
    with tempfile.TemporaryDirectory() as directory:
        report = Path(directory, "report.xml")
        code = subprocess.call([*command, f"--junitxml={report}", "--tb=short"], env=os.environ | variables)
        cases = list(ElementTree.parse(report).iter("testcase")) if report.exists() else []
    stacks = {}
    for case in cases:
        for problem in *case.iter("failure"), *case.iter("error"):
            stacks.setdefault(case.get("name"), []).extend(re.findall(r"(?m)^\S+:\d+: in \S+$", problem.text or ""))
    return code, stacks


def run(command, base, programs_of):
    """Returns the exit code."""
    code, failed = failures_of(command)
    seeds = {name: found[1] for name in failed if (found := re.search(r"\[(\d+)\]$", name))}
    if code != TESTS_FAILED or not base or not seeds:
        return code
    print(f"replaying the failed seeds with the programs of {base}", flush=True)
    _, before = failures_of(command, HOSTS_SEEDS=",".join(seeds.values()), GOTUNNEL_PROGRAMS=str(programs_of(base)))
    older = {name for name in seeds if before.get(name) == failed[name]}
    for name, seed in seeds.items():
        if name in older:
            print(f"OLDER FAULT HOSTS_SEEDS={seed} fails at the same check with the programs of {base}")
        else:
            outcome = "fails elsewhere" if name in before else "passes"
            print(f"REGRESSION HOSTS_SEEDS={seed} {outcome} with the programs of {base}")
    return 0 if older == set(failed) else code


def base_commit():
    """None if $GOTUNNEL_BASE is not set, or this clone lacks that commit."""
    name = os.environ.get("GOTUNNEL_BASE", "")
    # Git refuses root a checkout that belongs to another user, unless it is named as safe.
    git = ["git", "-c", f"safe.directory={ROOT}", "rev-parse", "--quiet", "--verify", "--short", f"{name}^{{commit}}"]
    return subprocess.run(git, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip() or None


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:], base_commit(), releases.build))
