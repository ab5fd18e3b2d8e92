"""Every query against a real Prometheus that scrapes a cluster."""

import socket
from dataclasses import dataclass
from itertools import filterfalse

import pytest
from tunnelkit import kubeapi
from tunnelkit.cluster import Cluster, ClusterPlan
from tunnelkit.commands import wait_for
from tunnelkit.network import LOOPBACK, free_ports, free_range, make_certificate
from tunnelkit.plan import CLIENT_NAME, ClientPlan, Forward
from tunnelkit.processes import wait_until

from support.processes import supervised, temporary_directory

from .prometheus import TIMEOUT, Prometheus
from .queries import dashboard_queries, is_about_node_network, rule_selectors


def start_cluster(directory, children, programs, ports):
    """Three servers and a client. Returns them with a forward to the stand-in apiserver, and the ports to scrape."""
    servers, admins, (api_port, forward_port) = ports[:3], ports[3:7], ports[7:]
    certificate, key = make_certificate(directory, "api")
    kubeapi.FakeAPI(api_port, certificate, key, "secret")
    (directory / "kubeconfig").write_text(kubeapi.kubeconfig(api_port, certificate, {"token": "secret"}))
    (directory / "kubeconfig").chmod(0o600)
    forward, (low, high) = Forward("apiserver", api_port, forward_port), free_range(2)
    plan = ClusterPlan(directory, programs, servers, f"{low}-{high}", services=[forward])
    for member, admin in zip(plan.members(), admins, strict=False):
        plan.admin_ports[member.name] = admin
        plan.server_options[member.name] = [
            f"kubernetes: {{kubeconfig: {directory}/kubeconfig}}", f"egress: {{socket: {directory}/{member.name}-egress.sock}}"]
    plan.admin_ports[CLIENT_NAME] = admins[-1]
    cluster = Cluster(plan, children)
    cluster.write_configuration()
    cluster.start_servers()
    cluster.wait_for_leader(cluster.members)
    cluster.start_client(ClientPlan(CLIENT_NAME, servers, forwards=[forward]))
    return cluster, forward, admins


@dataclass
class ScrapedCluster:
    cluster: Cluster
    forward: Forward
    prometheus: Prometheus

    def make_traffic(self):
        """A connection through the tunnel, and an egress request that is refused."""
        socket.create_connection((LOOPBACK, self.forward.listen_port)).close()
        with socket.socket(socket.AF_UNIX) as egress:
            egress.connect(str(self.cluster.plan.directory / f"{self.cluster.members[0].name}-egress.sock"))
            kubeapi.request_egress(egress, "unknown-node:10250")

    def wait_with_traffic(self, what, condition):
        """A quantile of nothing is not a number, and some series exist only after a request."""
        def holds():
            self.make_traffic()
            return condition()

        wait_for(what, holds, TIMEOUT)


@pytest.fixture(scope="module")
def site(programs):
    """The tests share it: the first needs it unused, and the last kills servers."""
    with temporary_directory() as directory, supervised(directory) as children:
        port, *ports = free_ports(10)
        cluster, forward, admins = start_cluster(directory, children, programs, ports)
        prometheus = Prometheus(directory, children, port, admins)
        wait_until("every daemon was scraped repeatedly",
                   lambda: len(prometheus.query("sum_over_time(up[1m]) > 5")) == len(admins), children, TIMEOUT, pause=0.1)
        yield ScrapedCluster(cluster, forward, prometheus)


def test_healthy_cluster_has_no_alert(site):
    assert site.prometheus.alerts() == set()


@pytest.mark.parametrize("expression", list(filterfalse(is_about_node_network, dashboard_queries())), ids=dashboard_queries().get)
def test_panel_has_data(site, expression):
    site.wait_with_traffic(f"{expression} is a number", lambda: site.prometheus.has_numbers(expression))


@pytest.mark.parametrize("selector", list(filterfalse(is_about_node_network, rule_selectors())))
def test_series_of_a_rule_is_exported(site, selector):
    site.wait_with_traffic(f"{selector} exists", lambda: site.prometheus.query(selector))


def test_faults_raise_their_alerts(site):
    site.wait_with_traffic("refused egress requests raise an alert", lambda: "GotunnelEgressFailing" in site.prometheus.alerts())
    for member in site.cluster.members[1:]:
        site.cluster.kill(member)
    expected = {"GotunnelEgressFailing", "GotunnelServerDown", "GotunnelNoLeader"}
    wait_for(f"the alerts {expected} are raised", lambda: expected <= site.prometheus.alerts(), TIMEOUT)
