"""What Services have gained since Kubernetes 1.20, whose specs the lab borrows.

Each test calls from the Node `near` to the Node `far`. The first pair has no tunnel between them: if it fails too, the cause is
not gotunnel.
"""

import contextlib
import http.client
import itertools
import os
from functools import partial

import pytest
from labkit.lab import cgroup2_mount, kubectl, run, temporary_objects, wait_for

from . import backends, podnet
from .backends import ECHO, WHO, Backend, ask, call
from .labs import CALICO, FLANNEL
from .node_network import PAIRS, SILENCE, internal_ips
from .podnet import REPLY_TIMEOUT, TCP, UDP

pytestmark = pytest.mark.labs(CALICO, FLANNEL)

every_pair = pytest.mark.parametrize(("near", "far"), PAIRS)

THIRD = "c3"
"""A Node that is in no pair."""
PROTOCOLS = ("tcp", "udp")
SECOND_RANGE, SECOND_ADDRESS = "10.112.0.0/24", "10.112.0.100"
FULL_PACKET = 1472
"""The bytes of UDP that fill a Node's MTU."""


@pytest.fixture(scope="module", autouse=True)
def pods(lab):
    nodes = {node for pair in PAIRS for node in pair.values}
    with backends.running(Backend(THIRD), *(Backend(node, role) for node in nodes for role in ("pod", "host"))):
        yield


@pytest.fixture
def service(lab, near, far):
    """Makes a Service that lasts until the test ends."""
    with contextlib.ExitStack() as stack:
        yield lambda *selected, **settings: stack.enter_context(backends.service(lab, (near, far, THIRD), *selected, **settings))


@pytest.fixture
def callers(near):
    return podnet.pod(near), podnet.host(near)


@pytest.fixture
def host_backend(near, far):
    """Its ports are in no list, so the filter admits them only as those of a pod."""
    if not cgroup2_mount(far):
        pytest.skip("needs cgroup v2, alone or beside v1")
    for port in PROTOCOLS:
        wait_for(f"{far} has opened the pod's ports", partial(ask, podnet.host(near), (internal_ips()[far], WHO), port))
    return Backend(far, "host")


def _assert_answered_by(nodes, callers, service):
    """Of two endpoints that kube-proxy chooses at random, 30 calls miss one once in 500 million times."""
    for caller in callers:
        for port in PROTOCOLS:
            answering = {ask(caller, service.cluster_address(port), port)[0] for _ in range(30)}
            assert answering == nodes, f"{port} from {caller.name}"


def _assert_dropped(caller, address):
    with caller.socket(TCP, timeout=SILENCE) as connection, pytest.raises(TimeoutError):
        connection.connect(address)


def _health(caller, address, service):
    """What a load balancer is told about the Node at `address`."""
    with caller.socket(TCP) as connection:
        connection.connect((address, service.spec["healthCheckNodePort"]))
        connection.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            return response.status


@every_pair
def test_internal_traffic_policy(near, far, service, callers):
    both = service(Backend(near), Backend(far))
    _assert_answered_by({near, far}, callers, both)
    both.change(internalTrafficPolicy="Local")
    _assert_answered_by({near}, callers, both)
    both.select(Backend(far))
    for caller in callers:
        _assert_dropped(caller, both.cluster_address("tcp"))


@every_pair
def test_external_traffic_policy(near, far, service):
    """The caller is a host, because the CNI masquerades a pod that dials another Node."""
    caller, addresses = podnet.host(near), internal_ips()
    balanced = service(Backend(far), type="LoadBalancer")
    for port in PROTOCOLS:
        node, seen = ask(caller, (addresses[far], balanced.node_port(port)), port)
        assert (node, seen == addresses[near]) == (far, False), "the policy Cluster hides the caller"
    balanced.change(externalTrafficPolicy="Local")
    for port in PROTOCOLS:
        assert ask(caller, (addresses[far], balanced.node_port(port)), port) == (far, addresses[near])
    assert _health(caller, addresses[far], balanced) == 200
    balanced.select(Backend(THIRD))
    _assert_dropped(caller, (addresses[far], balanced.node_port("tcp")))
    assert _health(caller, addresses[far], balanced) == 503


@every_pair
def test_external_traffic_policy_with_an_endpoint_on_the_host_network(near, far, service, host_backend):
    """As an ingress controller has it. kube-proxy rewrites the port without masquerading, and no pod's interface follows."""
    addresses = internal_ips()
    local = service(host_backend, Backend(THIRD), type="NodePort", externalTrafficPolicy="Local")
    for port in PROTOCOLS:
        answers = {ask(podnet.host(near), (addresses[far], local.node_port(port)), port) for _ in range(30)}
        assert answers == {(far, addresses[near])}


def _have_hints(kind):
    return lambda endpoints: all(kind in endpoint.get("hints", {}) for endpoint in endpoints.values())


@every_pair
def test_traffic_distribution_prefers_the_node(near, far, service, callers):
    both = service(Backend(near), Backend(far), trafficDistribution="PreferSameNode")
    both.wait_until("the endpoints name their Nodes", _have_hints("forNodes"))
    _assert_answered_by({near}, callers, both)
    both.select(Backend(far))
    _assert_answered_by({far}, callers, both)


@pytest.fixture
def zones(near, far):
    label = "topology.kubernetes.io/zone"
    kubectl("label", "nodes", near, far, f"{label}=here")
    kubectl("label", "nodes", THIRD, f"{label}=there")
    yield
    kubectl("label", "nodes", near, far, THIRD, f"{label}-")


@every_pair
@pytest.mark.usefixtures("zones")
def test_traffic_distribution_prefers_the_zone(far, service, callers):
    both = service(Backend(far), Backend(THIRD))
    _assert_answered_by({far, THIRD}, callers, both)
    both.change(trafficDistribution="PreferSameZone")
    both.wait_until("the endpoints name their zones", _have_hints("forZones"))
    _assert_answered_by({far}, callers, both)
    both.select(Backend(THIRD))
    _assert_answered_by({THIRD}, callers, both)


@every_pair
def test_terminating_endpoint(near, far, service, callers):
    leaving, host, address = Backend(far, "leaving"), podnet.host(near), internal_ips()[far]
    terminating = {"ready": False, "serving": True, "terminating": True}
    with backends.running(leaving):
        draining = service(leaving, type="LoadBalancer", externalTrafficPolicy="Local")
        assert _health(host, address, draining) == 200
        with call(callers[0], draining.cluster_address("tcp")) as (earlier, _, _), backends.terminating(leaving):
            draining.wait_until("the pod terminates", lambda endpoints: endpoints[leaving.name]["conditions"] == terminating)
            # While there is no other endpoint it gets new connections, but a load balancer is told to send none.
            _assert_answered_by({far}, callers, draining)
            assert _health(host, address, draining) == 503
            draining.select(leaving, Backend(THIRD))
            _assert_answered_by({THIRD}, callers, draining)
            for port in PROTOCOLS:
                assert ask(host, (address, draining.node_port(port)), port)[0] == far
            earlier.sendall(b"still there?")
            assert earlier.recv(100) == b"still there?"


@pytest.fixture(scope="module")
def second_range(lab):
    trial = ("create", "service", "clusterip", "trial", "--tcp=80", f"--clusterip={SECOND_ADDRESS}", "--dry-run=server")
    with pytest.raises(AssertionError, match="failed to allocate IP"):
        kubectl(*trial)
    added = {"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "second"}}
    with temporary_objects([added | {"spec": {"cidrs": [SECOND_RANGE]}}]):
        wait_for("the apiserver gives out addresses of the second range", partial(kubectl, *trial))
        yield


@every_pair
@pytest.mark.usefixtures("second_range")
def test_second_service_range(far, service, callers):
    added = service(Backend(far), clusterIP=SECOND_ADDRESS)
    pod, host = callers
    for port in PROTOCOLS:
        assert ask(pod, added.cluster_address(port), port) == (far, pod.address)
        assert ask(host, added.cluster_address(port), port)[0] == far


def _is_echoed(caller, address, size, timeout=REPLY_TIMEOUT):
    message = os.urandom(size)
    with caller.socket(UDP, timeout=timeout) as connection:
        connection.connect(address)
        connection.send(message)
        try:
            return connection.recv(1 << 16) == message
        except TimeoutError:
            return False


@every_pair
def test_fragments_to_an_endpoint_on_the_host_network(far, service, callers, host_backend):
    """No overlay wraps these, so the tunnel and the filter meet fragments that have no port."""
    address, echo = internal_ips()[far], service(host_backend, type="NodePort")
    targets = (address, ECHO), echo.cluster_address("echo"), (address, echo.node_port("echo"))
    for caller, target, size in itertools.product(callers, targets, (1, FULL_PACKET + 1, 4000, 65_507)):
        assert _is_echoed(caller, target, size), f"{size} bytes from {caller.name} to {target}"


@every_pair
def test_an_endpoint_on_the_host_network_learns_to_fragment(near, far, service, host_backend):
    """A reply that fits its Node's link has Don't Fragment, and is too long for the pod's. Only ICMP can tell the sender."""
    pod, address = podnet.pod(near), service(host_backend).cluster_address("echo")
    forget = partial(run, far, "ip", "route", "flush", "cache")
    forget()
    try:
        assert not _is_echoed(pod, address, FULL_PACKET, SILENCE)
        # A slow machine may still be answering the first.
        wait_for(f"{far} fragments its replies", partial(_is_echoed, pod, address, FULL_PACKET, SILENCE), REPLY_TIMEOUT)
    finally:
        # The overlay would otherwise have the lower MTU in later tests.
        forget()
