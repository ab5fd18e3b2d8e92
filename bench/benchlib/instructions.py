"""The instructions of a lone round trip, as callgrind counts them. They vary far less than its time."""

import shutil
from pathlib import Path

from tunnelkit.admin import output_of

from . import cable
from .load import Load
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .overlay import add_vxlan, wait_for_pod
from .packet_tunnels import BACKEND_PORT, start_gotunnel
from .routes import start_raw_backend

ROLES: tuple[str, str] = ("server", "client")
EVENT_LOOP: str = "$s8NIOPosix19SelectableEventLoopC3runyyKF"
"""SwiftNIO's SelectableEventLoop.run(), as the symbol table has it."""
PROFILES: Path = Path(__file__).resolve().parents[1] / "results"
"""callgrind.server and callgrind.client stay there, for callgrind_annotate."""


def _count(outer: Site, seconds: float) -> dict[str, float]:
    with outer.part() as site:
        ends = cable.lay_veth(site)
        callgrind = ("valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={site.directory}/profile.%p")
        pod, _ = add_vxlan(site, ends.hosts, start_gotunnel(site, ends, wrapper=callgrind))
        # Without an apiserver, the server would keep looking for one.
        ends.start_apiservers()
        start_raw_backend(site, f"0.0.0.0:{BACKEND_PORT}", ends.far)
        wait_for_pod(site, OURS, ends.near, pod)
        pids = [str(site.children.process(name).pid) for name in ends.names]
        load = Load(site.load.program, ends.near)
        output_of(["callgrind_control", "--instr=on", *pids])
        # The first packets make the runtime fill its caches.
        load.run("pingpong", f"{pod}:{BACKEND_PORT}", 2)
        output_of(["callgrind_control", "--zero", *pids])
        round_trips = load.run("pingpong", f"{pod}:{BACKEND_PORT}", seconds)["count"]
        output_of(["callgrind_control", "--dump", *pids])
        PROFILES.mkdir(exist_ok=True)
        figures = {}
        for role, pid in zip(ROLES, pids, strict=True):
            profile = shutil.copyfile(site.directory / f"profile.{pid}.1", PROFILES / f"callgrind.{role}")
            figures[f"instructions_{role}"] = _in_event_loops(profile) / round_trips
        return figures


def _in_event_loops(profile: Path) -> int:
    """Other threads check the kernel's rules and the configuration now and then, which is no cost of a packet."""
    table = output_of(["callgrind_annotate", "--inclusive=yes", profile])
    row = next(row for row in table.splitlines() if EVENT_LOOP in row)
    return int(row.split()[0].replace(",", ""))


def _obstacle() -> str:
    return cable.obstacle() or ("" if shutil.which("valgrind") else "needs valgrind: run scripts/setup profile")


STAGE: Stage = Stage("a round trip in VXLAN", (OURS,), None, (
    Measure("instructions", "the instructions of a one-byte round trip in VXLAN, in the event loops",
            tuple(Figure(f"instructions_{role}", role, "instructions") for role in ROLES), _count, _obstacle),
), lambda site: {OURS: site}, short=Pace(1, 10.0), long=Pace(3, 20.0))
