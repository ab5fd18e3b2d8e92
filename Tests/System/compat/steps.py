"""Starts the processes of a mixed cluster, and checks that they work together."""

from pathlib import Path

from tunnelkit.commands import TIMEOUT, run, wait_for
from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo

# A client dials an address of its own as it is written, so the client that is reached by name needs one that resolves.
ADDRESSED = "localhost"


def start_servers(cluster):
    cluster.write_configuration()
    cluster.start_servers()
    wait_for_agreement(cluster)


def wait_for_agreement(cluster):
    def is_whole(member):
        status = cluster.get(member.name, "/v1/status")
        return len(status["voters"]) == 3 and [peer["state"] for peer in status["peers"]] == ["alive"] * 2

    cluster.wait("all servers are alive, vote and agree on a leader",
                 lambda: all(map(is_whole, cluster.members)) and cluster.leader(cluster.members))


def start_client(cluster, versions, version, name, holder):
    echo = Echo(name)
    client = cluster.client_plan(name, holder, echo.port)
    cluster.programs[name] = versions.folder(version)
    client.options.append(f"addresses: [{name}]")
    cluster.start_client(client)
    return client, echo


def check_client(cluster, client, echo):
    """Its forward works, and so does its mapped port: at the server that holds it and, by relay, at the other two."""
    holders = [member.name for member in cluster.members if member.port in client.dial_ports]
    cluster.wait(f"{client.name} is linked to {holders} only", lambda: list(cluster.links(client.name)) == holders)
    cluster.service.connect_through(LOOPBACK, client.forwards[0].listen_port).close()
    ports = {cluster.mapped_ports(member, client.name).get("web") for member in cluster.members}
    port = ports.pop()
    assert port, f"{client.name} has no mapped port"
    assert not ports, f"the servers disagree on the mapped port of {client.name}"
    for member in cluster.members:
        rows = [row for row in cluster.get(member.name, "/v1/clients") if row["name"] == client.name]
        assert [row["servers"] for row in rows] == [holders], f"{member.name} lists {rows}"
        echo.connect_through(member.bind, port).close()


def check_address(cluster, member, echo):
    """The server reaches the client by its name. Its address is gossiped apart from its exposures, so it may come later."""
    def opens():
        return run(programs / "gotunnelctl", "open-test", f"{ADDRESSED}:{echo.port}", "--socket", member.admin.path)

    programs = cluster.programs.get(member.name, cluster.plan.programs)
    wait_for(f"{member.name} reaches {ADDRESSED}", opens, TIMEOUT / 2)


def check_peers_are_healthy(cluster):
    """A server that is sent what it does not know ends the link, and makes a new one: only its counters and its log tell."""
    wait_for_agreement(cluster)
    for member in cluster.members:
        assert member.admin.counter("gotunnel_protocol_violations_total", required=True) == 0, member.name
        assert complaints(cluster.children, member.process) == [], member.name


def install(machine, programs):
    """A daemon that was started through this link executes the other programs at its next upgrade."""
    machine.programs = machine.root.with_suffix(".bin")
    machine.programs.unlink(missing_ok=True)
    machine.programs.symlink_to(programs)


def running_programs(machine):
    """The directory of the program that the daemon executes."""
    return Path(f"/proc/{machine.ctl('status')['process']['pid']}/exe").resolve().parent


def complaints(children, name):
    log = children.log_path(name).read_text().splitlines()
    return [row for row in log if any(sign in row for sign in ("broke the protocol", " ERROR ", " CRITICAL "))]
