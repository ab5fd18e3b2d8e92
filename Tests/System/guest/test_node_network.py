"""The node network under the units, with each kernel's offloads, and with IPIP, IPVS and WireGuard."""

import json
import re
import uuid

import pytest
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.machines import Machine

from support.processes import supervised, temporary_directory

from . import overlay
from .cluster import serve_kubernetes

pytestmark = pytest.mark.root

ADDRESSES = {"c1": "10.0.0.11", "w1": "198.19.0.1"}
"""The InternalIPs. Only the tunnel leads to either."""
IPV6 = {"c1": "fd00:10::11", "w1": "fd6b:3e91:c427::c613:1"}
ORDINARY = "10.0.0.21"
"""The InternalIP of a Node beside c1 that has no gotunnel."""
PORT = 30001
FLUSH_TIMEOUT = "/sys/class/net/gotunnel0/gro_flush_timeout"
PATHS = {"bookworm": ["gro"], "trixie": ["udp_gso"], "trixie-backports": ["tunnel_gso_padded", "tunnel_gso"]}
"""A later backport may need no padding."""
FIREWALL = """*filter
-A INPUT -i gotunnel0 -m conntrack --ctstate INVALID -j DROP
-A INPUT -i vxlan+ -m conntrack --ctstate INVALID -j DROP
-A INPUT -i gotunnel0 -p udp --dport 8472 -j ACCEPT
-A INPUT -i gotunnel0 -p udp -m multiport --dports 4789,30002 -m addrtype --dst-type LOCAL -j ACCEPT
-A INPUT -i gotunnel0 -p udp -j DROP
COMMIT
"""
"""The matches of kube-proxy and Calico that IP options could confuse."""


@pytest.fixture(scope="module")
def nodes(guests, terminal):
    c1 = guests["c1"]
    with temporary_directory() as directory, supervised(directory) as children:
        listed = [distribution.controller_node("c1", ADDRESSES["c1"], IPV6["c1"]),
                  kubeapi.node("w1", ADDRESSES["w1"], IPV6["w1"]), kubeapi.node("n1", ORDINARY)]
        serve_kubernetes(c1, ADDRESSES["c1"], listed, directory, children)
        c1.run(f"ip address add {ADDRESSES['c1']}/32 dev lo; ip address add {IPV6['c1']} dev lo")
        terminal.enter("w1", "gotunnelctl leave --yes")
        terminal.enter("c1", "gotunnelctl init --kubeconfig /etc/admin.yaml --yes")
        terminal.enter("c1", "gotunnelctl invite w1")
        terminal.enter("w1", "gotunnelctl join STRING --expose 22")
        for guest in guests.values():
            guest.start("answer", "socat", f"TCP-LISTEN:{PORT},fork", "EXEC:hostname")
            wait_for("udev has set the timeout", lambda guest=guest: guest.run(f"cat {FLUSH_TIMEOUT}") == "50000\n", 120)
            # An emulated daemon takes longer than that for each write.
            guest.run(f"echo 20000000 >{FLUSH_TIMEOUT}")
        yield guests


@pytest.fixture(scope="module")
def w2(nodes, programs):
    """A worker on this machine's kernel. The guests are ready for its transfers."""
    with temporary_directory() as directory, supervised(directory) as children:
        w2 = overlay.Neighbour("w2", "203.0.113.22", nodes["c1"].topology, children)
        machine = Machine(directory / "w2", "client", programs, children, w2.launcher)
        machine.set_up("join", json.loads(nodes["c1"].run("gotunnelctl invite w2 --json"))["invitation"])
        for guest in nodes.values():
            overlay.prepare(guest)
            guest.write("/etc/firewall", FIREWALL)
        yield w2


def wait_for_answer(guest, target, name):
    command = f"socat -T20 -u TCP:{target},connect-timeout=5 -"
    wait_for(f"{name} answers at {target}", lambda: guest.run(command) == f"{name}\n", 120)


@pytest.mark.pair("stable")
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


@pytest.mark.pair("stable")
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


@pytest.mark.pair("stable")
@pytest.mark.parametrize("name", ADDRESSES)
def test_the_ports_of_pods_are_open_and_the_machines_are_not(nodes, w2, name):
    """The daemon needs the kernel's modules for ss(8), and reads the cgroups from inside its unit's sandbox."""
    def answer(port):
        return w2.run(f"socat -T20 -u TCP:{ADDRESSES[name]}:{port},connect-timeout=20 - 2>&1 || :")

    uid = str(uuid.uuid4()).replace("-", "_")
    nodes[name].run(f"""
        systemd-run --slice=kubepods-besteffort-pod{uid}.slice socat TCP-LISTEN:9100,fork EXEC:hostname
        systemd-run socat TCP-LISTEN:9101,fork EXEC:hostname
        ip netns add pod; ip link add cali0 up type veth peer eth0 netns pod; ip address add 10.244.7.1/24 dev cali0
        ip -n pod address add 10.244.7.2/24 dev eth0; ip -n pod link set eth0 up; ip -n pod route add default via 10.244.7.1
        systemd-run ip netns exec pod socat TCP-LISTEN:80,fork 'EXEC:echo pod'
        sysctl -w net.ipv4.ip_forward=1
        iptables -t nat -A PREROUTING -p tcp --dport 9102 -j DNAT --to-destination 10.244.7.2:80""")
    wait_for("the pods answer", lambda: (answer(9100), answer(9102)) == (f"{name}\n", "pod\n"), 120)
    wait_for_answer(nodes[name], "127.0.0.1:9101", name)
    assert "Connection refused" in answer(9101)


def reported_path(guest):
    """The status and the metric must agree."""
    path = json.loads(guest.run("gotunnelctl status --json"))["process"]["offload"]
    metrics = guest.run("curl --silent --fail --unix-socket /run/gotunnel/*.sock http://localhost/metrics")
    assert re.findall(r'(?m)^gotunnel_node_network_offload\{path="(\w+)"\} 1', metrics) == [path]
    return path


def require_unsplit_segments(w2):
    if "tx-udp_tnl-segmentation: on" not in w2.run("ethtool -k gotunnel0"):
        pytest.skip("the transfer is verified, but its path is not: the sender needs Linux 6.17 on this machine")


@pytest.mark.parametrize(("port", "checksum"), [(8472, "udpcsum"), (4789, "noudpcsum")])
@pytest.mark.parametrize("name", ADDRESSES)
def test_an_overlay_takes_the_kernels_fastest_path_through_the_firewalls(nodes, w2, report, name, port, checksum):
    guest = nodes[name]
    guest.run("nft list table inet gotunnel_nodes; iptables-restore /etc/firewall")
    counts = overlay.transfer(w2, guest, ADDRESSES[name], port, checksum)
    report(f"Linux {guest.run('uname -r').strip()}: {counts}")
    rules = guest.run("iptables-save --counters -t filter")
    assert re.findall(r"(?m)^\[(\d+):.* -j DROP$", rules) == ["0"] * 3, rules
    assert int(re.search(rf"(?m)^\[\d+:(\d+)\].* --dports? {port}", rules)[1]) > overlay.SIZE, rules
    path = reported_path(guest)
    assert path in PATHS[guest.kernel]
    require_unsplit_segments(w2)
    assert counts.path == path, counts
    assert bool(counts.padded) == (path == "tunnel_gso_padded")


@pytest.fixture
def with_gro(nodes):
    """Gives the newer kernels the path of the older ones, which is the only one that joins IPIP."""
    def restart(command):
        for guest, unit in (nodes["c1"], "gotunnel-server"), (nodes["w1"], "gotunnel-client"):
            if guest.kernel != "bookworm":
                guest.run(f"systemctl {command}-environment GOTUNNEL_OVERLAY_OFFLOAD=gro; systemctl restart {unit}")
        wait_for_answer(nodes["w1"], f"{ADDRESSES['c1']}:{PORT}", "c1")

    restart("set")
    yield
    restart("unset")


@pytest.mark.usefixtures("with_gro")
@pytest.mark.parametrize(("number", "kind"), [
    (1, "vxlan id 101 dstport 4789 noudpcsum local {own}"), (2, "ipip local {own}"),
], ids=["vxlan", "ipip"])
def test_pods_get_joined_segments_from_another_guest_and_across_an_upgrade(nodes, report, number, kind):
    """Each pod is behind a veth and a Service's DNAT. One connection echoes its data, so both kernels receive."""
    # A controller takes an overlay for the CNI's only by its name.
    device, pod = f"flannel.10{number}", f"joined{number}"
    for own, other, near, far in ("c1", "w1", 1, 2), ("w1", "c1", 2, 1):
        net = f"10.24{number}.{near}"
        nodes[own].run(f"""
            iptables -F INPUT; sysctl -w net.ipv4.ip_forward=1
            ip link add {device} up mtu 1350 type {kind.format(own=ADDRESSES[own])} remote {ADDRESSES[other]}
            ip address add {net}.0/32 dev {device}
            ip route add 10.24{number}.{far}.0/24 via 10.24{number}.{far}.0 dev {device} onlink
            ip netns add {pod}; ip link add cali{number} up mtu 1350 type veth peer eth0 mtu 1350 netns {pod}
            ip address add {net}.1/24 dev cali{number}
            ip -n {pod} address add {net}.2/24 dev eth0; ip -n {pod} link set eth0 up; ip -n {pod} route add default via {net}.1
            iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP
            iptables -t nat -A PREROUTING -d 10.96.1.{number} -j DNAT --to-destination 10.24{number}.{far}.2""")
    c1, w1 = nodes["c1"], nodes["w1"]
    # The kernel then has to split what was joined, and the pod verifies each checksum.
    c1.run(f"ethtool -K cali{number} tx off; ip netns exec {pod} ethtool -K eth0 rx off")
    c1.start(pod, "ip", "netns", "exec", pod, "socat", "-b65536", "TCP-LISTEN:80,fork", "EXEC:cat")
    w1.run(f"head -c {overlay.SIZE} /dev/urandom >/run/data; : >/run/sent; : >/run/echoed")
    w1.start(pod, "ip", "netns", "exec", pod, "socat", "-b65536", "OPEN:/run/sent,ignoreeof!!OPEN:/run/echoed",
             f"TCP:10.96.1.{number}:80,retry=30")

    def echo():
        w1.run("cat /run/data >>/run/sent")
        wait_for("the data has returned", lambda: w1.run("cmp -s /run/sent /run/echoed && echo same || :"), 300)

    for name, guest in nodes.items():
        before = overlay.length_received(guest, device, echo)
        guest.run("gotunnelctl upgrade")
        after = overlay.length_received(guest, device, echo)
        report(f"Linux {guest.run('uname -r').strip()}: {before:.0f} bytes per packet, and {after:.0f} after the upgrade")
        assert min(before, after) > overlay.MTU, name
        assert guest.run(f"ip netns exec {pod} nstat -asz TcpInCsumErrors").split()[2] == "0"
    w1.run("rm /run/sent /run/echoed")


def test_pods_take_the_shortcut_once_the_kernel_has_its_modules(nodes, report):
    """Each pod is behind a veth, and verifies each checksum. One connection echoes its data, so both kernels send and receive."""
    c1, w1 = nodes["c1"], nodes["w1"]
    for own, other, near, far in ("c1", "w1", 1, 2), ("w1", "c1", 2, 1):
        nodes[own].run(f"""
            echo 'install act_mirred /bin/false' >/etc/modprobe.d/absent.conf
            iptables -F INPUT; iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP; sysctl -w net.ipv4.ip_forward=1
            ip link add flannel.1 up mtu 1450 address 02:00:00:00:02:0{near} \\
                type vxlan id 200 dstport 8472 local {ADDRESSES[own]} nolearning
            ip address add 10.250.{near}.0/32 dev flannel.1
            ip neighbour add 10.250.{far}.0 lladdr 02:00:00:00:02:0{far} dev flannel.1
            bridge fdb add 02:00:00:00:02:0{far} dev flannel.1 dst {ADDRESSES[other]} self permanent
            ip route add 10.250.{far}.0/24 via 10.250.{far}.0 dev flannel.1 onlink
            ip netns add short; ip link add cali9 up mtu 1450 type veth peer eth0 mtu 1450 netns short
            ip address add 10.250.{near}.1/24 dev cali9; ip -n short address add 10.250.{near}.2/24 dev eth0
            ip -n short link set eth0 up; ip -n short route add default via 10.250.{near}.1
            ethtool -K cali9 tx off; ip netns exec short ethtool -K eth0 rx off""")
    c1.start("short", "ip", "netns", "exec", "short", "socat", "-b65536", "TCP-LISTEN:80,fork", "EXEC:cat")
    w1.run(f"head -c {overlay.SIZE} /dev/urandom >/run/data")

    def echo():
        w1.run("ip netns exec short socat -b65536 -t600 - TCP:10.250.1.2:80,retry=30 </run/data | cmp - /run/data")

    for guest in nodes.values():
        wait_for("the daemon names the module", lambda guest=guest: "act_mirred" in guest.run("journalctl -u 'gotunnel-*'"), 120)
        assert reported_path(guest) in PATHS[guest.kernel]
    echo()
    for guest in nodes.values():
        assert "clsact" not in guest.run("tc qdisc")
        guest.run("rm /etc/modprobe.d/absent.conf; gotunnelctl upgrade")
        guest.run(f"""nft 'table ip lengths {{
            counter whole {{ }}
            chain arrive {{ type filter hook prerouting priority 0
                iifname flannel.1 meta length > {overlay.MTU} counter name whole; }}
        }}'""")
        wait_for(
            "the shortcut is in use", lambda guest=guest: "offload shortcut" in guest.run("gotunnelctl status --verbose"), 120)
    echo()
    for guest in nodes.values():
        counts = json.loads(guest.run("ip -json -stats link show gotunnel-pods"))[0]["stats64"]
        assert min(counts[way]["bytes"] for way in ("rx", "tx")) > overlay.SIZE
        whole = json.loads(guest.run("nft --json list counter ip lengths whole"))["nftables"][1]["counter"]
        report(f"Linux {guest.run('uname -r').strip()}: {whole['bytes']} bytes in {whole['packets']} frames above the MTU")
        assert whole["packets"] > 0
        assert guest.run("ip netns exec short nstat -asz TcpInCsumErrors").split()[2] == "0"

    # The unit removes a crashed daemon's filters.
    w1.run("""mkdir -p /run/systemd/system/gotunnel-client.service.d; cd /run/systemd/system/gotunnel-client.service.d
        printf '[Service]\\nRestart=no\\n' >stay.conf; systemctl daemon-reload
        systemctl kill -s KILL --kill-whom=main gotunnel-client""")
    wait_for("the filters are gone", lambda: "clsact" not in w1.run("tc qdisc"), 120)
    w1.run("rm /run/systemd/system/gotunnel-client.service.d/stay.conf; systemctl daemon-reload")
    w1.run("systemctl restart gotunnel-client")
    for guest in nodes.values():
        guest.run("ip link delete flannel.1")
    wait_for_answer(w1, f"{ADDRESSES['c1']}:{PORT}", "c1")
    wait_for("c1 has left the shortcut", lambda: "offload shortcut" not in c1.run("gotunnelctl status --verbose"), 120)


@pytest.mark.pair("stable")
def test_an_upgrade_gives_an_existing_device_its_timeout(nodes):
    c1 = nodes["c1"]
    c1.run(f"cat {FLUSH_TIMEOUT} >/run/timeout; echo 0 >{FLUSH_TIMEOUT}; /usr/lib/gotunnel/upgrade-services; udevadm settle")
    assert c1.run(f"cat {FLUSH_TIMEOUT}; cat /run/timeout >{FLUSH_TIMEOUT}") == "50000\n"


@pytest.mark.parametrize("name", IPV6)
def test_ipv6_takes_the_same_path(nodes, w2, report, name):
    counts = overlay.transfer(w2, nodes[name], IPV6[name])
    report(f"Linux {nodes[name].run('uname -r').strip()}: {counts}")
    assert "only IPv4" not in nodes[name].run("gotunnelctl routes")
    require_unsplit_segments(w2)
    assert counts.path == reported_path(nodes[name]), counts


@pytest.mark.pair("backport")
def test_packets_for_a_node_port_are_not_padded(nodes, w2, report):
    """kube-proxy might send them on to another machine."""
    counts = overlay.transfer(w2, nodes["c1"], ADDRESSES["c1"], port=30002)
    report(str(counts))
    assert counts.padded == 0
    require_unsplit_segments(w2)


@pytest.mark.pair("backport")
def test_no_padding_leaves_a_controller_that_forwards(nodes, w2, children, report):
    c1, n1 = nodes["c1"], overlay.Neighbour("n1", "203.0.113.31", nodes["c1"].topology, children)
    n1.run(f"ip address add {ORDINARY}/32 dev eth0; ip route add 198.19.0.0/16 via {c1.address}")
    # Virtual devices would pass pending checksums on, and nobody would verify them.
    c1.run(f"sysctl -w net.ipv4.ip_forward=1; ip route add {ORDINARY} dev eth0; ethtool -K eth0 tx off")
    overlay.prepare(n1)
    for checksum in "udpcsum", "noudpcsum":
        counts = overlay.transfer(w2, n1, ORDINARY, checksum=checksum, device="eth0")
        report(f"{checksum}: {counts}")
        assert counts.padded == 0
    require_unsplit_segments(w2)


@pytest.mark.pair("stable")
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


@pytest.mark.pair("stable")
def test_a_purge_without_leave_gives_the_worker_its_network_back(nodes):
    nodes["w1"].run("dpkg --purge gotunnel-client gotunnel-common")
    state = nodes["w1"].run("ip -brief link; ip rule; nft list tables; ls /etc/modules-load.d /etc/systemd/system")
    assert "gotunnel" not in state
    assert "lookup 1700" not in state
