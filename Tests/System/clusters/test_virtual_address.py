"""Controllers that share an address, as keepalived and kube-vip make one."""

import pytest
from labkit.manual import code_block
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run, serve, transfer_from

from .apiserver import targets
from .office import INTERNAL, PUBLIC, lay_out, set_up, wait_for_answer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
OUTER = "203.0.113.10"
INNER = "10.0.0.10"
SUPERVISOR = 9345


def test_a_shared_address_needs_a_peer_address(world):
    lay_out(world, "c1", "c2")
    run("c1", f"ip address add {OUTER}/32 dev eth0")
    c1, c2 = world.machine("c1", "server"), world.machine("c2", "server")
    assert f"readdress --peer-address {PUBLIC['c1']}" in c1.ctl("init", "--advertise", OUTER)["warnings"][0]
    c1.start()
    world.must("c1", "init")
    join = ["join", c1.invite("--controller"), "--advertise", OUTER]
    refused = world.type("c2", *join)
    assert (refused.returncode, "--peer-address" in refused.stderr) == (64, True), refused
    c2.set_up(*join, "--peer-address", PUBLIC["c2"])


def test_workers_follow_the_address_of_the_kubeconfig(world):
    lay_out(world, "c1", "c2")
    run("c1", f"ip address add {INNER}/32 dev lan")
    world.set_kubectl({"cluster.server": f"https://{INNER}:6443", "readyz": "ok", "raw=/version": "v1.34.1+rke2r1"})
    for name in "c1", "c2":
        serve(name, SUPERVISOR)
    set_up(world, "c1", "c2")
    wait_for_answer("w1", INNER, "c1", SUPERVISOR)
    run("c1", f"ip address delete {INNER}/32 dev lan")
    run("c2", f"ip address add {INNER}/32 dev lan")
    wait_for_answer("w1", INNER, "c2", SUPERVISOR)
    wait_for("its apiserver's port needs no gateway", lambda: targets(world).get(f"{INNER}:6443"))


@pytest.mark.long
@pytest.mark.needs("keepalived", "curl")
def test_keepalived_moves_the_address_from_a_dead_server(world, report):
    def holders():
        return [name for name in INTERNAL if OUTER in run(name, "ip address show eth0")]

    lay_out(world, *INTERNAL)
    for name in INTERNAL:
        socket = world.machine(name, "server").root / "run/gotunnel/server.sock"
        file = world.directory / f"keepalived-{name}.conf"
        example = code_block("docs/tasks/high-availability.md", "keepalived")
        file.write_text(example.replace("/run/gotunnel/server.sock", str(socket)))
        world.children.start(f"keepalived-{name}", [
            *world.launcher(name), "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", f"--use-file={file}",
            f"--pid={file}.pid", f"--vrrp_pid={file}.vrrp"])
    first = ["init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", OUTER, "--peer-address", INTERNAL["c1"]]
    world["c1"].set_up(*first, "--yes")
    wait_for("the only healthy controller has the address", lambda: holders() == ["c1"])
    set_up(world, "c2", "c3", advertise=OUTER)
    with transfer_from("w1", INTERNAL["c2"]) as transfer:
        for _ in range(2):
            (holder,) = holders()
            world.children.kill(holder)
            wait_for("another controller has the address", lambda holder=holder: len(holders()) == 1 and holders() != [holder])
            report(f"{holder} was killed: the longest pause was {transfer.progress():.1f} s")
            world[holder].start()
            world.wait_until_connected("w1", holder)
