"""Old and new servers and clients in one cluster."""

import json
from itertools import combinations_with_replacement, product

import pytest
from tunnelkit.commands import attempt
from tunnelkit.machines import Machine
from tunnelkit.traffic import Echo

from .steps import ADDRESSED, check_address, check_client, check_peers_are_healthy, start_client, start_servers

NEW_SETTINGS = ["metrics: {port: 17090}", "exposures: {shared: [{ports: [20080], clients: [w1]}]}"]


def take_lead(cluster, member):
    def leads():
        leader = cluster.leader(cluster.members)
        return leader is not None and leader.name == member.name

    if not leads():
        cluster.ctl(member.name, "cluster", "transfer", member.name)
    cluster.wait(f"{member.name} leads", leads)


def check_join(cluster, programs, name, invitation):
    Machine(cluster.plan.directory / name, "client", programs, cluster.children).set_up("join", invitation)

    def is_enrolled(member):
        return any(worker["name"] == name for worker in cluster.get(member.name, "/v1/enrolment")["workers"])

    cluster.wait(f"every server knows {name}", lambda: all(map(is_enrolled, cluster.members)))


def check_enrolment(cluster, versions, member, old_servers):
    """Either version joins. The state stays in a format that the oldest server reads."""
    for programs, name in (versions.new, "w9"), (versions.old, "w8"):
        check_join(cluster, programs, name, json.loads(cluster.ctl(member.name, "invite", name, "--json"))["invitation"])
    for server in cluster.members:
        header = (cluster.plan.directory / server.name / "cluster.state").read_bytes().partition(b"\n")[0]
        stored = int(header.removeprefix(b"gotunnel cluster state "))
        assert stored == 2 if old_servers else stored >= 2, server.name


def check_new_settings_wait(cluster, versions, member):
    """An old server could not read them, and would admit no client."""
    path = cluster.plan.directory / "settings.yaml"
    for text in NEW_SETTINGS:
        path.write_text(text)
        result = attempt(versions.new / "gotunnelctl", "settings", "apply", path, "--yes", "--socket", member.admin.path)
        assert "upgrade every controller first" in result.stderr, text


@pytest.mark.parametrize("servers", list(combinations_with_replacement(["old", "new"], 3)), ids="-".join)
def test_servers_and_clients_in_every_mix(cluster, versions, servers):
    """An old and a new client at a server of each version, registered while a server of that version leads."""
    server_versions = dict(zip(cluster.members, servers, strict=True))
    cluster.programs |= {member.name: versions.folder(version) for member, version in server_versions.items()}
    start_servers(cluster)
    clients = {}
    holders = {version: member for member, version in server_versions.items()}
    for server_version, holder in holders.items():
        take_lead(cluster, holder)
        for version in "old", "new":
            is_addressed = version == "new" and server_version == servers[-1]
            name = ADDRESSED if is_addressed else f"{version}-at-{server_version}"
            clients[name] = start_client(cluster, versions, version, name, holder)
    for client, echo in clients.values():
        check_client(cluster, client, echo)
    for member in cluster.members:
        check_address(cluster, member, clients[ADDRESSED][1])
    # Either gotunnelctl reads either daemon.
    for programs in versions.old, versions.new:
        for name in [*clients, *(holder.name for holder in holders.values())]:
            assert json.loads(cluster.ctl(name, "status", "--json", programs=programs))["name"] == name
    if "new" in holders:
        old_servers = [member.name for member, version in server_versions.items() if version == "old"]
        check_enrolment(cluster, versions, holders["new"], old_servers)
        if old_servers:
            check_new_settings_wait(cluster, versions, holders["new"])
    check_peers_are_healthy(cluster)


def test_tls_providers(cluster, versions):
    """A server of the release and one with each TLS provider are peers, and each has a client of all three kinds."""
    kinds = ("old", "boringssl", "openssl")

    def options(name, kind):
        cluster.programs[name] = versions.folder(kind)
        return [] if kind == "old" else [f"tls: {{provider: {kind}}}"]

    kind_of = {member.name: kind for member, kind in zip(cluster.members, kinds, strict=True)}
    cluster.plan.server_options = {name: options(name, kind) for name, kind in kind_of.items()}
    start_servers(cluster)
    for holder, kind in product(cluster.members, kinds):
        echo = Echo(f"{kind}-at-{kind_of[holder.name]}")
        client = cluster.client_plan(echo.name, holder, echo.port)
        client.options.extend(options(client.name, kind))
        kind_of[client.name] = kind
        cluster.start_client(client)
        check_client(cluster, client, echo)
    for name, kind in kind_of.items():
        provider = cluster.get(name, "/v1/status")["process"]["tls"]["provider"]
        assert provider == kind or kind == "old", f"{name} uses {kind}, not {provider}"
    check_peers_are_healthy(cluster)
