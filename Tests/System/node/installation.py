"""A controller, a worker and a pod in the sandbox."""

import shutil
import socket
from contextlib import contextmanager, suppress

from tunnelkit import kubeapi
from tunnelkit.admin import PROGRAMS, AdminSocket, make_token
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.kubeapi import CONFIG_MAPS, NODES, SERVICES, SLICES, FakeAPI, request_egress
from tunnelkit.network import LOOPBACK
from tunnelkit.topology import INTERNET, Topology

from support import ROOT
from support.sandbox import systemd_sandbox

from .flow import Flow, start_echo

INSTALLED = "/var/gotunnel-programs"
"""The units hide home and temporary directories."""
GOTUNNELCTL = f"{INSTALLED}/gotunnelctl"
EGRESS_SOCKET = "/run/gotunnel-egress/egress.sock"
EGRESS_PORT = 17090

CONTROLLER = "192.0.2.1"
POD = "10.244.1.2"
APISERVER = "198.51.100.11"
SECOND_APISERVER = "198.51.100.12"
APISERVER_V6 = "2001:db8:f::11"
CONTROL_PLANE_ENDPOINT = "198.51.100.100"
CLUSTER_IP = "10.96.0.1"
OUTSIDE = [APISERVER, SECOND_APISERVER, APISERVER_V6, CONTROL_PLANE_ENDPOINT, CLUSTER_IP]


@contextmanager
def installed_site(programs, certificates):
    """Installed and configured, but not started."""
    with systemd_sandbox("--bind", ROOT) as sandbox:
        yield Installation(sandbox, programs, certificates)


class Installation:
    def __init__(self, sandbox, programs, certificates):
        self.sandbox = sandbox
        self.certificates = certificates
        self.units = sandbox.path("/etc/systemd/system")
        self.etc = sandbox.path("/etc/gotunnel")
        self.secrets = self.etc / "secrets"
        self.apiserver_peer = "apiserver"
        self._install(programs)
        self._make_network()
        self.api = self._start_apiserver()
        self._configure(programs)

    # Set-up

    def _install(self, programs):
        installed = self.sandbox.path(INSTALLED)
        installed.mkdir()
        for name in PROGRAMS:
            shutil.copyfile(programs / name, installed / name)
            (installed / name).chmod(0o755)
        for unit in [*ROOT.glob("systemd/*.service"), *ROOT.glob("systemd/*.socket")]:
            text = unit.read_text().replace("@BINDIR@", INSTALLED).replace("@DOCDIR@", "/usr/share/doc/gotunnel")
            (self.units / unit.name).write_text(text)
        (self.units / "gotunnel-client.service.d").mkdir()
        (self.units / "gotunnel-client.service.d/worker.conf").write_text("[Service]\nNetworkNamespacePath=/run/netns/worker\n")
        self.sandbox.run("systemd-sysusers", ROOT / "systemd/gotunnel.sysusers")
        self.sandbox.run("systemd-tmpfiles", "--create", ROOT / "systemd/gotunnel.tmpfiles")
        self.run("systemctl daemon-reload")

    def _make_network(self):
        topology = Topology(self.sandbox.command(), self.sandbox.path("/"))
        topology.adopt(INTERNET, self.sandbox.init)
        topology.host("worker", "192.0.2.2", ipv6="2001:db8:1::2")
        topology.host("pod", POD, "worker", ipv6="2001:db8:2::2")
        for address in OUTSIDE:
            self.run(f"ip address add {address} dev lo")

    def _start_apiserver(self):
        with self.sandbox.network():
            api = FakeAPI(16443, self.certificates / "api.crt", self.certificates / "api.key", token="first-token")
        for name in ("c1", "c2", "c3", "c4"):
            api.put(NODES, kubeapi.node(name, CONTROLLER))
        # Behind NAT, a worker's address may be that of another machine on the controller's network.
        api.put(NODES, kubeapi.node("w1", SECOND_APISERVER) | {"spec": {"podCIDRs": ["10.244.1.0/24"]}})
        api.put(SERVICES, kubeapi.service("kubernetes", CLUSTER_IP))
        for address in (APISERVER, APISERVER_V6):
            api.put(SLICES, kubeapi.endpoint_slice("kubernetes", [address], 6443))
        cluster_info = f"clusters: [{{cluster: {{server: 'https://{CONTROL_PLANE_ENDPOINT}:6443'}}}}]"
        api.put(CONFIG_MAPS, {"metadata": {"name": "cluster-info"}, "data": {"kubeconfig": cluster_info}})
        return api

    def _configure(self, programs):
        with self.sandbox.network():
            apiserver = start_echo("apiserver")
            # Port 10250 too: a direct dial of a tunnelled Node would succeed, and so be noticed.
            for port in (443, 6443, 10250):
                start_echo("outside", "::", port)
        with self.sandbox.network("worker"):
            start_echo("kubelet", LOOPBACK, 10250)
        (self.secrets / "kubeconfig").write_text(self.kubeconfig(token=self.api.token))
        make_token(programs, self.secrets / "w1")
        for name in ("ca.crt", "server.crt", "server.key"):
            shutil.copy(self.certificates / name, self.secrets)
        secret = "$CREDENTIALS_DIRECTORY/secret_"
        (self.etc / "server.yaml").write_text(f"""server:
  name: c1
  addr: "{CONTROLLER}:17000"
  tokens: [{{id: w1, token_file: {secret}w1, clients: [w1]}}]
  services: {{apiserver: {{targets: ["{LOOPBACK}:{apiserver.port}"]}}}}
  kubernetes: {{kubeconfig: {secret}kubeconfig}}
  egress:
    socket: {EGRESS_SOCKET}
    addr: "{LOOPBACK}:{EGRESS_PORT}"
    tls: {{certificate: {secret}server.crt, key: {secret}server.key, client_ca: {secret}ca.crt}}
    client_names: [kube-apiserver-egress]
""")
        (self.etc / "client.yaml").write_text(f"""client:
  name: w1
  token_file: {secret}w1
  server_addrs: ["{CONTROLLER}:17000"]
  kubernetes: {{}}
""")

    def kubeconfig(self, **user):
        return kubeapi.kubeconfig(self.api.port, self.certificates / "api.crt", user)

    # The daemons

    def enable(self):
        """Adds what Kubernetes needs to the units: the egress socket, and the client's right to intercept."""
        shutil.copy(ROOT / "systemd/intercept.conf", self.units / "gotunnel-client.service.d")
        self.run("systemctl daemon-reload")
        self.run("systemctl enable --now gotunnel-server-egress.socket")

    def start(self):
        """Starts the daemons that do not run, and waits until both directions work."""
        # Together, the tests restart the daemons more often than the units allow.
        self.run("systemctl reset-failed")
        self.run("systemctl start gotunnel-server gotunnel-client")
        self.wait_until_routing()

    def wait_until_routing(self):
        self.wait_for_status("w1:10250", 200)
        self.wait_for_peer(APISERVER, self.apiserver_peer)

    @contextmanager
    def restarted_with(self, role, file, text):
        """The daemon runs with other contents in one of its files until the block ends."""
        original = file.read_text()
        try:
            file.write_text(text)
            self.run(f"systemctl restart gotunnel-{role}")
            yield
        finally:
            file.write_text(original)
            self.run(f"systemctl restart gotunnel-{role}")

    def run(self, command):
        return self.sandbox.run(*command.split())

    def on_worker(self, command):
        return self.run(f"nsenter --net=/run/netns/worker {command}")

    def admin(self, role):
        return AdminSocket(self.sandbox.path(f"/run/gotunnel/{role}.sock"))

    # Connections

    def dial(self, host, port=6443, source="worker"):
        with self.sandbox.network(source):
            return Flow(socket.create_connection((host, port), TIMEOUT), f"{host} port {port} from the {source}")

    def wait_for_peer(self, host, peer):
        def leads_there():
            # While rules are put back one by one, a connection may be reset, or its SYN lost.
            with suppress(OSError), self.sandbox.network("worker"), socket.create_connection((host, 6443), 2) as connection:
                connection.settimeout(TIMEOUT)
                return Flow(connection, host).peer == peer
            return False

        wait_for(f"{host} leads from the worker to {peer}", leads_there)

    def egress(self, target):
        connection = self._egress_socket()
        assert request_egress(connection, target) == "200 OK"
        return Flow(connection, f"egress to {target}")

    def egress_status(self, target):
        with self._egress_socket() as connection:
            return request_egress(connection, target)

    def wait_for_status(self, target, code):
        wait_for(f"CONNECT {target} gets {code}", lambda: self.egress_status(target).startswith(str(code)))

    def open_flow_of_each_kind(self):
        return [
            self.egress("w1:10250").assert_reaches("kubelet"),
            self.egress("c1:10250").assert_reaches("outside"),
            self.dial(APISERVER).assert_reaches("apiserver"),
            self.dial(APISERVER_V6, source="pod").assert_reaches("apiserver"),
        ]

    def _egress_socket(self):
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(TIMEOUT)
        connection.connect(str(self.sandbox.path(EGRESS_SOCKET)))
        return connection
