"""Runs the checks of the Kubernetes suite, each lab in turn."""

import argparse
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from . import packages
from .lab import DIRECTORY, SOURCES, CheckError, Lab, exclusive_use, save_logs, take_down
from .plan import CHECKS, FULL_RUN, QUICK, SETUP, Check, name_of

COMPLETED_SETUP = DIRECTORY / "completed-setup"
"""Holds the name of the lab that is up, for --keep."""


@dataclass
class Run:
    keep: bool
    passed: int = 0
    failed: int = 0
    reports: Path = field(default_factory=lambda: SOURCES / time.strftime("reports/kubernetes-%Y%m%d-%H%M%S"))

    def check(self, lab: Lab, check: Check) -> bool:
        started = time.monotonic()
        title = f"{lab.name}: {name_of(check)}"
        try:
            lines = check(lab) or []
        except (CheckError, OSError, subprocess.TimeoutExpired) as error:
            self.failed += 1
            print(f"FAIL  {title} ({time.monotonic() - started:.0f} s): {error}", flush=True)
            return False
        self.passed += 1
        print(f"ok    {title} ({time.monotonic() - started:.0f} s)", *lines, sep="\n        ", flush=True)
        return True

    def set_up(self, lab: Lab) -> bool:
        if self.keep and COMPLETED_SETUP.exists() and COMPLETED_SETUP.read_text() == lab.name:
            return True
        take_down()  # what an earlier run has left
        if not all(self.check(lab, check) for check in SETUP):
            print(f"      {lab.name}: the other checks cannot run", flush=True)
            return False
        COMPLETED_SETUP.write_text(lab.name)
        return True

    def lab(self, lab: Lab, checks: list[Check]) -> None:
        healthy = False
        try:
            if self.set_up(lab):
                results = [self.check(lab, check) for check in checks]
                healthy = all(results)
        finally:
            try:
                if not healthy and DIRECTORY.exists():
                    save_logs(self.reports / lab.name)
                    print(f"      logs are in {self.reports / lab.name}", flush=True)
            finally:
                if not self.keep:
                    take_down()


def _parse_arguments() -> tuple[dict[Lab, list[Check]], bool]:
    listing = "\n".join(f"  {lab.name}: {' '.join(map(name_of, checks))}" for lab, checks in CHECKS.items())
    parser = argparse.ArgumentParser(
        description="Tests gotunnel with a real kubeadm cluster. Programs come from $GOTUNNEL_PROGRAMS, else from bin/.",
        epilog=f"checks, by lab; each lab begins with {' '.join(map(name_of, SETUP))}:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--quick", action="store_true", help="one controller and no faults")
    which.add_argument("--lab", choices=[lab.name for lab in CHECKS], help="only this lab; wireguard is a benchmark")
    parser.add_argument("--keep", action="store_true", help="leave the lab up, and use one that was left up")
    parser.add_argument("checks", nargs="*", metavar="CHECK", help="only these")
    options = parser.parse_args()

    labs = [QUICK] if options.quick else [lab for lab in CHECKS if lab.name == options.lab] or list(FULL_RUN)
    wanted = set(options.checks)
    if unknown := wanted - {name_of(check) for lab in labs for check in SETUP + CHECKS[lab]}:
        parser.error(f"no such check in these labs: {', '.join(sorted(unknown))}; see --help")
    plan = {lab: [check for check in CHECKS[lab] if not wanted or name_of(check) in wanted] for lab in labs}
    if wanted.isdisjoint(map(name_of, SETUP)):
        plan = {lab: checks for lab, checks in plan.items() if checks}
    if options.keep and len(plan) > 1:
        parser.error("--keep needs --quick or --lab")
    return plan, options.keep


def main() -> None:
    plan, keep = _parse_arguments()
    run = Run(keep)
    with exclusive_use("cluster/lab/test"):
        try:
            packages.programs_directory()
            for lab, checks in plan.items():
                run.lab(lab, checks)
        except CheckError as error:
            run.failed += 1
            print(f"FAIL  {error}")
    print(f"{run.passed} passed, {run.failed} failed")
    sys.exit(1 if run.failed else 0)
