"""A world whose daemons get configuration files from the test, and not from `init` and `join`."""

from collections.abc import Sequence
from pathlib import Path

from . import kubeapi
from .admin import make_token
from .machines import Machine
from .namespaces import network_namespace
from .network import make_certificate
from .world import World

API_PORT = 6443


class ConfiguredWorld(World):
    def plan_cluster(self, servers: Sequence[str], workers: Sequence[str]) -> None:
        """Writes the secrets. A worker's token is NAME.token, and a name may end in `-*`."""
        here = self.directory
        self._servers = servers
        self._certificate = make_certificate(here, "api")
        (here / "kubeconfig").touch(0o600)
        (here / "kubeconfig").write_text(kubeapi.kubeconfig(API_PORT, self._certificate[0], {"token": "t"}))
        self._secret = make_token(self.programs, here / "secret.token")
        names = {pattern.removesuffix("-*"): pattern for pattern in workers}
        self._tokens = ", ".join(
            f"{{id: {name}, token_file: {make_token(self.programs, here / f'{name}.token')}, clients: ['{pattern}']}}"
            for name, pattern in names.items())

    def start_apiservers(self) -> None:
        """A stand-in without any object, beside each server."""
        for server in self._servers:
            with network_namespace(server):
                self.apis.append(kubeapi.FakeAPI(API_PORT, *self._certificate, token="t"))

    @property
    def server_addresses(self) -> list[str]:
        return [f"{self.addresses[server]}:17000" for server in self._servers]

    def start(self, name: str, kubernetes: str | None = "node_network: true", *keys: str, servers: Sequence[str] = (),
              launcher: Sequence[str] = (), programs: Path | None = None) -> Machine:
        """Does not wait. `kubernetes` is the content of that section; `keys` are further lines."""
        here, role = self.directory, "server" if name in self._servers else "client"
        if role == "server":
            lines = [f'addr: "{self.addresses[name]}:17000"', f"tokens: [{self._tokens}]"]
            if len(self._servers) > 1:
                lines.append(f"cluster: {{peers: {self.server_addresses}, secret_file: {self._secret}}}")
            kubernetes = kubernetes and f"kubeconfig: {here}/kubeconfig, {kubernetes}"
        else:
            lines = [f"server_addrs: {list(servers) or self.server_addresses}", f"token_file: {here}/{name}.token"]
        if kubernetes:
            lines.append(f"kubernetes: {{{kubernetes}}}")
        machine = Machine(here / name, role, programs or self.programs, self.children, [*self.launcher(name), *launcher])
        self.machines[name] = machine
        machine.write_configuration(*lines, *keys)
        machine.launch()
        return machine
