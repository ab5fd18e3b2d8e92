"""Machines that differ, and situations in which there can be no node network."""

import shutil

import pytest
from tunnelkit import kubeapi
from tunnelkit.hosts import kernel_state, run, transfer_from
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import make_certificate

from .world import LAN, SERVERS, WORKERS

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "tinyproxy", "nginx")]


def test_machines_without_it_take_no_part(hosts):
    before = {host: kernel_state(host) for host in ("c3", "w2")}
    for host in (*SERVERS, *WORKERS):
        hosts.start(host, f"node_network: {host not in before}".lower())
    for server in ("c1", "c2"):
        hosts.wait_for_path("w1", server)
    with transfer_from("c2", hosts.node("w1")) as transfer:
        transfer.progress()
    assert hosts["w2"].routes() == hosts["c3"].routes() == []
    assert kernel_state("c3") == before["c3"]
    assert "gotunnel0" not in kernel_state("w2")


def test_turning_it_off_removes_everything(hosts):
    for host in (*SERVERS, "w1"):
        hosts.start(host, "node_network: false")
    hosts.wait("w1 is linked", hosts["w1"].linked)
    hosts.children.stop("w1")
    before = {host: kernel_state(host) for host in ("c1", "w1")}
    hosts.start("w1")
    hosts.wait("w1 says why it has no address", lambda: "node_network is off on c" in hosts.reasons("w1"))
    for server in SERVERS:
        hosts.restart(server)
    hosts.wait_for_path("c1", "w1")
    for host in before:
        hosts.restart(host, "node_network: false")
        hosts.children.stop(host)
        assert kernel_state(host) == before[host]


@pytest.mark.parametrize("links_first", [False, True], ids=["import-first", "worker-first"])
def test_a_backup_restores_the_addresses(hosts, links_first):
    for host in (*SERVERS, "w2"):
        hosts.start(host)
    hosts.wait_for_path("c1", "w2")
    hosts.start("w1")
    hosts.wait_for_path("c1", "w1")
    assert hosts.node("w1") == "198.19.0.2"
    hosts.must("c1", "enrolment", "export", backup := hosts.directory / "backup.json")
    hosts.children.stop_all()
    for server in SERVERS:
        shutil.rmtree(hosts[server].state)
        hosts.start(server)
    for server in SERVERS:
        hosts.wait(f"{server} has an address", hosts[server].node_address)
    if links_first:
        hosts.start("w1")
        hosts.wait_for_path("c1", "w1")
        hosts.children.stop("w1")
    # From here on, only the servers know its address.
    (hosts["w1"].state / "node-network.json").unlink()
    assert "have changed" not in hosts.must("c2", "enrolment", "import", backup)
    hosts.start("w1")
    hosts.wait_for_path("c1", "w1")
    assert hosts.node("w1") == "198.19.0.2"


def test_a_full_range(hosts):
    # Six addresses: three for the servers, and two that other Nodes have.
    for number in (1, 2):
        hosts.put_node(f"other{number}", f"198.19.0.{number}")
    for server in SERVERS:
        hosts.start(server, "node_network: true, node_cidr: 198.19.0.0/29")
    hosts.start("w1")
    hosts.wait_for_path("c1", "w1")
    assert hosts.node("w1") == "198.19.0.3"
    hosts.start("w2")
    hosts.wait("w2 is refused", lambda: "node_cidr 198.19.0.0/29 is full: widen" in hosts.reasons("w2"))
    for server in SERVERS:
        hosts.restart(server, "node_network: true, node_cidr: 198.19.0.0/24")
    hosts.wait_for_path("w1", "w2")
    assert hosts.node("w1") == "198.19.0.3"


def test_a_range_that_overlaps_the_controllers_network(hosts):
    for server in SERVERS:
        hosts.start(server, "node_network: true, node_cidr: 192.0.0.0/16")
    hosts.start("w1")
    line = "node_cidr 192.0.0.0/16 overlaps this machine's network 192.0.2.0/24; choose another node_cidr"
    for host in ("c1", "w1"):
        hosts.wait(f"{host} says so", lambda host=host: line in hosts.reasons(host))
        assert "gotunnel0" not in kernel_state(host)


def test_no_address_is_assigned_before_a_slow_apiserver_has_answered(hosts):
    for api in hosts.apis:
        api.put(kubeapi.SERVICES, kubeapi.service("web", "198.19.3.4"))
        api.responsive.clear()
    for server in SERVERS:
        hosts.start(server)
    hosts.wait("a leader is elected", lambda: hosts["c1"].status().get("leader"))
    hosts.wait("c1 says what it waits for", lambda: "waiting for the apiserver" in hosts.reasons("c1"))
    for api in hosts.apis:
        api.responsive.set()
    for server in SERVERS:
        hosts.wait(f"{server} refuses", lambda server=server: "overlaps the cluster's 198.19.3.4" in hosts.reasons(server))
        assert "gotunnel0" not in kernel_state(server)


def test_an_overlap_that_appears_later_is_reported(hosts):
    for api in hosts.apis:
        api.stop()
    for server in SERVERS:
        hosts.start(server)
    hosts.wait("c1 has an address without an apiserver", hosts["c1"].node_address)
    hosts.apis[0].put(kubeapi.SERVICES, kubeapi.service("web", "198.19.3.4"))
    with network_namespace("c1"):
        hosts.apis[0].start()
    hosts.wait("c1 says so", lambda: "overlaps the cluster's 198.19.3.4" in hosts.reasons("c1"))
    hosts.apis[0].delete(kubeapi.SERVICES, "web")
    hosts.wait("the report ends", lambda: "overlaps" not in hosts.reasons("c1"))


def test_a_range_that_overlaps_a_workers_network(hosts):
    for server in SERVERS:
        hosts.start(server, "node_network: true, node_cidr: 192.168.1.0/24")
    hosts.start("w1")
    hosts.wait("w1 says so", lambda: "overlaps this machine's network 192.168.1.0/24" in hosts.reasons("w1"))
    assert "gotunnel0" not in kernel_state("w1")
    assert hosts["w1"].linked()


def test_a_missing_tun_device(hosts):
    for server in SERVERS:
        hosts.start(server)
    hosts.start("w1", launcher=["unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs /dev/net && exec "$@"', "sh"])
    line = "cannot open /dev/net/tun: No such file or directory; run modprobe tun"
    hosts.wait("w1 says so", lambda: line in hosts.reasons("w1"))
    assert hosts.children.log_path("w1").read_text().count("/dev/net/tun") == 1


def test_through_a_proxy_and_a_websocket_front_on_a_node(hosts):
    """Both have an InternalIP and an admitted port, so the links would enter the device if they were not exempt."""
    here, front = hosts.directory, LAN["n1"]
    certificate, key = make_certificate(here, "front", front)
    (here / "tinyproxy.conf").write_text("Port 3128\n")
    temporary = "".join(f"{kind}_temp_path {here}/nginx;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (here / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid {here}/nginx.pid; events {{}}
        http {{ access_log off; {temporary} server {{
            listen 443 ssl; ssl_certificate {certificate}; ssl_certificate_key {key};
            location / {{
                proxy_pass http://{LAN["c1"]}:17000; proxy_http_version 1.1;
                proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
        }} }} }}""")
    with network_namespace("n1"):
        hosts.children.start("proxy", ["tinyproxy", "-d", "-c", here / "tinyproxy.conf"])
        hosts.children.start("front", ["nginx", "-e", "stderr", "-c", here / "nginx.conf"])
    for server in SERVERS:
        hosts.start(server, "node_network: true, allow_ports: [443, 3128]")
    # Only those two lead to the servers.
    for worker in WORKERS:
        run(f"{worker}-nat", *(f"ip route add unreachable {LAN[server]}" for server in SERVERS))
    keys = {"w1": f"proxy: http://{front}:3128", "w2": f"websocket_ca_file: {certificate}"}
    servers = {"w1": [], "w2": [f"wss://{front}/"]}
    for worker in WORKERS:
        hosts.start(worker, "node_network: true", keys[worker], servers=servers[worker])
    hosts.wait_for_path("w1", "w2")
    with transfer_from("w1", hosts.node("w2")) as transfer:
        for worker in WORKERS:
            hosts.wait(f"{worker} routes the front", lambda worker=worker: f"{front} dev gotunnel0" in kernel_state(worker))
            hosts.restart(worker, "node_network: true", keys[worker], servers=servers[worker])
            transfer.progress()
