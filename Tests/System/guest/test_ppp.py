"""A worker on Linux 6.1 whose only uplink real pppd dials. The controller is a namespace on the host.

pppd sets no default route while the main table has one, whatever its metric.
"""

import json
import shutil
import time
from contextlib import ExitStack

import pytest
from tunnelkit.commands import run
from tunnelkit.hosts import TRANSFER_PORT, ask

from support import logs

from .dsl import Line
from .machine import ADDRESSES, FILES, KERNELS, Guest, make_disk, start_network

pytestmark = pytest.mark.root

WEB = "198.51.100.80"
OUTAGE = 10
"""Seconds without a line. A daemon follows a change within 2 s."""
STATE = "ip rule; ip -4 route show table all; journalctl --boot --lines=70 --unit=dialler --unit=provider --unit='gotunnel-*'"


class Worker:
    def __init__(self, world, guest):
        self.world = world
        self.guest = guest
        self.line = Line(guest)

    def install(self):
        self.guest.run(f"cd {FILES}/debs; dpkg --install gotunnel-common_*.deb gotunnel-client_*.deb")

    def join(self):
        self.guest.run(f"gotunnelctl join {self.world['c1'].invite('w1')} --yes")
        self.check_online()

    def get(self, path):
        return json.loads(self.guest.run(f"curl -fsS --unix-socket /run/gotunnel/client.sock localhost/v1/{path}"))

    def default_routes(self):
        """The devices of those in the main table, in both families."""
        tables = self.guest.run("ip -json -4 route show default; ip -json -6 route show default").splitlines()
        return [route["dev"] for table in tables for route in json.loads(table)]

    def check_internet(self):
        assert self.guest.run(dial(WEB)) == f"web {self.guest.address}"

    def check_online(self):
        self.check_internet()
        [address] = [row["destination"] for row in self.world["c1"].routes() if row.get("via") == "client w1"]
        # Outside the tunnel, c1 would see the provider's address.
        self.guest.wait_until("c1 answers in the node network", f'test "$({dial(ADDRESSES["c1"])})" = "c1 {address}"')
        assert [(link["server"], link["state"]) for link in self.get("status")["links"]] == [("c1", "active")]
        assert ask("c1", address, 22).startswith("SSH-2.0")
        self.check_internet()

    def check_outage_ends(self):
        time.sleep(OUTAGE)
        assert self.default_routes() == []
        self.line.connect()
        assert self.default_routes() == ["ppp0"]
        self.check_online()

    def check_redials_and_reboot(self):
        processes = "systemctl show --property=MainPID dialler gotunnel-client"
        before = self.guest.run(processes)
        for _ in range(2):
            self.line.drop()
            self.check_outage_ends()
        assert self.guest.run(processes) == before, "neither pppd nor the daemon has been restarted"

        self.guest.reboot()
        self.guest.wait_for_boot(has_dhcp=False)
        self.guest.wait_until("the daemon runs", "systemctl is-active gotunnel-client")
        self.guest.wait_until("its device is up before the line", "ip -4 address show gotunnel0 up | grep inet")
        self.check_outage_ends()


def dial(address):
    """A command that prints who answers, and whom it sees."""
    return f"socat -t20 - TCP:{address}:{TRANSFER_PORT},connect-timeout=5 </dev/null"


@pytest.fixture
def worker(guest_image, debs, world, directory):
    """It is online, and has installed nothing."""
    shutil.copytree(debs, directory / "files/debs")
    start_network(world.children, world)
    run("sysctl", "-w", "net.ipv4.ip_forward=1")
    guest = Guest("w1", "bookworm", make_disk(directory / "files", directory / "files.img"), world.children, world)
    with ExitStack() as stack:
        stack.callback(guest.hang_up)
        world.host("c1", ADDRESSES["c1"])
        world.host("web", WEB)
        world.init("c1")
        guest.wait_for_boot()
        assert guest.run("uname -r").startswith(KERNELS[guest.kernel])
        stack.enter_context(logs.on_failure(lambda: guest.run(STATE)))
        worker = Worker(world, guest)
        worker.line.connect()
        assert worker.default_routes() == ["ppp0"]
        worker.check_internet()
        yield worker


def test_a_worker_returns(worker):
    worker.install()
    worker.join()
    worker.check_redials_and_reboot()
