"""What `doctor` and the metrics say, and that following it helps."""

import re
import shlex
import socket

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT, ask, run, serve
from tunnelkit.namespaces import network_namespace

from monitoring.prometheus import Prometheus
from monitoring.queries import dashboard_queries, is_about_node_network, rule_selectors
from support.doctor import doctor

from .pair import POD

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "iptables", "prometheus")]


def test_a_refused_port_is_counted_and_named(pair):
    pair.c1.drop_in('admin: {addr: "127.0.0.1:9900"}')
    serve("c1", 9100)
    pair.init()
    pair.join()
    with network_namespace("c1"):
        prometheus = Prometheus(pair.directory, pair.c1.children, 9090, [9900])
        for kind in socket.SOCK_STREAM, socket.SOCK_STREAM, socket.SOCK_DGRAM:
            assert ask("pod", pair.internal_ip, 9100, kind) == "ConnectionRefusedError"
        for query in filter(is_about_node_network, [*dashboard_queries(), *rule_selectors()]):
            wait_for(f"{query} is a number", lambda query=query: prometheus.has_numbers(query))
        wait_for("both are counted", lambda: prometheus.query('gotunnel_node_network_refused_total{port="9100"} == 2'))
    (line,) = (line for line in doctor(pair.c1, "nodes") if line.startswith("warning 9100/tcp"))
    pair.world.set_settings(re.search(r"kubernetes: \{.*\}", line)[0])
    wait_for("the port is admitted", lambda: ask("pod", pair.internal_ip, 9100).startswith("c1 "))


def test_a_cloud_images_rule_is_named_with_its_remedy(pair):
    pair.init()
    address = pair.join()
    run("w1", "iptables -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT", "iptables -A INPUT -i lo -j ACCEPT",
        "iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited")
    assert ask("c1", address, KUBELET_PORT) == "OSError"
    (line,) = (line for line in doctor(pair.w1, "nodes") if line.startswith("fault"))
    assert 'rule "-A INPUT -j REJECT --reject-with icmp-host-prohibited"' in line
    run("w1", *re.search(r'run "(.*)"', line)[1].split("; "))
    assert ask("c1", address, KUBELET_PORT).startswith("w1 ")
    assert not any(line.startswith("fault") for line in doctor(pair.w1, "nodes"))


def test_each_node_has_a_row_with_its_cause(pair):
    def row(rule):
        run("w1", "nft flush chain ip cni test", f"nft add rule ip cni test {rule}")
        return next(line for line in doctor(pair.c1, "nodes", "--nodes") if " Node w1: " in line)

    pair.init()
    address = pair.join()
    for host, own, peer, number in ("c1", pair.internal_ip, address, 1), ("w1", address, pair.internal_ip, 2):
        run(host, f"ip link add overlay up type vxlan id 1 dstport 8472 local {own} remote {peer}",
            f"ip address add 10.244.0.{number}/24 dev overlay")
    run("c1", "ip route add 10.244.1.0/24 via 10.244.0.2")
    run("pod", "ip address add 10.244.1.3/24 dev eth0")
    run("w1", "nft add chain ip cni test { type filter hook prerouting priority 0 ; }")
    pods = kubeapi.endpoint_slice("web", [POD, "10.244.1.3"], 80)
    pair.api.put(kubeapi.SLICES, pods | {"endpoints": [endpoint | {"nodeName": "w1"} for endpoint in pods["endpoints"]]})
    with network_namespace("w1"):
        pair.w1.children.start("kubelet", shlex.split(
            f"openssl s_server -www -accept 10251 -cert {pair.directory}/api.crt -key {pair.directory}/api.key"))
    wait_for("the kubelet listens", lambda: ":10251" in run("w1", "ss -ltn"))
    node = kubeapi.node("w1", address)
    node["status"]["daemonEndpoints"]["kubeletEndpoint"]["Port"] = 10251
    pair.api.put(kubeapi.NODES, node)

    assert row(f"ip daddr {POD} drop") == f"ok Node w1: 1500 bytes to {address} and back, kubelet, pod 10.244.1.3:80; "
    assert row("udp dport 8472 drop").startswith("fault Node w1: none of 2 pods answers")
    assert "but not one of 1500 bytes" in row("iifname gotunnel0 ip length > 1400 drop")


def test_only_this_nodes_pods_are_used(pair):
    pod = "read < <(KUBERNETES_SERVICE_HOST=10.96.0.1 nsenter --net=/run/netns/pod sh -c 'echo; exec sleep 100')"
    pair.init()
    pair.join()
    assert doctor(pair.w1, "workloads", beside=pod)[0].startswith(f"ok pod {POD}: reaches the apiserver")
    assert "no pod runs on this Node" in doctor(pair.c1, "workloads", beside=pod)[0]
