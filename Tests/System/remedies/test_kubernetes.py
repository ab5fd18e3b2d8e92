"""The rows of the egress selector's table in docs/troubleshooting.md: each status has its cause, and the remedy gives 200."""

import socket

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.kubeapi import NODES, SERVICES, SLICES, FakeAPI, request_egress
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import LOOPBACK, make_certificate
from tunnelkit.traffic import Echo

from .clinic import RoutedClinic, ip

pytestmark = [pytest.mark.root, pytest.mark.needs("nsenter", "openssl")]

BEHIND_NAT = "192.168.1.10"
NODE = "kubernetes: {intercept_apiserver: false}"


class Cluster(RoutedClinic):
    """One controller with a stand-in apiserver, the Node w1, and the worker w2, which is no Node yet."""

    def set_up(self):
        self.machines = self.c1, self.w1, self.w2 = self.controller("c1"), self.worker("w1", keys=NODE), self.worker("w2")
        certificate, key = make_certificate(self.directory, "api")
        with network_namespace("c1"):
            self.api = FakeAPI(6443, certificate, key, token="t")
        self.api.put(NODES, kubeapi.node("w1", BEHIND_NAT))
        self.kubelet = self.start_kubelet("w1")
        self.kubeconfig, self.socket = self.directory / "kubeconfig", self.directory / "egress.sock"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(kubeapi.kubeconfig(6443, certificate, {"token": "t"}))
        self.configure()
        self.wait_for_status("w1:10250", 200)
        return self

    def start_kubelet(self, name):
        with network_namespace(name):
            return FakeAPI(10250, *make_certificate(self.directory, name), token="")

    def make_w2_a_node(self):
        self.w2.stop()
        self.w2.drop_in(NODE)
        self.w2.start()

    def configure(self, egress=""):
        self.c1.drop_in(f"""kubernetes: {{kubeconfig: {self.kubeconfig}}}, egress: {{socket: {self.socket}, {egress}}},
            services: {{apiserver: {{targets: ["{LOOPBACK}:6443"]}}}}""")
        self.c1.stop()
        self.c1.start()

    def wait_for_status(self, target, code, reason=""):
        def has_status():
            with socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(TIMEOUT)
                connection.connect(str(self.socket))
                status = request_egress(connection, target)
            assert status.startswith(str(code))
            assert reason in status
            return True

        wait_for(f"CONNECT {target} gets {code}", has_status)


@pytest.fixture
def cluster(network, directory, programs, children):
    return Cluster(directory, programs, children).set_up()


def test_403_for_a_destination_outside_the_cluster(cluster):
    target = f"10.0.0.1:{Echo('outside', '10.0.0.1').port}"
    cluster.wait_for_status(target, 403, "add it to server.egress.direct")
    cluster.configure("direct: [10.0.0.0/24]")
    cluster.wait_for_status(target, 200)


def test_403_and_503_for_a_service(cluster):
    cluster.api.put(SERVICES, kubeapi.service("hook", "10.96.0.5"))
    cluster.wait_for_status("10.96.0.5:8443", 403, "port")
    cluster.wait_for_status("10.96.0.5:443", 503, "no ready endpoint")
    endpoints = kubeapi.endpoint_slice("hook", [BEHIND_NAT], 8443)
    endpoints["endpoints"][0]["nodeName"] = "w1"
    ip(f"-n w1 address add {BEHIND_NAT} dev lo")
    with network_namespace("w1"):
        Echo("hook", BEHIND_NAT, 8443)
    cluster.api.put(SLICES, endpoints)
    cluster.wait_for_status("10.96.0.5:443", 200)


def test_409_for_an_address_of_two_nodes(cluster):
    cluster.make_w2_a_node()
    cluster.start_kubelet("w2")
    cluster.api.put(NODES, kubeapi.node("w2", BEHIND_NAT))
    cluster.wait_for_status(f"{BEHIND_NAT}:10250", 409, "--kubelet-preferred-address-types=Hostname,InternalIP")
    # What the apiserver asks for with that flag.
    for name in ("w1", "w2"):
        cluster.wait_for_status(f"{name}:10250", 200)


def test_502_for_a_stopped_kubelet(cluster):
    cluster.kubelet.stop()
    cluster.finding(cluster.c1, "fault kubelet w1", "502", "start its kubelet")
    with network_namespace("w1"):
        cluster.kubelet.start()
    cluster.assert_healthy()


def test_503_for_an_offline_worker(cluster):
    cluster.w1.stop()
    cluster.finding(cluster.c1, "fault kubelet w1", "503", "run gotunnelctl doctor on w1")
    cluster.start_as_told(cluster.w1)
    cluster.assert_healthy()


def test_503_until_the_nodes_are_loaded(cluster):
    cluster.api.token = "renewed"
    cluster.configure()
    cluster.wait_for_status("w1:10250", 503)
    cluster.finding(cluster.c1, "fault kubernetes", "401", "renew the credentials")
    cluster.kubeconfig.write_text(cluster.kubeconfig.read_text().replace('"t"', '"renewed"'))
    cluster.assert_healthy()


def test_504_for_a_worker_that_is_dialled_directly(cluster):
    ip("route add blackhole 192.168.2.10")
    cluster.start_kubelet("w2")
    cluster.api.put(NODES, kubeapi.node("w2", "192.168.2.10"))
    cluster.wait_for_status("w2:10250", 504)
    assert "no tunnel" in cluster.run(cluster.c1, "routes", "--filter", "w2")
    cluster.finding(cluster.c1, "fault kubelet w2", "its client needs the name w2, kubernetes: {}")
    cluster.make_w2_a_node()
    cluster.assert_healthy()
