"""A live upgrade from a release, and the downgrade back to it."""

import time
from functools import partial
from pathlib import Path

from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo, mixed_transfer

from .steps import ADDRESSED, check_address, check_peers_are_healthy, start_client, start_servers, wait_for_agreement


def replace(cluster, name, programs):
    cluster.upgrade(name, programs)
    running = Path(f"/proc/{cluster.get(name, '/v1/status')['process']['pid']}/exe").resolve()
    assert running == (programs / running.name).resolve(), name
    wait_for_agreement(cluster)
    # Traffic has to flow in every intermediate mix.
    time.sleep(1)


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
        # The servers go back while they hold what a new client has registered.
        addressed = start_client(cluster, versions, "new", ADDRESSED, cluster.members[1])
        check_address(cluster, cluster.members[0], addressed[1])
        for member in cluster.members:
            replace(cluster, member.name, versions.old)
        for client in clients:
            replace(cluster, client.name, versions.old)
        held.sendall(b"!")
        assert held.recv(1) == b"!", "the stream at the third server is broken"
    for plan, target in (bystander, echo), addressed:
        cluster.service.connect_through(LOOPBACK, plan.forwards[0].listen_port).close()
        for member in cluster.members:
            target.connect_through(member.bind, cluster.mapped_ports(member, plan.name)["web"] or 0).close()
    check_peers_are_healthy(cluster)
