"""Asks the gotunnel daemons in the lab, and crashes them."""

import contextlib
import json
import re
import socket
from collections.abc import Iterator
from typing import Any

from .lab import TIMEOUT, Result, expect, has_systemd, host_path, kubelab, main_pid, run, wait_for


def role(host: str) -> str:
    return "server" if host.startswith("c") else "client"


def control(host: str, *arguments: str) -> Result:
    return kubelab("exec", host, "gotunnelctl", *arguments, "--socket", f"/run/gotunnel/{role(host)}.sock")


def query(host: str, subject: str) -> Any:
    return json.loads(control(host, subject, "--json").output())


def pid(host: str) -> str:
    return main_pid(host, f"gotunnel-{role(host)}")


def _running_pid(host: str) -> str:
    found = pid(host)
    # To kill, 0 is the caller's process group.
    expect(found != "0", f"the daemon of {host} does not run")
    return found


def crash(host: str) -> None:
    """SIGKILL. The daemon is started again after half a second."""
    run(host, "sh", "-c", f"kill -KILL {_running_pid(host)}")


def kill(host: str) -> None:
    """SIGKILL without a restart."""
    unit = f"gotunnel-{role(host)}"
    if has_systemd(host):
        run(host, "sh", "-ec", f"kill -KILL {_running_pid(host)}; systemctl stop '{unit}*'")
    else:
        run(host, "sh", "-c", f"kill -KILL $(cat /run/{unit}.supervisor.pid /run/{unit}.pid)")


def start(host: str) -> None:
    run(host, "systemctl", "start", f"gotunnel-{role(host)}")


def reset_links(worker: str) -> int:
    """Returns how many there were."""
    return len(run(worker, "ss", "-HKt", "state", "established", "dport", "=", ":17000").splitlines())


def resident_mib(host: str) -> int:
    return int(query(host, "status")["process"]["resident_bytes"]) >> 20


def metric(host: str, series: str) -> float:
    text = run(host, "curl", "-sS", "--unix-socket", f"/run/gotunnel/{role(host)}.sock", "http://localhost/metrics")
    values = [line.removeprefix(series) for line in text.splitlines() if line.startswith(f"{series} ")]
    expect(len(values) == 1, f"{host} has no metric {series}")
    return float(values[0])


def rules(host: str, table: str = "gotunnel") -> str:
    """Empty if the table is not there."""
    return kubelab("exec", host, "nft", "list", "table", "inet", table).stdout


def expect_no_rules(host: str) -> None:
    listing = "nft list tables; for family in -4 -6; do ip $family rule; ip $family route show table all; done"
    left = [line for line in run(host, "sh", "-ec", listing).splitlines() if re.search("gotunnel|1700[01]", line)]
    expect(not left, f"{host} still has {left}")


def wait_for_route(server: str, target: str, via: str) -> None:
    def routed() -> bool:
        answer = control(server, "open-test", target).output()
        expect(via in answer, answer.strip())
        return True

    wait_for(f"{server} reaches {target} ({via})", routed)


def intercepts(worker: str, address: str) -> bool:
    return any(row["destination"].startswith(f"{address}:") for row in query(worker, "routes"))


def has_direct_link(worker: str, other: str) -> bool:
    rows = [(row["destination"], row["kind"], row["via"], row["state"]) for row in query(worker, "routes")]
    return (other, "path", "direct", "ok") in rows


def wait_for_interception(worker: str, address: str) -> None:
    wait_for(f"{worker} intercepts {address}", lambda: intercepts(worker, address))


def linked_servers(worker: str) -> set[str]:
    return {link["server"] for link in query(worker, "status")["links"] if link["state"] in ("active", "standby")}


@contextlib.contextmanager
def _egress_connection(server: str) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(TIMEOUT)
        connection.connect(str(host_path(server, "/run/gotunnel-egress/egress.sock")))
        yield connection


def connect(server: str, target: str, request: bytes = b"") -> str:
    """CONNECT as the apiserver sends it. Returns all that the target sends, or for a refusal its code and reason."""
    with _egress_connection(server) as connection, connection.makefile("rb") as answer:
        connection.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
        status = answer.readline().decode().strip().removeprefix("HTTP/1.1 ")
        if not status.startswith("200"):
            return status
        while answer.readline().strip():
            pass
        if request:
            connection.sendall(request)
        return answer.read().decode().strip()
