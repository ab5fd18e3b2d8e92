"""What has to work in an installation. No probe asks `doctor`, and each sends more than one full packet."""

import ssl
from functools import partial
from itertools import permutations, product

from tunnelkit.hosts import KUBELET_PORT, connect

from clusters.office import INTERNAL, NAS, PUBLIC

from .site import NFS, PODS, WEB

API_PORT, API_SERVICE, MAPPED_PORT = 6443, ("10.96.0.1", 443), 20080
PAYLOAD = b"." * 3_000 + b"end"
REQUEST = b"GET /version HTTP/1.1\r\nHost: kubernetes\r\nPadding: " + PAYLOAD + b"\r\n\r\n"
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


def exchange(place, address, port, request=PAYLOAD, answer=PAYLOAD, is_tls=False):
    with connect(place, address, port, timeout=1) as plain, TLS.wrap_socket(plain) if is_tls else plain as connection:
        connection.sendall(request)
        received = b""
        while answer not in received:
            if not (more := connection.recv(65_536)):
                raise ConnectionError("closed")
            received += more


def follows_a_leader(machine, controllers):
    if (machine.admin.get_json("/v1/status") or {}).get("leader") not in controllers:
        raise ConnectionError("it knows none that runs")


def of(site):
    """By their descriptions, for the machines that are on."""
    nodes = [name for name in PODS if site[name].is_on]
    controllers, workers = [name for name in nodes if name in INTERNAL], [name for name in nodes if name not in INTERNAL]
    apiserver = partial(partial, exchange, request=REQUEST, answer=b"HTTP/1.1 ", is_tls=True)
    probes = {}
    for one, other in permutations(nodes, 2):
        probes[f"pod on {one} > pod on {other}"] = partial(exchange, f"pod-{one}", f"{PODS[other]}.2", WEB)
        if one in controllers or other in controllers:
            probes[f"{one} > kubelet of {other}"] = partial(exchange, one, site.node(other), KUBELET_PORT, is_tls=True)
        else:
            probes[f"{one} > pod on {other}"] = partial(exchange, one, f"{PODS[other]}.2", WEB)
    for worker, controller in product(workers, controllers):
        probes[f"{worker} > apiserver of {controller}"] = apiserver(worker, INTERNAL[controller], API_PORT)
    for name in workers:
        probes[f"pod on {name} > apiserver"] = apiserver(f"pod-{name}", *API_SERVICE)
        probes[f"{name} > NAS"] = partial(exchange, name, NAS, NFS)
    for name in controllers:
        probes[f"pod on {name} > apiserver"] = apiserver(f"pod-{name}", INTERNAL[name], API_PORT)
        probes[f"visitor > mapped port of {name}"] = partial(exchange, "visitor", PUBLIC[name], MAPPED_PORT)
        probes[f"{name} > leader"] = partial(follows_a_leader, site[name], controllers)
    return probes


def error_of(probe):
    try:
        probe()
    except OSError as error:
        return error.strerror or str(error)
    return ""
