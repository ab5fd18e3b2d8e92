"""The node network under an overlay CNI: who reaches whom, with which source address, and who does not."""

import ipaddress
import itertools
import subprocess

import pytest
from labkit import calico, manual, probes, tunnel
from labkit.lab import WORKERS, cgroup2_mount, get, kubectl, main_pid, manifest, run, temporary_objects, wait_for
from labkit.probes import Probe

from . import node_network, podnet, workloads
from .labs import CALICO, FLANNEL, KUBECONFIG, QUICK, REAL_CNIS, Stage
from .node_network import NODE_CIDR, SILENCE, internal_ips, node_address
from .podnet import PORT, TCP, UDP

pytestmark = pytest.mark.labs(QUICK, CALICO, FLANNEL, KUBECONFIG)

SCRAPE = """
token=$(cat /var/run/secrets/kubernetes.io/serviceaccount/token)
for address; do
    curl -sSk --max-time 60 -H "Authorization: Bearer $token" "https://$address:10250/metrics" | grep ^kubelet_node_name
done
"""


@pytest.fixture
def pods(lab):
    return {node: podnet.pod(node) for node in lab.all_nodes}


@pytest.mark.short
def test_each_worker_has_its_own_internal_ip(lab):
    addresses = {node: node_address(node) for node in lab.nodes}
    assert len(set(addresses.values())) == len(addresses), addresses
    assert all(ipaddress.ip_address(address) in NODE_CIDR for address in addresses.values()), addresses
    reported = internal_ips()
    for worker in WORKERS:
        assert reported[worker] == addresses[worker]
        assert "192.168.1.10/24" in run(worker, "ip", "address", "show", "eth0")
    for host in lab.controllers:
        assert reported[host] == f"10.0.0.1{host[1]}"


def test_control_plane_is_as_kubeadm_made_it(lab):
    for host in lab.controllers:
        arguments = manual.apiserver_command_line(host)
        assert "egress" not in arguments
        assert "address-types=InternalIP,ExternalIP,Hostname " in arguments
    selector = get("-n", "kube-system", "deployment", "coredns")["spec"]["template"]["spec"]["nodeSelector"]
    assert selector == {"kubernetes.io/os": "linux"}


def test_daemons_run_hardened(lab):
    for node in lab.nodes:
        process = f"/proc/{main_pid(node, f'gotunnel-{tunnel.role(node)}')}"
        status = dict(line.split(":\t") for line in run(node, "cat", f"{process}/status").splitlines())
        assert not status["Uid"].startswith("0\t")
        assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")
        assert int(status["CapEff"], 16) == 1 << 12, "it needs only CAP_NET_ADMIN"


@pytest.mark.labs(QUICK, CALICO, FLANNEL)
@pytest.mark.stage(Stage.NOTHING_REFUSED)
def test_doctor_is_content(lab):
    for node in lab.nodes:
        node_network.assert_doctor_is_content(node)


def test_routes_and_metrics_show_it(lab):
    addresses = {node: node_address(node) for node in lab.nodes}
    for node in lab.nodes:
        expected = {addresses[node]: "local", str(NODE_CIDR): "tunnel"}
        if node in WORKERS:
            expected |= {address: "tunnel" for name, address in internal_ips().items() if name not in WORKERS}
        else:
            expected |= {addresses[worker]: f"client {worker}" for worker in WORKERS}
        listed = {row["destination"]: row["via"] for row in tunnel.query(node, "routes") if row["state"] == "ok"}
        assert expected.items() <= listed.items(), f"{node} lists {listed}"
        assert tunnel.metric(node, "gotunnel_node_network_up") == 1
        assert tunnel.metric(node, 'gotunnel_packets_total{direction="in"}') > 0


def test_proxy_to_nodes(lab):
    for via, worker in itertools.product(lab.controllers, WORKERS):
        metrics = kubectl("get", "--raw", f"/api/v1/nodes/{worker}/proxy/metrics", via=via)
        assert f'kubelet_node_name{{node="{worker}"}}' in metrics


@pytest.mark.short
def test_cluster_dns(pods):
    name, address = f"{Probe('c1').name}.default.svc.cluster.local", probes.cluster_address(Probe("c1"))
    for worker, kind in itertools.product(WORKERS, (UDP, TCP)):
        for source in (pods[worker], podnet.host(worker)):
            assert podnet.resolve(kind, source, name) == address
    # And as a workload does it, with the pod's own resolver and search list.
    assert kubectl("exec", Probe("w1").name, "--", "wget", "-qO-", f"http://{Probe('w2').name}/name").strip() == Probe("w2").name


def _echo_services():
    items = get("services")["items"]
    return {item["metadata"]["name"].removeprefix("echo-"): item["spec"] for item in items}


@pytest.mark.short
def test_pod_to_pod(lab, pods):
    """By pod address and by ClusterIP."""
    services = _echo_services()
    for source, target in workloads.tunnelled_pairs(lab):
        for address in (pods[target].address, services[target]["clusterIP"]):
            workloads.assert_source(pods[source], pods[target], (address, PORT), pods[source].address)


def test_host_to_pod(lab, pods):
    services, gateways = _echo_services(), {peer.name: str(peer.gateway) for peer in lab.cni.peers()}
    for source, target in workloads.tunnelled_pairs(lab):
        for address in (pods[target].address, services[target]["clusterIP"]):
            workloads.assert_source(podnet.host(source), pods[target], (address, PORT), gateways[source])


def test_node_ports(lab, pods):
    """Each case is a caller, the address that it dials, and the Node that has the pod."""
    addresses, services = internal_ips(), _echo_services()
    c1, w1 = addresses["c1"], addresses["w1"]
    cases = [("switch", c1, "w1"), ("w1", c1, "w2"), ("c1", w1, "w2"), ("w2", w1, "c1")]
    # In its nftables mode, kube-proxy opens NodePorts only at the InternalIP.
    if lab.proxy_mode == "iptables":
        cases += [("nat1", "192.168.1.10", "c1"), ("nat1", "192.168.1.10", "w2")]
    for caller, address, node in cases:
        for kind, port in zip((TCP, UDP), services[node]["ports"], strict=True):
            podnet.exchange(kind, podnet.host(caller), pods[node], (address, port["nodePort"]))


def _ping(source, address, size):
    command = ["nsenter", f"--net={source.namespace}", "busybox", "ping", "-c1", "-W20", f"-s{size}", address]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{source.name} pings {address} with {size} bytes: {result.stdout}{result.stderr}"


def test_ping(lab, pods):
    """The larger size is fragmented."""
    addresses = internal_ips()
    for (source, target), size in itertools.product(workloads.tunnelled_pairs(lab), (56, 4000)):
        _ping(pods[source], pods[target].address, size)
        _ping(podnet.host(source), addresses[target], size)


def test_closed_port_is_refused(lab, pods):
    for source, target in workloads.tunnelled_pairs(lab):
        with pods[source].socket(TCP) as caller, pytest.raises(ConnectionRefusedError):
            caller.connect((pods[target].address, PORT + 1))
        with pods[source].socket(UDP) as caller:
            caller.connect((pods[target].address, PORT + 1))
            caller.send(b"anyone?")
            with pytest.raises(ConnectionRefusedError):
                caller.recv(1)


@pytest.mark.parametrize(("node", "port"), [("c1", 5473), ("w1", 9100)], ids=["typha", "node-exporter"])
def test_service_with_an_endpoint_on_the_host_network(lab, pods, node, port):
    target = podnet.host(node, internal_ips()[node], port)
    with temporary_objects(workloads.service_at(target.address, port)):
        address = get("service", f"host-{port}")["spec"]["clusterIP"]
        for caller in [name for name in lab.all_nodes if (name in WORKERS) != (node in WORKERS)]:
            workloads.wait_for_endpoints(caller, lab.proxy_mode, [f"{target.address}:{port}"])
            for source in (podnet.host(caller), pods[caller]):
                podnet.exchange(TCP, source, target, (address, port))


@pytest.mark.labs(QUICK, CALICO, FLANNEL, *REAL_CNIS)
def test_a_host_network_pod_is_open_to_other_workers():
    if not cgroup2_mount("w2"):
        pytest.skip("needs cgroup v2, alone or beside v1")
    probe, address = Probe("w2", host_network=True), internal_ips()["w2"]
    fetch = ["curl", "-sS", "--max-time", "5", f"http://{address}:8080/name"]
    assert wait_for("w1 reaches the pod", lambda: run("w1", *fetch)).strip() == probe.name
    assert kubectl("exec", Probe("w1").name, "--", *fetch).strip() == probe.name


@pytest.mark.labs(QUICK, CALICO, FLANNEL, KUBECONFIG, *REAL_CNIS)
def test_pods_scrape_every_kubelet(lab):
    """As metrics-server and Prometheus do."""
    addresses = internal_ips()
    for source in lab.all_nodes:
        targets = [target for caller, target in workloads.tunnelled_pairs(lab) if caller == source]
        answer = kubectl("exec", Probe(source).name, "--", "sh", "-ec", SCRAPE, "-", *(addresses[target] for target in targets))
        assert answer.splitlines() == [f'kubelet_node_name{{node="{target}"}} 1' for target in targets]


def _assert_dropped(source, target, address, error=TimeoutError):
    """Nothing arrives, although `target` listens."""
    with target.socket(TCP, target.port) as listener, source.socket(TCP, timeout=SILENCE) as caller:
        listener.listen()
        with pytest.raises(error):
            caller.connect((address, target.port))


@pytest.mark.labs(CALICO)
@pytest.mark.parametrize(("node", "allowed", "denied"), [("w1", "c1", "w2"), ("w1", "w2", "c2"), ("c1", "w1", "w2")])
def test_network_policy(pods, node, allowed, denied):
    """A policy that names one pod's address lets that pod through and no other, and replies always pass."""

    def connect(source, target):
        podnet.exchange(TCP, pods[source], pods[target], (pods[target].address, PORT))

    with calico.policy(node, "ingress", pods[allowed].address):
        connect(allowed, node)
        connect(node, denied)
        _assert_dropped(pods[denied], pods[node], pods[node].address)
    with calico.policy(node, "egress", pods[allowed].address):
        connect(node, allowed)
        connect(denied, node)
        _assert_dropped(pods[node], pods[denied], pods[denied].address)


@pytest.mark.labs(CALICO)
def test_egress_policy_covers_the_apiserver(pods):
    """The policy sees the endpoint to which the worker has sent the connection."""
    with calico.policy("w1", "egress"), pods["w1"].socket(TCP, timeout=SILENCE) as caller, pytest.raises(TimeoutError):
        caller.connect(("10.96.0.1", 443))
    with calico.policy("w1", "egress", *internal_ips().values()):
        assert probes.user_of(Probe("w1").name) == "system:serviceaccount:default:default"


@pytest.mark.labs(QUICK, CALICO, FLANNEL)
def test_worker_reaches_neither_ssh_nor_etcd_of_a_controller(lab, pods):
    """The lab's controllers run neither, so the test listens at their ports."""
    host = lab.controllers[-1]
    for address in (internal_ips()[host], node_address(host)):
        # The path works, so it is the filter that stops the others.
        podnet.exchange(TCP, podnet.host("w1"), podnet.host(host, address, 5473), (address, 5473))
        for source, port in ((podnet.host("w1"), 22), (podnet.host("w1"), 2379), (pods["w1"], 2379)):
            target = podnet.host(host, address, port)
            podnet.exchange(TCP, podnet.host(host), target, (address, port))
            _assert_dropped(source, target, address, ConnectionRefusedError)


def test_the_cnis_setting_survives_its_manifest(lab):
    kubectl("apply", "--validate=false", "-f", "-", stdin=manifest(lab.cni.manifests()))
    assert lab.cni.uses_internal_ip(lab.cni.container())
