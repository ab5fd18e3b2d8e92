"""Faults beside the tunnel, which `nodes`, `expose` and `doctor` must not call healthy or blame on another machine."""

import json

import pytest
from tunnelkit import commands
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run, serve

from support.doctor import doctor

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "curl")]
C1, SHOP = "203.0.113.11", "198.51.100.11"


@pytest.fixture
def shop(world):
    world.host("c1", C1)
    world.site("router", SHOP, w1="192.168.1.11")
    world.init("c1")
    world.join("w1")
    return world


def shell(world, name, script):
    return commands.run(*world.launcher(name), "sh", "-ec", script)


def findings(world):
    return " ".join(finding["message"] for finding in world["c1"].ctl("nodes", "w1")[0]["findings"])


def test_a_link_that_keeps_breaking(shop):
    def ports():
        return {line.rpartition(":")[2] for line in shell(shop, "w1", f"ss -Htn state established dst {C1}").split()[2::4]}

    shell(shop, "router", "nft 'table ip fault { set dead { type inet_service; }; "
                          "chain f { type filter hook forward priority 0; tcp sport @dead reject with tcp reset; }; }'")
    dead = set()
    for _ in range(4):
        assert findings(shop) == ""
        dead.update(wait_for("w1 has a new link", lambda: ports() - dead))
        shop.wait_for_links("w1", 1)
        shell(shop, "router", f"nft add element ip fault dead {{ {', '.join(dead)} }}")
    wait_for("nodes says so", lambda: "its link to c1 keeps breaking" in findings(shop))


@pytest.mark.long
@pytest.mark.parametrize(("port", "way"), [("dport", "from w1 to c1"), ("sport", "from c1 to w1")])
def test_a_line_that_loses_a_tenth(shop, port, way):
    shell(shop, "router", "nft 'table ip fault { chain f { type filter hook forward priority 0; "
                          f"tcp {port} 17000 numgen inc mod 11 == 0 drop; }}; }}'")
    wait_for("nodes says so", lambda: f"of the packets {way}" in findings(shop), 300)


@pytest.mark.parametrize(("change", "words"), [
    ("ip link add cni0 up type bridge; ip link add veth1 up master cni0 type veth peer name peer; ip link set peer up; "
     "ip address add 169.254.10.7/16 dev veth1; ip route replace default dev veth1 scope link src 169.254.10.7",
     "the default route of this machine sends it to veth1"),
    ("ip link add docker0 up type bridge; ip address add 203.0.113.200/24 dev docker0",
     "the route 203.0.113.0/24 of this machine sends it to docker0"),
], ids=["dhcpcd", "docker"])
def test_an_interface_that_swallows_the_links_is_named(shop, change, words):
    shell(shop, "w1", change)
    assert words in " ".join(doctor(shop["w1"], "route"))


def test_a_mapped_port_that_dnat_takes_is_a_fault_at_expose_and_later(shop):
    serve("w1", 8080)
    serve("c1", 9999)
    take = ("nft 'table ip ingress { chain out { type nat hook output priority -100; "
            "fib daddr type local tcp dport 20080 dnat to 127.0.0.1:9999; }; }'")
    shell(shop, "c1", take)
    refused = shop.type("w1", "expose", 8080, "--port", 20080)
    assert (refused.returncode, "DNAT rule takes 127.0.0.1:20080" in refused.stderr) == (69, True), refused
    run("c1", "nft delete table ip ingress")
    wait_for("it is healthy", lambda: [row["healthy"] for row in shop["c1"].ctl("exposures")] == [True])
    shell(shop, "c1", take)
    wait_for("nodes says so", lambda: "DNAT" in findings(shop))


def test_a_server_cannot_use_a_workers_lan_as_a_service(world):
    world.host("c1", C1)
    world.site("router", SHOP, w1="192.168.1.11", camera="192.168.1.20")
    world.init("c1")
    world.join("w1")
    serve("camera", 80)
    shell(world, "w1", "ip -6 route add default dev eth0; nft 'table ip fast { chain out { "
                       "type filter hook output priority -300; tcp dport 80 notrack; }; }'")
    shell(world, "w1", "ip route add 192.168.1.20/32 via 192.168.1.1; ip link add cilium_host type bridge")
    targets = [("192.168.1.20", 80), ("::ffff:192.168.1.20", 80), ("192.168.1.20", 81), (SHOP, 23)]
    probes = [{"kind": "tcp", "address": address, "port": port, "tag": 70000} for address, port in targets]
    body = json.dumps({"machine": "w1", "inquiry": {"action": "use", "probes": probes, "milliseconds": 1000}})
    answer = commands.run("curl", "-sS", "--unix-socket", world["c1"].admin.path, "--json", body, "http://localhost/v1/inquire")
    assert [outcome["result"] for outcome in json.loads(answer)["outcomes"]] == ["untried"] * len(targets)
