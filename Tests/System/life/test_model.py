"""Random commands on real daemons, compared with a dictionary. Tests/RecoveryTests does the same on the pure types."""

import random
import shutil

import pytest
from tunnelkit.hosts import run

pytestmark = [pytest.mark.root, pytest.mark.long]
HOSTS = {"w1": "10.0.0.21", "w2": "10.0.0.22", "w3": "10.0.0.23"}
KEYS = ("dial", "node_ip", "ephemeral_seconds", "node_address")


class Life:
    def __init__(self, world, seed):
        self.world, self.random = world, random.Random(seed)
        self.c1, self.workers, self.voters, self.port = world["c1"], {}, ["c1"], None
        self.file = world.directory / "file"

    def check(self):
        rows = self.c1.ctl("enrolment", "list")["workers"]
        assert {row["name"]: {key: row[key] for key in KEYS if key in row} for row in rows} == self.workers
        assert self.c1.ctl("status")["voters"] == self.voters
        assert ("9100" in self.c1.ctl("settings", "show")["text"]) == bool(self.port)
        for name, worker in self.workers.items():
            if "node_address" in worker:
                self.world.wait_for_links(name, len(self.voters))
                assert not self.world[name].node_address()
                continue
            self.world.wait_until_connected("c1", name)
            assert (self.world.node(name) == HOSTS[name]) == ("node_ip" in worker)

    def join(self, name):
        if name in self.workers:
            invitation = self.c1.invite(self.random.choice([name, "*", "*"]), "--replace")
            mode = ["--no-node-network"] if "node_address" in self.workers[name] else []
            return self.world.must(name, "join", invitation, "--name", name, *mode)
        options, self.workers[name] = self.random.choice([
            ([], {}), (["--dial", HOSTS[name]], {"dial": f"{HOSTS[name]}:17100"}),
            (["--node-ip", HOSTS[name]], {"node_ip": HOSTS[name]}), (["--ephemeral", "1h"], {"ephemeral_seconds": 3600}),
            (["--no-node-network"], {"node_address": False})])
        return self.world.join(name, *options)

    def make_worker(self, _):
        for name, worker in self.workers.items():
            if worker.pop("node_ip", None):
                self.world.must(name, "join", self.c1.invite(name, "--replace", "--worker"), "--name", name)

    def readdress(self, name):
        if "dial" in self.workers.get(name, {}):
            earlier = self.c1.invite(name, "--replace")
            self.world.must("c1", "readdress", name, "--dial", f"{name}.example.org")
            self.workers[name]["dial"] = f"{name}.example.org:17100"
            self.world.must(name, "join", earlier, "--name", name)

    def leave(self, name):
        if self.workers.pop(name, None) is not None:
            if self.random.random() < 0.5:
                self.c1.ctl("revoke", name)
                self.world.must(name, "leave", "--keep-token")
            else:
                self.world.must(name, "leave")
            self.world.children.kill(name)

    def configure(self, _):
        self.port = None if self.port else 9100
        self.world.set_settings("kubernetes: {allow_ports: [9100]}" if self.port else "{}")
        self.world.must("c1", "cluster", "rotate-secret")

    def change_controllers(self, _):
        if self.voters == ["c1"]:
            self.world.machine("c2", "server").set_up("join", self.c1.invite("--controller"), "--advertise", "10.0.0.12", "--yes")
            self.voters = ["c1", "c2"]
        else:
            self.world.must("c2", "leave")
            self.world.children.kill("c2")
            self.world.must("c1", "remove", "c2", "--yes")
            self.voters = ["c1"]

    def restore(self, name):
        """What is revoked after the backup returns."""
        self.world.must("c1", "backup", self.file, "--force")
        if name in self.workers:
            self.c1.ctl("revoke", name)
        for controller in self.voters:
            self.world.lose_disk(controller)
        self.world.restore("c1", self.file)
        self.voters = ["c1"]

    def rebuild(self, _):
        """From an export, without a backup."""
        if self.voters == ["c1"]:
            self.world.must("c1", "enrolment", "export", self.file, "--force")
            self.world.children.kill("c1")
            shutil.rmtree(self.c1.state)
            self.c1.start()
            self.world.must("c1", "cluster", "init")
            self.world.must("c1", "enrolment", "import", self.file)


@pytest.mark.parametrize("seed", range(3))
def test_random_commands(world, seed):
    for name, address in {"c1": "10.0.0.11", "c2": "10.0.0.12", **HOSTS}.items():
        world.host(name, address)
    world.set_names({f"{name}.example.org": address for name, address in HOSTS.items()})
    world.start_kubernetes("c1", "c2")
    run("c2", "ip route add 198.19.0.0/16 via 10.0.0.11 metric 50000")
    kubeconfig = world.directory / "admin.yaml"
    world.machine("c1", "server").set_up("init", "--kubeconfig", kubeconfig, "--advertise", "10.0.0.11", "--yes")
    life = Life(world, seed)
    others = [life.make_worker, life.readdress, life.leave, life.configure, life.change_controllers, life.restore, life.rebuild]
    commands = [life.join] * 6 + others
    life.random.shuffle(commands)
    for command in [life.join] * 3 + commands:
        name = life.random.choice(list(HOSTS))
        print(command.__name__, name)
        command(name)
        life.check()
