"""Kept connections to the stand-in apiservers, as Kubernetes' clients hold them."""

import http.client
import secrets
import ssl

from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import connect

CLUSTER_IP = ("10.96.0.1", 443)
VIRTUAL = ("10.0.0.10", 6443)


class Client:
    """One connection. A request fails if that has ended."""

    def __init__(self, world, place, address):
        self.world, self.label = world, f"{place} to {address[0]}"
        context = ssl.create_default_context(cafile=world.directory / "api.crt")
        self.socket = context.wrap_socket(connect(place, *address), server_hostname="kubernetes")
        self.controller = self.ask()

    def ask(self):
        """Returns the controller that has answered."""
        tag = secrets.token_hex(8)
        try:
            self.socket.sendall(
                f"GET {kubeapi.SERVICES}?tag={tag} HTTP/1.1\r\nAuthorization: Bearer {distribution.TOKEN}\r\n\r\n".encode())
            with http.client.HTTPResponse(self.socket) as response:
                response.begin()
                response.read()
        except OSError as error:
            error.add_note(self.label)
            raise
        (number,) = [number for number, api in enumerate(self.world.apis, 1)
                     if any(request.query.get("tag") == tag for request in api.requests)]
        return f"c{number}"


def announce_virtual_address(world):
    """Nothing has that address."""
    kubeconfig = f"clusters: [{{cluster: {{server: 'https://{VIRTUAL[0]}:{VIRTUAL[1]}'}}}}]"
    world.put(kubeapi.CONFIG_MAPS, {"metadata": {"name": "cluster-info"}, "data": {"kubeconfig": kubeconfig}})


def targets(world, worker="w1"):
    """By the address that a program dials."""
    return {row["addr"]: row.get("target") for row in world[worker].status()["node_network"]["apiservers"]}


def wait_for_own_targets(world, addresses):
    wait_for("each controller's address leads to its own apiserver",
             lambda: all(targets(world).get(f"{address}:6443") == f"{address}:6443" for address in addresses))
