"""Three controllers' hosts and a site of workers, and an operator who types what gotunnelctl says."""

import re
import shlex
import shutil

from tunnelkit.commands import wait_for
from tunnelkit.hosts import run

SERVERS = ("c1", "c2", "c3")


def set_up(world, servers):
    """Every controller's host has an apiserver, so that any can join later."""
    for number, name in enumerate(SERVERS, start=11):
        world.host(name, f"203.0.113.{number}")
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
    world.start_kubernetes(*SERVERS)
    kubeconfig = world.directory / "admin.yaml"
    world.machine("c1", "server").set_up("init", "--kubeconfig", kubeconfig, "--advertise", world.addresses["c1"], "--yes")
    for name in servers[1:]:
        add_controller(world, name, world["c1"].invite("--controller"))
    for name in set(SERVERS) - set(servers):
        run(name, "ip route add 198.19.0.0/16 via 203.0.113.11 metric 50000")
    world.join("w1")


def add_controller(world, name, invitation):
    world.machine(name, "server").set_up("join", invitation, "--advertise", world.addresses[name], "--yes")


def start_etcd(world):
    """On c3's host. Returns its URL."""
    url = "http://203.0.113.13:2379"
    world.children.start("etcd", [
        "nsenter", "--net=/run/netns/c3", "etcd", "--data-dir", world.directory / "etcd", "--listen-client-urls", url,
        "--advertise-client-urls", url])
    wait_for("etcd listens", lambda: ":2379" in run("c3", "ss -Hltn"))
    return url


def revert_two_past_a_revocation(world, has_etcd=False):
    """After a power cut, c1 and c2 run on a state in which w2 is not revoked yet. c3 knows better, and is still down."""
    def cut_power(*names):
        for name in [*names, *["etcd"] * has_etcd]:
            world.children.kill(name)

    def start(*names):
        if has_etcd:
            start_etcd(world)
        for name in names:
            world[name].start()
        wait_for("c1 has a leader", lambda: world["c1"].status()["leader"])

    disks = [world["c1"].state, world["c2"].state, *[world.directory / "etcd"] * has_etcd]
    cut_power(*SERVERS)
    for disk in disks:
        shutil.copytree(disk, disk.with_suffix(".snapshot"))
    start(*SERVERS)
    world.must("c1", "revoke", "w2")
    wait_for("c3 has the revocation", lambda: workers(world["c3"]) == ["w1"])
    term = world["c3"].status()["term"]
    # A stop waits for the disk, so c3 remembers that the revocation was committed.
    world["c3"].stop()
    cut_power("c1", "c2")
    for disk in disks:
        shutil.rmtree(disk)
        disk.with_suffix(".snapshot").rename(disk)
    start("c1", "c2")
    # Unless their term is beyond c3's, its start causes an election, which may find its state. A stop can add one term.
    while world["c1"].status()["term"] <= term + 1:
        cut_power("c1", "c2")
        start("c1", "c2")
    world.wait_for_links("w2", 2)


def back_up(world, name="c1"):
    file = world.directory / f"{name}.backup"
    world.must(name, "backup", file)
    return file


def files(machine):
    return {path: path.read_bytes() for path in machine.root.rglob("*") if path.is_file()}


def workers(controller):
    return [worker["name"] for worker in controller.ctl("enrolment", "list")["workers"]]


def refusal(world, name, *arguments):
    """The one line with which `restore` refuses before it changes anything."""
    result = world.type(name, "restore", *arguments)
    assert result.returncode in (64, 78), result
    assert result.stdout == ""
    (line,) = result.stderr.splitlines()
    return line


def advised(text, after, name=""):
    """The arguments of the first gotunnelctl command that follows these words. `name` is what NAME stands for."""
    assert after in text, text
    end = "(?= there| here| first| last| on each| --socket|[,;]|$)"
    command = re.search(f"gotunnelctl (.+?){end}", text.partition(after)[2], re.M)
    return shlex.split(command[1].replace("NAME", name))


def give_up(world, name, command):
    """Runs a command that stops the machine's server, and returns what it says."""
    said = world.must(name, *command)
    world.children.stop(name)
    return said


def assert_works(world, *controllers):
    """They are one cluster, which takes a change, and which w1 uses."""
    def is_whole(name):
        status = world[name].status()
        return status["voters"] == list(controllers) and status["leader"] and "split" not in status

    for name in controllers:
        wait_for(f"{name} is one of {controllers}", lambda name=name: is_whole(name))
        world.wait_until_connected(name, "w1")
    world[controllers[0]].invite("next")
