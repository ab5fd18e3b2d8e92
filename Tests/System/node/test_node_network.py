"""The node network under the hardened units."""

import shutil
import socket

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.kubeapi import NODES

from support import ROOT

from .flow import Flow, start_echo
from .installation import APISERVER, installed_site

pytestmark = pytest.mark.root

PORT = 7000


@pytest.fixture
def site(programs, certificates):
    """Both daemons run with node_network and its drop-in."""
    with installed_site(programs, certificates) as site:
        site.run("mkdir /dev/net")
        site.run("mknod --mode 666 /dev/net/tun c 10 200")
        # The usual address is the worker's gateway, which is never routed into the device.
        for name in ("c1", "c2", "c3", "c4"):
            site.api.put(NODES, kubeapi.node(name, APISERVER))
        for role in ("server", "client"):
            file = site.etc / f"{role}.yaml"
            file.write_text(file.read_text().replace("kubernetes: {", "kubernetes: {node_network: true, "))
            drop_ins = site.units / f"gotunnel-{role}.service.d"
            drop_ins.mkdir(exist_ok=True)
            shutil.copy(ROOT / "systemd/node-network.conf", drop_ins)
        # Packets reach what listens at the endpoint itself, not the target of the server's service.
        site.apiserver_peer = "outside"
        site.enable()
        site.start()
        yield site


def node_address(site):
    return site.on_worker("ip -4 -brief address show gotunnel0").split()[2].removesuffix("/32")


def test_a_connection_survives_restarts_and_the_device_is_up_before_the_kubelet(site):
    wait_for("the worker has its address", lambda: "198.19." in site.on_worker("ip -4 address"))
    address = node_address(site)
    with site.sandbox.network("worker"):
        start_echo("worker", address, PORT)
    wait_for("the controller has its route", lambda: "gotunnel0" in site.run("ip route"))
    with site.sandbox.network():
        flow = Flow(socket.create_connection((address, PORT), TIMEOUT), "to the node address")
    flow.assert_reaches("worker")
    for role in ("server", "client"):
        site.run(f"systemctl restart gotunnel-{role}")
        flow.assert_reaches("worker")

    # As at boot: no device, and no server yet. The kubelet is ordered after the start.
    site.run("systemctl stop gotunnel-client gotunnel-server-egress.socket gotunnel-server")
    site.on_worker("ip link delete gotunnel0")
    site.run("systemctl start gotunnel-client")
    assert node_address(site) == address
