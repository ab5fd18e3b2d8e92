"""A live upgrade from a release, and the downgrade back to it."""

import time
from functools import partial
from pathlib import Path

from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo, mixed_transfer

from .steps import ADDRESSED, check_address, check_peers_are_healthy, complaints, start_client, start_servers, wait_for_agreement


def refusals_for_draining(member):
    series = 'gotunnel_stream_refusals_total{code="draining"} '
    return float(member.admin.get("/metrics")[1].decode().partition(series)[2].split()[0])


def replace(cluster, name, programs):
    cluster.upgrade(name, programs)
    running = Path(f"/proc/{cluster.get(name, '/v1/status')['process']['pid']}/exe").resolve()
    assert running == (programs / running.name).resolve(), name
    wait_for_agreement(cluster)
    # Traffic has to flow in every intermediate mix.
    time.sleep(1)


def reports_in_flight(cluster, member):
    """A session resumes without loss, so a fleet report that was sent to the new process can reach the old one.

    Before 0.3.0, that logs a warning and drops the report. The peer must send no other once the session has resumed.
    """
    rows = [row for row in complaints(cluster.children, member.process) if "unknown kind of cluster message 7" in row]
    assert len(rows) < len(cluster.members), rows
    return rows


def test_upgrade_and_back(cluster, versions):
    """Every process goes from old to new and back, one at a time, under verified traffic."""
    cluster.plan.programs = versions.old
    start_servers(cluster)
    service = cluster.service
    # The traffic enters at the first server, so that of the second client is relayed.
    clients = [cluster.client_plan(f"worker-{number}", cluster.members[number - 1], service.port, port)
               for number, port in enumerate(cluster.fixed_ports, start=1)]
    # The third server has a stream to take over too.
    echo = Echo("bystander")
    bystander = cluster.client_plan("bystander", cluster.members[2], echo.port)
    for client in *clients, bystander:
        cluster.start_client(client)
    ports = [*cluster.fixed_ports, *(client.forwards[0].listen_port for client in clients)]
    traffic = mixed_transfer([partial(service.dial, LOOPBACK, port) for port in ports], 40)
    with traffic, service.connect_through(LOOPBACK, bystander.forwards[0].listen_port) as held:
        for member in cluster.members:
            replace(cluster, member.name, versions.new)
        for client in clients:
            replace(cluster, client.name, versions.new)
        # A client of 0.1.0 refuses an OPEN that it reads while it freezes, as if it were draining. So many new connections
        # may be reset, and no others. The first server's counter begins with its own upgrade, before those of the clients.
        traffic.excused_resets = int(refusals_for_draining(cluster.members[0])) if versions.is_first_release else 0
        # The servers go back while they hold what only new ones know.
        addressed = start_client(cluster, versions, "new", ADDRESSED, cluster.members[1])
        check_address(cluster, cluster.members[0], addressed[1])
        excused = []
        for member in cluster.members:
            replace(cluster, member.name, versions.old)
            excused += reports_in_flight(cluster, member)
        for client in clients:
            replace(cluster, client.name, versions.old)
        held.sendall(b"!")
        assert held.recv(1) == b"!", "the stream at the third server is broken"
    for plan, target in (bystander, echo), addressed:
        cluster.service.connect_through(LOOPBACK, plan.forwards[0].listen_port).close()
        for member in cluster.members:
            target.connect_through(member.bind, cluster.mapped_ports(member, plan.name)["web"] or 0).close()
    check_peers_are_healthy(cluster, excused)
