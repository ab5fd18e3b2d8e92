"""The daemons on the hosts."""

from contextlib import contextmanager
from functools import partial
from pathlib import Path

from tunnelkit import kubeapi
from tunnelkit.admin import AdminSocket, make_token
from tunnelkit.network import make_certificate
from tunnelkit.processes import wait_until

from support import TIMEOUT
from support.hosts import ask
from support.namespaces import network_namespace, private_namespaces
from support.processes import run, supervised

from .network import KUBELET_PORT, LAN, SERVERS, WORKERS, has_route, make_network


class Site:
    """The daemons, and one stand-in apiserver for each server."""

    def __init__(self, programs, directory, children):
        self.programs, self.directory, self.children = programs, directory, children
        certificate, key = make_certificate(directory, "api")
        (directory / "kubeconfig").write_text(kubeapi.kubeconfig(6443, certificate, {"token": "t"}))
        (directory / "kubeconfig").chmod(0o600)
        for name in ("secret", *WORKERS):
            make_token(programs, directory / f"{name}.token")
        self.apis = []
        for server in SERVERS:
            with network_namespace(server):
                self.apis.append(kubeapi.FakeAPI(6443, certificate, key, token="t"))
        for host, address in LAN.items():
            self.put_node(host, address)

    def put_node(self, name, address):
        for api in self.apis:
            api.put(kubeapi.NODES, kubeapi.node(name, address))

    def admin(self, host):
        return AdminSocket(self.directory / f"{host}.sock")

    def ctl(self, host, *arguments):
        return run(self.programs / "gotunnelctl", *arguments, "--socket", self.admin(host).path)

    def start(self, host, kubernetes="node_network: true", *keys, servers=None, launcher=(), programs=None):
        role, here = "server" if host in SERVERS else "client", self.directory
        peers = [f"{LAN[server]}:17000" for server in SERVERS]
        tokens = ", ".join(f"{{id: {name}, token_file: {here}/{name}.token, clients: [{name}]}}" for name in WORKERS)
        lines = [f"name: {host}", f"state_dir: {here}/{host}", f"admin: {{socket: {self.admin(host).path}}}", *keys] + (
            [f'addr: "{LAN[host]}:17000"', f"tokens: [{tokens}]",
             f"cluster: {{peers: {peers}, secret_file: {here}/secret.token}}"]
            if role == "server" else [f"server_addrs: {servers or peers}", f"token_file: {here}/{host}.token"])
        if kubernetes:
            kubeconfig = f"kubeconfig: {here}/kubeconfig, " if role == "server" else ""
            lines.append(f"kubernetes: {{{kubeconfig}{kubernetes}}}")
        (here / f"{host}.yaml").write_text("\n  ".join([f"{role}:", *lines]) + "\n")
        with network_namespace(host):
            program = (programs or self.programs) / f"gotunnel-{role}"
            self.children.start(host, [*launcher, program, "--config", here / f"{host}.yaml"])

    def restart(self, host, *arguments, **options):
        self.children.stop(host)
        self.start(host, *arguments, **options)
        self.wait(f"{host} answers", lambda: self.admin(host).get_json("/v1/status"))

    def wait(self, what, condition):
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def rows(self, host):
        return [row for row in self.admin(host).get_json("/v1/routes") or [] if row["kind"] == "node_network"]

    def reasons(self, host):
        return "\n".join(row.get("reason", "") for row in self.rows(host))

    def node_address(self, host):
        """Of its device; None while it has none."""
        return next((row["destination"] for row in self.rows(host) if row.get("via") == "local"), None)

    def address(self, host):
        """Its InternalIP."""
        return LAN.get(host) or self.node_address(host)

    def wait_for_path(self, source, target):
        """Until the target sees the source's InternalIP."""
        self.wait(f"{source} and {target} have addresses", lambda: self.address(source) and self.address(target))
        answer = f"{target} {self.address(source)}"
        self.wait(f"{source} gets '{answer}'", lambda: ask(source, self.address(target), KUBELET_PORT, timeout=1) == answer)

    def wait_until_whole(self):
        """Every path works, and so would the next best."""
        for worker in WORKERS:
            for host in (*SERVERS, *WORKERS):
                self.wait_for_path(host, worker)
                self.wait_for_path(worker, host)
            self.wait(f"{worker} has all its links", lambda worker=worker: len(self.linked(worker)) == len(SERVERS))
        for server, successor in zip(SERVERS, (*SERVERS[1:], SERVERS[0]), strict=True):
            self.wait(f"{server} falls back to {successor}", partial(has_route, server, f"198.19.0.0/16 via {LAN[successor]}"))

    def linked(self, worker):
        links = (self.admin(worker).get_json("/v1/status") or {}).get("links", [])
        return [link["server"] for link in links if link["state"] in ("active", "standby")]

    def dropped(self, hosts, reason):
        return sum(self.admin(host).counter(f'gotunnel_packets_dropped_total{{reason="{reason}"}}') for host in hosts)


@contextmanager
def empty_site(programs):
    directory = Path("/run/nodes")
    with private_namespaces(), supervised(directory) as children:
        directory.mkdir(mode=0o700)
        make_network()
        yield Site(programs, directory, children)
