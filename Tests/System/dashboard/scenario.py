"""The processes that the page shows."""

import os
import re
from pathlib import Path

from tunnelkit.admin import AdminSocket, make_token
from tunnelkit.network import free_ports
from tunnelkit.processes import wait_until

from .page import TIMEOUT_SECONDS

SCENARIO = Path(__file__).with_name("scenario.yaml")
FLEET = 55


def start_scenario(programs, children, cluster):
    """Returns the status of the leader, and the admin socket of the follower with the most streams."""
    children.start("chaos", [
        programs / "gotunnel-chaos", "run", SCENARIO, "--programs", programs, "--seed", "1", "--report", cluster])

    def settled():
        statuses = [AdminSocket(cluster / f"controller-{number}.sock").get_json("/v1/status") for number in (1, 2, 3)]
        is_settled = all(statuses) and all(status["leader"] and status["cluster_clients"] == 2 for status in statuses)
        return statuses if is_settled and any(status["streams"] for status in statuses) else []

    statuses = wait_until("the scenario's traffic has begun", settled, children, seconds=TIMEOUT_SECONDS, pause=0.1)
    leader = next(status for status in statuses if status["name"] == statuses[0]["leader"])
    follower = max((status for status in statuses if status is not leader), key=lambda status: int(status["streams"]))
    return leader, cluster / f"{follower['name']}.sock"


def start_dashboard(programs, children, socket):
    children.start("dashboard", [programs / "gotunnelctl", "dashboard", "--socket", socket])
    return str(wait_until(
        "the address is printed", lambda: re.search(r"http://\S+/\n", children.log_tail("dashboard")), children)[0].strip())


def start_fleet(programs, children, directory, socket):
    """More workers than fit on a page, on the server with this admin socket."""
    address = re.findall(r'(?m)^  addr: "(.*)"$', socket.with_suffix(".yaml").read_text())[0]
    children.start("fleet", [
        programs / "gotunnel-chaos", "fleet", "--clients", FLEET, "--links", "1", "--server", address,
        "--token-file", socket.with_name("token"), "--state", directory])


def start_markup_client(programs, children, directory, cluster):
    """A third worker, linked to every server. Returns the address of its own page, with the password."""
    borrowed = re.findall(r"(?m)^  (?:server_addrs|token_file): .*$", (cluster / "worker-1.yaml").read_text())
    password, port = make_token(programs, directory / "password"), free_ports(1)[0]
    (directory / "client.yaml").write_text("\n".join([
        "client:", "  name: markup", "  links: 3", f"  state_dir: {directory}/state", *borrowed,
        f'  admin: {{socket: {directory}/client.sock, addr: "127.0.0.1:{port}", password_file: {password}}}', ""]))
    children.start(
        "client", [programs / "gotunnel-client", "--config", directory / "client.yaml"],
        env=os.environ | {"GOTUNNEL_FAULT": "markup-version"})
    return f"http://operator:{password.read_text().strip()}@127.0.0.1:{port}/"
