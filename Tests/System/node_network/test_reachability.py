"""What worked before `join` works after it, and after `leave`, in both address families."""

import socket
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from tunnelkit.hosts import (
    KUBELET_PORT,
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_saved_ruleset_loads,
    connect,
    kernel_state,
    run,
    serve,
)

from .pair import HOME_GATEWAY_IPV6, HOME_IPV6, INTERNAL_IPS, POD, POD_IPV6
from .world import HOME, HOME_GATEWAY

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]

IS_DUAL_STACK = True
PORTS = (SSH_PORT, 53, 443, 2049, KUBELET_PORT, TRANSFER_PORT)
HOST_PORT = 8080
TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM


def record(pair):
    """Who answers on each path on which anyone does."""
    controller = pair.internal_ip, pair.world.node("c1", 6)
    paths = [
        *product(("w1", "pod"), (*controller, HOME_GATEWAY, HOME_GATEWAY_IPV6), PORTS, (TCP, UDP)),
        *product(("c1", "router"), (HOME, HOME_IPV6), (*PORTS, HOST_PORT), (TCP, UDP)),
        *product(["w1"], (POD, POD_IPV6), [HOST_PORT], (TCP, UDP)),
    ]
    with ThreadPoolExecutor(len(paths)) as pool:
        answers = pool.map(lambda path: ask(*path, timeout=3), paths)
        return {path: answer.split()[0] for path, answer in zip(paths, answers, strict=True) if " " in answer}


@pytest.mark.parametrize("pair", INTERNAL_IPS, indirect=True)
def test_nothing_is_lost(pair):
    for host, port in product(("c1", "w1", "router"), PORTS):
        if port != KUBELET_PORT or host == "router":
            serve(host, port)
    serve("pod", HOST_PORT)
    run("w1", f"""nft table ip cni {{ chain in {{ type nat hook prerouting priority -100 ;
        meta l4proto {{ tcp, udp }} th dport {HOST_PORT} dnat to {POD} ; }} ; }}""",
        f"""nft table ip6 cni {{ chain in {{ type nat hook prerouting priority -100 ;
        meta l4proto {{ tcp, udp }} th dport {HOST_PORT} dnat to {POD_IPV6} ; }} ; }}""")
    pair.init()
    before, state = record(pair), kernel_state("w1")
    is_reachable = pair.internal_ip == pair.advertised
    assert (("pod", pair.internal_ip, SSH_PORT, TCP) in before) == is_reachable
    assert (("pod", pair.world.node("c1", 6), SSH_PORT, TCP) in before) == is_reachable
    assert before["router", HOME, HOST_PORT, UDP] == before["router", HOME_IPV6, HOST_PORT, UDP] == "pod"

    with connect("w1", pair.internal_ip if is_reachable else HOME_GATEWAY, SSH_PORT) as older:
        older.recv(100)
        pair.join()
        older.send(b"!")
        assert older.recv(1) == b"!"
    assert before.items() - record(pair).items() == set()
    for version in 4, 6:
        address, controller = pair.world.node("w1", version), pair.world.node("c1", version)
        for source in "w1", "pod":
            assert ask(source, controller, KUBELET_PORT) == f"c1 {address}"
            assert ask(source, controller, TRANSFER_PORT, UDP) == f"c1 {address}"
            assert (ask(source, controller, SSH_PORT) == "ConnectionRefusedError") != is_reachable
        assert ask("c1", address, HOST_PORT) == f"pod {controller}"
    for host in "c1", "w1":
        assert_saved_ruleset_loads(host)

    pair.w1.ctl("leave", "--yes")
    assert record(pair) == before
    assert kernel_state("w1") == state
