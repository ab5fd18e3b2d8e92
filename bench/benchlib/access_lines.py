"""What pods get on the lines that workers have: mobile, asymmetric, long and shared ones."""

import json
import signal
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tunnelkit.admin import output_of
from tunnelkit.processes import wait_until

from . import cable, load, packet_tunnels
from .lines import PLAIN, limit_buffers
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .overlay import STARTERS, WIREGUARD, add_vxlan, wait_for_pod

TRACES: Path = Path(__file__).resolve().parents[2] / ".build-tools/mahimahi/usr/share/mahimahi/traces"
"""Recorded by Winstein, Sivaraman and Balakrishnan with the method of "Stochastic Forecasts Achieve High Throughput and Low
Delay over Cellular Networks" (NSDI 2013), and published with Mahimahi."""
SIDES: tuple[str, ...] = (PLAIN, WIREGUARD, OURS)
PORTS: dict[str, int] = {"down": 30011, "up": 30012, "neighbour": 30013}
"""NodePorts, which workers may reach."""
NEIGHBOURS_SERVER: str = "10.77.0.3"
"""At the far end, but no address of the controller, so that no tunnel carries it."""
PROBES_PER_SECOND: int = 25
JUMPS: tuple[tuple[int, int], ...] = (
    (40, 15), (5, 25), (5, 25), (40, 45), (5, 45), (40, 25), (10, 45), (5, 25), (5, 25), (40, 25))
"""Each has the Mbit/s and the one-way delay in milliseconds."""


class Step(NamedTuple):
    """A line of a schedule of bench/link.c."""
    milliseconds: int
    mbit: float
    delay_ms: int
    queue_bytes: int


@dataclass(frozen=True)
class Line:
    name: str
    about: str
    down: Callable[[], list[Step]]
    up: Callable[[], list[Step]]
    loss_percent: float = 0
    connections: int = 4
    """Each direction in `directions` has this many transfers."""
    directions: tuple[str, ...] = ("down",)
    obstacle: Callable[[], str] = packet_tunnels.obstacle
    has_neighbour: bool = False
    """Someone else's transfer shares the first direction. Plain TCP then has one connection, as a link is."""


def steady(mbit: float, delay_ms: int, queue_bytes: int) -> Callable[[], list[Step]]:
    return lambda: [Step(1000, mbit, delay_ms, queue_bytes)]


def jumping() -> list[Step]:
    return [Step(2000, mbit, delay_ms, 400_000) for mbit, delay_ms in JUMPS]


def recorded(trace: str) -> list[Step]:
    """A trace lists each millisecond once for every 1500 bytes that the radio carried in it. It has no delay and no queue."""
    packets = Counter(map(int, (TRACES / trace).read_text().split()))
    return [Step(1, packets[millisecond] * 12, 30, 640_000) for millisecond in range(max(packets))]


def _trace_obstacle() -> str:
    return packet_tunnels.obstacle() or ("" if TRACES.exists() else "needs Mahimahi's traces: run scripts/setup bench")


LINES: tuple[Line, ...] = (
    Line("mobile", "a recorded LTE line with outages, 60 ms and 0.1 % loss", partial(recorded, "TMobile-LTE-short.down"),
         partial(recorded, "TMobile-LTE-short.up"), loss_percent=0.1, obstacle=_trace_obstacle),
    Line("jumping", "a line that jumps between 5 and 40 Mbit/s, and 30 and 90 ms", jumping, jumping),
    Line("dsl", "50 Mbit/s down and 5 up, both saturated", steady(50, 10, 1_500_000), steady(5, 10, 312_500),
         directions=("down", "up")),
    Line("long", "300 Mbit/s and 150 ms", steady(300, 75, 6_000_000), steady(300, 75, 6_000_000), connections=8),
    Line("satellite", "20 Mbit/s, 600 ms and 0.1 % loss", steady(20, 300, 1_500_000), steady(20, 300, 1_500_000),
         loss_percent=0.1),
    Line("shared-down", "30 Mbit/s with a queue of 300 ms, beside a neighbour's download", steady(30, 12, 1_125_000),
         steady(100, 12, 1_000_000), has_neighbour=True),
    Line("shared-up", "12 Mbit/s with a queue of 400 ms, beside a neighbour's upload", steady(100, 12, 1_000_000),
         steady(12, 12, 600_000), directions=("up",), has_neighbour=True),
    Line("shared-short", "30 Mbit/s with a queue of 16 ms, beside a neighbour's download", steady(30, 12, 60_000),
         steady(100, 12, 1_000_000), has_neighbour=True),
)


def lay(site: Site, line: Line) -> cable.Network:
    """The line is fast and steady until its process gets SIGUSR1, so that all sides meet the same changes."""
    schedules = {site.directory / "down": line.down(), site.directory / "up": line.up()}
    for path, steps in schedules.items():
        path.write_text("".join(" ".join(map(str, step)) + "\n" for step in steps))
    round_trip_ms = sum(steps[0].delay_ms for steps in schedules.values())
    ends = cable.lay(site, line.loss_percent, round_trip_ms=round_trip_ms, schedules=tuple(schedules))
    limit_buffers(ends)
    if line.has_neighbour:
        output_of([*ends.far, "ip", "address", "add", f"{NEIGHBOURS_SERVER}/32", "dev", "cable"])
    return ends


def _start_side(site: Site, ends: cable.Network, side: str) -> str:
    """Returns the address at which the worker reaches the backends."""
    site.children.start("echo", [*ends.far, *site.load.command("echo", f"0.0.0.0:{packet_tunnels.BACKEND_PORT}")])
    for direction, port in PORTS.items():
        site.children.start(direction, [*ends.far, "iperf3", "--server", "--port", port])
    wait_until("iperf3 listens", lambda: len(output_of([*ends.far, "ss", "-Hltn"]).splitlines()) == len(PORTS), site.children)
    if side == PLAIN:
        return cable.FAR
    pod, _ = add_vxlan(site, ends.hosts, STARTERS[side](site, ends))
    wait_for_pod(site, side, ends.near, pod)
    return pod


def _transfers(site: Site, line: Line, side: str, address: str, seconds: float) -> dict[str, list[str]]:
    """By the keys of `PORTS`."""
    def command(key: str, server: str, direction: str, connections: int) -> list[str]:
        return (f"iperf3 --client {server} --port {PORTS[key]} --parallel {connections} --time {max(1, round(seconds))} "
                f"--congestion {site.congestion_control} --json {'--reverse' if direction == 'down' else ''}").split()

    connections = 1 if line.has_neighbour and side == PLAIN else line.connections
    commands = {way: command(way, address, way, connections) for way in line.directions}
    if line.has_neighbour:
        commands["neighbour"] = command("neighbour", NEIGHBOURS_SERVER, line.directions[0], 1)
    return commands


def _mbit_received(output: str) -> float:
    result = json.loads(output)
    if "error" in result:
        raise load.Void(f"iperf3: {result['error']}")
    return float(result["end"]["sum_received"]["bits_per_second"]) / 1e6


def _run(outer: Site, side: str, line: Line, seconds: float) -> dict[str, float]:
    with outer.part() as site, ExitStack() as running:
        ends = lay(site, line)
        address = _start_side(site, ends, side)
        site.children.process("cable").send_signal(signal.SIGUSR1)
        commands = _transfers(site, line, side, address, seconds)
        transfers = {key: running.enter_context(load.started([*ends.near, *command])) for key, command in commands.items()}
        prober = load.Load(site.load.program, ends.near)
        probes = prober.run("call", f"{address}:{packet_tunnels.BACKEND_PORT}", PROBES_PER_SECOND, seconds)
        figures = {key: _mbit_received(load.output_of(process)) for key, process in transfers.items()}
    figures |= {"p50": probes["p50_us"] / 1e3, "p99": probes["p99_us"] / 1e3}
    return {f"line_{line.name}_{key}": value for key, value in figures.items()}


def _measure(line: Line) -> Measure:
    def run(side: Callable[[Line, float], dict[str, float]], seconds: float) -> dict[str, float]:
        return side(line, seconds)

    key = f"line_{line.name}"
    neighbour = Figure(f"{key}_neighbour", "  the neighbour's transfer", "Mbit/s", more_is_better=True, digits=1)
    return Measure(f"line-{line.name}", f"pods on {line.about}", (
        *(Figure(f"{key}_{way}", f"{line.name}, {line.connections} {way}loads", "Mbit/s", more_is_better=True, digits=1)
          for way in line.directions),
        *([neighbour] if line.has_neighbour else []),
        Figure(f"{key}_p50", "  round trip beside them, p50", "ms"),
        Figure(f"{key}_p99", "  p99", "ms"),
    ), run, line.obstacle)


STAGE: Stage = Stage("pods, workers' lines", SIDES, (OURS, PLAIN), tuple(map(_measure, LINES)),
                     lambda site: {side: partial(_run, site, side) for side in SIDES}, short=Pace(1, 40.0), long=Pace(3, 120.0))
