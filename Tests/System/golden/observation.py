"""Runs a small cluster, and collects what its programs write."""

import json
import re
import shlex
import socket
from functools import partial
from pathlib import Path

from tunnelkit.admin import output_of
from tunnelkit.commands import wait_for
from tunnelkit.network import LOOPBACK
from tunnelkit.plan import Exposure
from tunnelkit.traffic import Echo

SERVER, CLIENT = "controller-1", "worker-1"


def lines(items):
    return "".join(f"{item}\n" for item in sorted(items)).encode()


def series(exposition):
    """The type of each metric, and each series with its labels. The version, ports and the bounds of buckets may change."""
    text = re.sub(r'\b(version|le|target)="[^"]*"', r'\1="*"', exposition.decode())
    rows = [row for row in text.splitlines() if row and not row.startswith("# HELP")]
    return {row if row.startswith("# TYPE") else row.rpartition(" ")[0] for row in rows}


def log_fields(cluster, program):
    """The names of fields, and the values of `event`. Messages are for people, and may be reworded."""
    found = set()
    for log in cluster.plan.directory.glob(f"{program}-*.log"):
        # What follows the last line feed is still being written.
        for row in log.read_text().split("\n")[:-1]:
            entry = json.loads(row)
            found.update(entry)
            if "event" in entry:
                found.add(f"event={entry['event']}")
    return found


def has_logged(cluster, program, *fields):
    return log_fields(cluster, program).issuperset(fields)


def capture_handoff(cluster, name, program):
    """Upgrades to a wrapper that copies the handoff, a memory file, before it executes the same program again."""
    folder = cluster.plan.directory / f"{name}.wrapper"
    folder.mkdir()
    (folder / "gotunnelctl").symlink_to(cluster.plan.programs / "gotunnelctl")
    (folder / program).write_text(
        "#!/bin/sh\n"
        f'[ -z "$GOTUNNEL_HANDOFF" ] || cat "/proc/$$/fd/$GOTUNNEL_HANDOFF" >{shlex.quote(str(folder / "handoff"))}\n'
        f'exec {shlex.quote(str(cluster.plan.programs / program))} "$@"\n')
    (folder / program).chmod(0o700)
    cluster.upgrade(name, folder)
    return (folder / "handoff").read_bytes()


def start(cluster):
    """Starts three servers and two clients. Returns open streams of every kind that the first server can hold."""
    cluster.write_configuration()
    for member in cluster.members:
        with (cluster.plan.directory / f"{member.name}.yaml").open("a") as configuration:
            configuration.write("  log_format: json\n")
    first, second, third = cluster.members
    cluster.start_servers()
    cluster.wait_for_leader(cluster.members)
    echo = Echo("worker")
    near, far = cluster.client_plan(CLIENT, first, echo.port), cluster.client_plan("worker-2", second, echo.port)
    near.exposures.append(Exposure("fixed", echo.port, cluster.fixed_ports[0]))
    for client in near, far:
        client.options.append("log_format: json")
        cluster.start_client(client)
    near_port, far_port = (cluster.mapped_ports(first, client.name)["web"] or 0 for client in (near, far))
    return [
        cluster.service.connect_through(LOOPBACK, near.forwards[0].listen_port),
        echo.connect_through(first.bind, near_port),
        echo.connect_through(third.bind, near_port),
        echo.connect_through(first.bind, far_port),
    ]


def settled_status(cluster, name):
    """After an upgrade, a server has the key `waiting` until it knows a leader, which another run might not see."""
    status = cluster.get(name, "/v1/status")
    return None if "waiting" in status else status


def settled_series(cluster, name):
    """A worker that has just been upgraded may count as missing for a moment, which another run might not see."""
    found = series(cluster.admin(name).get("/metrics")[1])
    return None if "# TYPE gotunnel_client_missing gauge" in found else found


def observe(cluster):
    """What the programs write, by the name of its golden file."""
    streams = start(cluster)
    directory = cluster.plan.directory
    # Optional keys are left out until they have a value.
    cluster.wait("a round trip is measured", lambda: any("rtt_seconds" in row for row in cluster.get(SERVER, "/v1/clients")))
    documents = {name: cluster.get(SERVER, f"/v1/{name}") for name in ("peers", "clients", "exposures", "streams")}
    documents["leader"] = json.loads(cluster.ctl(SERVER, "leader", "--json"))
    documents["tokens"] = json.loads(
        output_of([cluster.plan.programs / "gotunnelctl", "token", "list", "--json", "--config", directory / f"{SERVER}.yaml"]))
    documents["error"] = json.loads(cluster.admin(SERVER).get("/v1/nothing")[1])
    documents["action"] = json.loads(output_of(
        ["curl", "--silent", "--fail", "--request", "POST", "--unix-socket", cluster.admin(SERVER).path, "localhost/v1/reload"]))
    files = {}
    for role, name in ("client", CLIENT), ("server", SERVER):
        cluster.ctl(name, "reload")
        files[f"{role}-metrics.txt"] = lines(wait_for("no worker is missing", partial(settled_series, cluster, name)))
        files[f"{role}.handoff"] = capture_handoff(cluster, name, f"gotunnel-{role}")
        cluster.wait("the links are back", lambda: cluster.links(CLIENT) and len(cluster.get(SERVER, "/v1/peers")) == 2)
        documents[f"{role}-status"] = wait_for(f"{name} waits for no leader", partial(settled_status, cluster, name))
    for name, document in documents.items():
        # A recording names no directory of the machine that has made it.
        files[f"admin/{name}.json"] = json.dumps(document, indent=1).replace(str(directory), "/etc/gotunnel").encode() + b"\n"
    for path in f"{SERVER}/cluster.state", f"{SERVER}/installation-id", f"{CLIENT}/servers.json":
        files[Path(path).name] = (directory / path).read_bytes()

    # Some fields are logged only when something goes wrong.
    with socket.create_connection((LOOPBACK, cluster.members[0].port)) as stranger:
        stranger.sendall(b"GET / HTTP/1.0\r\n\r\n")
    cluster.wait("the failed handshake is logged", partial(has_logged, cluster, "gotunnel-server", "detail"))
    for stream in streams:
        stream.close()
    cluster.kill(cluster.members[1])
    cluster.wait("the death is noticed", lambda: any(row["state"] == "dead" for row in cluster.get(SERVER, "/v1/peers")))
    for program in "gotunnel-server", "gotunnel-client":
        cluster.wait("a failed dial is logged", partial(has_logged, cluster, program, "suppressed", "cause"))
    cluster.children.stop_all()
    for role in "server", "client":
        files[f"{role}-log-fields.txt"] = lines(log_fields(cluster, f"gotunnel-{role}"))
    return files
