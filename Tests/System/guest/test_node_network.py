"""The node network under the units, with what only the guests' kernel has: IPIP, IPVS and WireGuard."""

import hashlib
import json
import random
import socket

import pytest
from tunnelkit import kubeapi

from node_network.network import configure
from support import distribution, hosts
from support.machines import Machine
from support.processes import run, supervised, temporary_directory, wait_for

from .machine import ROUTER

pytestmark = pytest.mark.root

ADDRESSES = {"c1": "10.0.0.11", "w1": "198.19.0.1"}
"""The InternalIPs. Only the tunnel leads to either."""
PORT = 30001


@pytest.fixture(scope="module")
def nodes(guests, terminal):
    c1 = guests["c1"]
    with temporary_directory() as directory, supervised(directory) as children:
        listed = [distribution.controller_node("c1", ADDRESSES["c1"]), kubeapi.node("w1", ADDRESSES["w1"])]
        distribution.start_apiserver(directory, [ADDRESSES["c1"]], listed)
        children.start("apiserver", ["socat", f"TCP-LISTEN:6443,bind={ROUTER},fork", "TCP:127.0.0.1:6443"])
        c1.write("/usr/local/bin/kubectl", distribution.kubectl_script(directory, {"cluster.server": f"https://{ROUTER}:6443"}))
        c1.run(f"chmod +x /usr/local/bin/kubectl; touch /etc/admin.yaml; ip address add {ADDRESSES['c1']}/32 dev lo")
        terminal.enter("w1", "gotunnelctl leave --yes")
        terminal.enter("c1", "gotunnelctl init --kubeconfig /etc/admin.yaml --yes")
        terminal.enter("c1", "gotunnelctl invite w1")
        terminal.enter("w1", "gotunnelctl join STRING --expose 22")
        for guest in guests.values():
            guest.run(f"systemd-run socat TCP-LISTEN:{PORT},fork EXEC:hostname")
        yield guests


def wait_for_answer(guest, target, name):
    command = f"socat -T20 -u TCP:{target},connect-timeout=5 -"
    wait_for(f"{name} answers at {target}", lambda: guest.run(command) == f"{name}\n", 120)


def test_calicos_default_of_bgp_and_ipip(nodes):
    """Like the patched BIRD in calico-node, this one routes a peer's block `via PEER dev tunl0 onlink`."""
    for number, (name, peer) in enumerate([("c1", "w1"), ("w1", "c1")]):
        block = f"192.168.{number}.0"
        nodes[name].write("/etc/calico.conf", f"""
            router id {ADDRESSES[name]};
            protocol device {{ }}
            protocol static {{ ipv4; route {block}/26 blackhole; }}
            protocol bgp {{
                local {ADDRESSES[name]} as 64512; neighbor {ADDRESSES[peer]} as 64512; connect retry time 5;
                ipv4 {{ import all; export where source = RTS_STATIC; }};
            }}
            protocol kernel {{ ipv4 {{ export filter {{
                if source = RTS_BGP then {{ ifname = "tunl0"; onlink = true; gw = bgp_next_hop; }}
                accept;
            }}; }}; }}""")
        nodes[name].run(f"""modprobe ipip; ip link set tunl0 up; ip address add {block}/32 dev tunl0
            bird -p -c /etc/calico.conf; systemd-run bird -f -c /etc/calico.conf -s /run/calico.ctl""")
    wait_for_answer(nodes["c1"], f"192.168.1.0:{PORT}", "w1")
    # So that the daemons have certainly seen the routes.
    for guest in nodes.values():
        assert "onlink" in guest.run("ip route show dev tunl0")
        guest.run("gotunnelctl upgrade")
    wait_for_answer(nodes["w1"], f"192.168.0.0:{PORT}", "c1")


def test_an_ipvs_service_whose_endpoint_is_a_controller(nodes):
    """As kube-proxy makes it."""
    nodes["w1"].run(f"""
        ip link add kube-ipvs0 type dummy; ip address add 10.96.0.7/32 dev kube-ipvs0
        ipvsadm -A -t 10.96.0.7:80 -s rr; ipvsadm -a -t 10.96.0.7:80 -r {ADDRESSES["c1"]}:{PORT} -m
        sysctl -w net.ipv4.vs.conntrack=1
        nft 'table ip proxy {{
            chain out {{ type nat hook output priority -100; ip daddr 10.96.0.7 meta mark set mark or 0x4000; }}
            chain post {{ type nat hook postrouting priority 100; mark & 0x4000 != 0 meta mark set mark ^ 0x4000 masquerade; }}
        }}'""")
    wait_for_answer(nodes["w1"], "10.96.0.7:80", "c1")


def test_an_overlay_between_a_guests_kernel_and_this_machines(nodes, programs, directory, children):
    """Linux 6.12 cannot take an overlay's segments together, so the daemon there splits what a later kernel sends."""
    run("ip", "netns", "add", "w2")
    run(*"ip link add w2 up master lan type veth peer name eth0 netns w2".split())
    hosts.run("w2", "ip link set lo up")
    configure("w2", "eth0", "203.0.113.22", ROUTER)
    w2 = Machine(directory / "w2", "client", programs, children, ["nsenter", "--net=/run/netns/w2"])
    w2.set_up("join", json.loads(nodes["c1"].run("gotunnelctl invite w2 --json"))["invitation"])
    own = hosts.run("w2", "ip -4 -brief address show gotunnel0").split()[2].removesuffix("/32")
    for number, (name, address) in enumerate(ADDRESSES.items(), start=1):
        add = f"ip link add overlay{number} up mtu 1350 type vxlan id {number} dstport 8472"
        hosts.run("w2", f"{add} local {own} remote {address}", f"ip address add 10.244.{number}.1/24 dev overlay{number}")
        nodes[name].run(f"""{add} local {address} remote {own}; ip address add 10.244.{number}.2/24 dev overlay{number}
            systemd-run socat -t 600 TCP-LISTEN:{PORT + 1},fork EXEC:sha256sum
            until ss -Hltn sport = :{PORT + 1} | grep .; do sleep 1; done""")
        data = random.randbytes(4 << 20)
        with hosts.connect("w2", f"10.244.{number}.2", PORT + 1, timeout=300) as connection:
            connection.sendall(data)
            connection.shutdown(socket.SHUT_WR)
            assert connection.recv(64).decode() == hashlib.sha256(data).hexdigest()
    if "tx-udp_tnl-segmentation: on" in hosts.run("w2", "ethtool -k gotunnel0"):
        # Had the guests dropped those packets, TCP would have repeated their data in single segments.
        sent = json.loads(hosts.run("w2", "ip -json -stats link show gotunnel0"))[0]["stats64"]["tx"]
        assert sent["bytes"] < 1.5 * len(ADDRESSES) * len(data)
        assert sent["bytes"] / sent["packets"] > 1_500


def test_wg_quick_takes_the_default_route(nodes):
    """The VPN has no other end, so whatever it captures is lost. The link stays within the LAN."""
    w1 = nodes["w1"]
    key, peer = w1.run("wg genkey; wg genkey | wg pubkey").split()
    w1.write("/etc/wireguard/wg0.conf",
             f"[Interface]\nPrivateKey={key}\nAddress=10.64.0.2/32\n[Peer]\nPublicKey={peer}\nAllowedIPs=0.0.0.0/0\n")
    w1.run("wg-quick up wg0")
    try:
        assert "dev wg0" in w1.run("ip route get 198.51.100.1")
        wait_for_answer(w1, f"{ADDRESSES['c1']}:{PORT}", "c1")
        wait_for_answer(nodes["c1"], f"{ADDRESSES['w1']}:{PORT}", "w1")
        wait_for("the apiserver answers", lambda: "Status" in w1.run("curl -k -m 20 https://10.96.0.1/"), 120)
        w1.run("nft list ruleset > /tmp/saved.nft; unshare --net nft -f /tmp/saved.nft")
    finally:
        w1.run("wg-quick down wg0")


def test_a_purge_without_leave_gives_the_worker_its_network_back(nodes):
    nodes["w1"].run("dpkg --purge gotunnel-client gotunnel-common")
    state = nodes["w1"].run("ip -brief link; ip rule; nft list tables; ls /etc/modules-load.d /etc/systemd/system")
    assert "gotunnel" not in state
    assert "lookup 1700" not in state
