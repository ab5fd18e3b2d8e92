"""The daemons on the hosts."""

from tunnelkit import kubeapi
from tunnelkit.admin import AdminSocket, make_token
from tunnelkit.network import make_certificate
from tunnelkit.processes import wait_until

from support import TIMEOUT
from support.hosts import ask, run
from support.namespaces import network_namespace

from .network import HOSTS, address, pod

SERVERS, CLIENTS = ("c1", "c2"), ("w1", "w2")


class Site:
    """The daemons, and one stand-in apiserver for each server."""

    def __init__(self, programs, directory, children):
        self.programs, self.directory, self.children = programs, directory, children
        certificate, key = make_certificate(directory, "api")
        (directory / "kubeconfig").write_text(kubeapi.kubeconfig(6443, certificate, {"token": "t"}))
        (directory / "kubeconfig").chmod(0o600)
        for name in ("secret", *CLIENTS):
            make_token(programs, directory / f"{name}.token")
        self.apis = []
        for server in SERVERS:
            with network_namespace(server):
                self.apis.append(kubeapi.FakeAPI(6443, certificate, key, token="t"))
        for host in HOSTS:
            self.put_node(host)

    def put_node(self, host, site=None):
        node = kubeapi.node(host, address(host))
        node["spec"] = {"podCIDRs": [f"{pod(host, 0)}/24", f"fd00:{HOSTS[host]}::/64"]}
        node["metadata"]["labels"] = {"node-restriction.kubernetes.io/gotunnel-site": site} if site else {}
        for api in self.apis:
            api.put(kubeapi.NODES, node)

    def admin(self, host):
        return AdminSocket(self.directory / f"{host}.sock")

    def start(self, host, has_pod_network=True):
        role, here = "server" if host in SERVERS else "client", self.directory
        servers = ", ".join(f'"{address(server)}:17000"' for server in SERVERS)
        tokens = ", ".join(f"{{id: {name}, token_file: {here}/{name}.token, clients: [{name}]}}" for name in CLIENTS)
        pods = f"pod_network: {str(has_pod_network).lower()}"
        lines = [f"name: {host}", f"state_dir: {here}/{host}", f"admin: {{socket: {self.admin(host).path}}}"] + (
            [f'addr: "{address(host)}:17000"', f"tokens: [{tokens}]", f"kubernetes: {{kubeconfig: {here}/kubeconfig, {pods}}}",
             f"cluster: {{peers: [{servers}], secret_file: {here}/secret.token}}"] if role == "server" else
            [f"server_addrs: [{servers}]", f"token_file: {here}/{host}.token", f"kubernetes: {{{pods}}}"])
        (here / f"{host}.yaml").write_text("\n  ".join([f"{role}:", *lines]) + "\n")
        with network_namespace(host):
            self.children.start(host, [self.programs / f"gotunnel-{role}", "--config", here / f"{host}.yaml"])

    def wait(self, what, condition):
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def wait_for_pod(self, source, target, seen=None):
        answer = f"{target}-pod {seen or pod(source)}"
        self.wait(f"{source}'s pod gets '{answer}'", lambda: ask(f"{source}-pod", pod(target), timeout=1) == answer)

    def wait_for_route(self, host, target, via):
        def has_route():
            rows = self.admin(host).get_json("/v1/routes") or []
            found = [row["via"] for row in rows if (row["kind"], row["destination"]) == ("pod_network", f"{pod(target, 0)}/24")]
            is_installed = f"fd00:{HOSTS[target]}::/64" in run(host, "nft list ruleset")
            return found == ([via] if via else []) and is_installed == (via == f"node {target}")

        self.wait(f"{host} routes the pods of {target} via {via}", has_route)
