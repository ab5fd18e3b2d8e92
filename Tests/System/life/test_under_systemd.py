"""All three controllers lose their disks. Each machine has the packages and a systemd of its own."""

from contextlib import ExitStack
from functools import partial

import pytest
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.namespaces import private_namespaces
from tunnelkit.topology import Topology

from support.sandbox import installed_machine

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.needs("socat", "ping")]
CONTROLLERS = {"c1": "10.0.0.11", "c2": "10.0.0.12", "c3": "10.0.0.13"}
WORKERS = {"plain": "10.0.0.21", "ephemeral": "10.0.0.22", "dialled": "10.0.0.23", "ordinary": "10.0.0.24"}
OPTIONS = {"ephemeral": ["--ephemeral", "1h"], "dialled": ["--dial", "10.0.0.23"], "ordinary": ["--node-ip", "10.0.0.24"]}


class Lab:
    def __init__(self, debs, directory):
        self.debs, self.directory, self.topology = debs, directory, Topology()

    def boot(self, stack, name):
        role = "server" if name in CONTROLLERS else "client"
        machine = stack.enter_context(installed_machine(self.topology, self.debs, name, (CONTROLLERS | WORKERS)[name], role))
        if name in CONTROLLERS:
            nodes = [distribution.controller_node(*item) for item in CONTROLLERS.items()]
            with machine.network():
                distribution.start_apiserver(
                    self.directory, list(CONTROLLERS.values()), [*nodes, kubeapi.node("ordinary", WORKERS["ordinary"])])
        return machine

    def add_controllers(self, stack, c1):
        added = {name: self.boot(stack, name) for name in ("c2", "c3")}
        for name, machine in added.items():
            machine.ctl("join", c1.ctl("invite", "--controller")["invitation"], "--advertise", CONTROLLERS[name], "--yes")
        return added


def view(controller):
    """What must be the same after the restore."""
    return {
        "cluster": controller.ctl("status")["cluster"], "enrolled": controller.ctl("enrolment", "list")["workers"],
        "workers": {row["name"]: (row["state"], row.get("node_address")) for row in controller.ctl("workers")},
        "ports": {row["client"]: row["port"] for row in controller.ctl("exposures") if row["port"]},
        "settings": controller.run("gotunnelctl", "settings", "show")}


def back_up_by_timer(controller):
    unit = "gotunnel-server-backup"
    assert controller.run("systemctl", "show", "--value", "--property=UnitFileState", f"{unit}.timer") == "disabled\n"
    drop_in = controller.path(f"/run/systemd/system/{unit}.timer.d/now.conf")
    drop_in.parent.mkdir(parents=True)
    drop_in.write_text("[Timer]\nOnActiveSec=0\nRandomizedDelaySec=0\nAccuracySec=1s\n")
    controller.run("systemctl", "enable", "--now", f"{unit}.timer")
    return wait_for("the timer has made a backup", partial(controller.run, "sh", "-c", "cat /var/backups/gotunnel/*.backup"))


def test_restore_and_two_joins_bring_every_kind_of_worker_back(debs, directory):
    with private_namespaces(), ExitStack() as stack:
        lab = Lab(debs, directory)
        workers = {name: lab.boot(stack, name) for name in WORKERS}

        def is_direct():
            return "plain > ephemeral:" in workers["plain"].run("gotunnelctl", "ping", "ephemeral")

        with ExitStack() as disks:
            c1 = lab.boot(disks, "c1")
            c1.path("/run/kubectl").write_text(distribution.kubectl_script(directory, {}))
            c1.run("sh", "-ec", "chmod +x /run/kubectl; touch /run/admin.yaml; PATH=/run:$PATH "
                   "gotunnelctl init --kubeconfig /run/admin.yaml --advertise 10.0.0.11 --yes", timeout=120)
            old = lab.add_controllers(disks, c1) | {"c1": c1}
            for name, machine in workers.items():
                machine.ctl("join", c1.ctl("invite", name, *OPTIONS.get(name, []))["invitation"], "--yes")
            for name, port in ("plain", 0), ("dialled", 20500):
                workers[name].run("systemd-run", "socat", "TCP-LISTEN:80,fork,reuseaddr", "EXEC:hostname")
                workers[name].ctl("expose", 80, "--port", port)
            wait_for("c1 knows both ports", lambda: len(view(c1)["ports"]) == 2)
            wait_for("the neighbours link directly", is_direct)
            before, backup = view(c1), back_up_by_timer(c1)
            assert {state for state, _ in before["workers"].values()} == {"online"}
            for machine in old.values():
                machine.run("ip", "link", "delete", "eth0")
                machine.run("systemctl", "kill", "--signal=KILL", "gotunnel-server")

        c1 = lab.boot(stack, "c1")
        c1.path("/run/backup").write_text(backup)
        c1.run("gotunnelctl", "restore", "/run/backup", "--name", "wrong", timeout=180)
        c1.run("gotunnelctl", "restore", "--undo", "--yes", timeout=180)
        assert "gotunnel0" not in c1.run("ip", "link")
        assert "The cluster is back on c1" in c1.run("sh", "-c", "gotunnelctl restore - < /run/backup", timeout=180)
        for controller in (c1, *lab.add_controllers(stack, c1).values()):
            wait_for("the cluster is as it was", lambda controller=controller: view(controller) == before, 90)
            for _, address in before["workers"].values():
                wait_for(f"{address} answers", partial(controller.run, "ping", "-c1", "-W1", address))
            for name, port in before["ports"].items():
                ask = partial(controller.run, "socat", "-u", f"TCP:127.0.0.1:{port}", "-")
                assert wait_for(f"port {port} answers", ask) == f"{name}\n"
        assert c1.ctl("status")["voters"] == list(CONTROLLERS)
        wait_for("the servers confirm the direct link", is_direct)
        assert workers["plain"].ctl("join", c1.ctl("invite", "plain", "--replace")["invitation"], "--yes")["changed"]
