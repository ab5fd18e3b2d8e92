"""The guards that restart a service, with a real systemd. The lab runs the real k3s."""

from contextlib import contextmanager

import pytest
from labkit.lab import CACHE
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run

from lab.neighbours import COPY_FIREWALLS
from support.processes import new_world
from support.sandbox import installed_machine

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.needs("nft")]
C1, W1 = "203.0.113.11", "203.0.113.21"
FILE = "/etc/rancher/k3s/config.yaml.d/90-gotunnel.yaml"
FIREWALLS = CACHE / "firewalls/files"
# As k3s does, it is active for a while before it starts its kubelet, and exits if that fails.
AGENT = f"""#!/usr/bin/python3
import os, socket, time
time.sleep(1)
assert not (os.path.exists("{FILE}") and os.path.exists("/run/refuse"))
with socket.create_server(("", 10250)):
    time.sleep(3600)
"""


@pytest.fixture
def world(programs):
    """The harness serves no port in a sandbox's namespace."""
    with new_world(programs, ports=()) as world:
        yield world


def attempt(machine, *arguments):
    return machine.attempt("gotunnelctl", *arguments, timeout=300)


def interrupt(world, machine, arguments, is_due):
    """Presses Ctrl-C again and again once the condition holds."""
    # A test run in the background of a shell would pass on an ignored SIGINT.
    command = machine.command("env", "--default-signal=INT", "gotunnelctl", *arguments)
    process = world.children.start("command", command, may_end=True)
    wait_for("the command has got that far", is_due)
    pkill = ["pkill", "-INT", "--full", f"^gotunnelctl {arguments[0]}"]
    wait_for("it has ended", lambda: machine.attempt(*pkill).returncode, timeout=120)
    assert process.wait(60) != 0


@contextmanager
def machine_with_ufw(*arguments):
    if not FIREWALLS.exists():
        pytest.skip("ufw is not unpacked; run scripts/setup kubernetes")
    with installed_machine(*arguments, "--bind", FIREWALLS) as machine:
        machine.run("sh", "-ec", COPY_FIREWALLS + "ufw --force enable", "sh", FIREWALLS)
        yield machine


def test_an_agent_that_does_not_come_back_gets_its_files_back(world, debs):
    def starts():
        return w1.journal("--unit=k3s-agent", "--output=cat").count("Started")

    world.host("c1", C1)
    world.init("c1")
    node = distribution.controller_node("c1", C1)
    node["status"]["nodeInfo"] = {"kubeletVersion": "v1.34.1+k3s1"}
    world.put(kubeapi.NODES, node)
    with installed_machine(world, debs, "w1", W1, "client") as w1:
        w1.path("/usr/local/bin/k3s").write_text(AGENT)
        w1.path("/etc/systemd/system/k3s-agent.service").write_text(
            "[Service]\nRestart=always\nRestartSec=2\nExecStart=/usr/local/bin/k3s agent\n")
        w1.run("sh", "-ec", "chmod +x /usr/local/bin/k3s; touch /run/refuse; systemctl daemon-reload; systemctl start k3s-agent")
        wait_for("the agent works", lambda: w1.run("ss", "-Hltn", "sport = 10250"))
        failed = attempt(w1, "join", world["c1"].invite("w1"))
        assert failed.returncode == 69, failed
        assert "its earlier settings were put back, with which it works again" in failed.stderr
        assert list(w1.path(FILE).parent.iterdir()) == []

        w1.path("/run/refuse").unlink()
        assert w1.ctl("join")["changed"]
        assert [path.name for path in w1.path(FILE).parent.iterdir()] == ["90-gotunnel.yaml"]
        count = starts()
        assert not w1.ctl("join")["changed"]
        assert starts() == count

        # A command that was killed between the file and the restart has left this.
        w1.path(f"{FILE}.earlier").touch()
        assert w1.ctl("join")["changed"]
        assert starts() == count + 1

        # What the uninstall script deletes, and the installer writes again.
        settings, unit = w1.path(FILE).read_text(), "/etc/systemd/system/k3s-agent.service"
        w1.run("sh", "-ec", f"""systemctl stop k3s-agent; mv {unit} /run/unit; systemctl daemon-reload
            rm -rf /etc/rancher/k3s /var/lib/rancher/k3s
            mv /run/unit {unit}; systemctl daemon-reload; systemctl start k3s-agent""")
        assert w1.path(FILE).read_text() == settings
        w1.ctl("leave", "--yes")
        assert "gotunnel" not in w1.run("systemctl", "show", "--property=ExecStartPre", "k3s-agent")
        assert not w1.path(FILE).exists()


def test_a_node_that_fails_the_trial_is_told_the_way_back(world, debs):
    world.host("c1", C1)
    world.init("c1")
    with installed_machine(world, debs, "w1", W1, "client") as w1:
        w1.run("sh", "-ec", "mkdir -p /etc/kubernetes; touch /etc/kubernetes/kubelet.conf")
        w1.run("nft", "table ip other { chain in { type filter hook input priority 0 ; iifname gotunnel0 drop ; } ; }")
        failed = attempt(w1, "join", world["c1"].invite("w1"))
        assert failed.returncode == 69, failed
        assert failed.stderr.endswith("go back with gotunnelctl leave\n")


def test_a_linked_worker_gets_its_configuration_back(world, debs):
    world.host("c1", C1)
    world.machine("c1", "server").set_up("init", "--advertise", C1)
    with installed_machine(world, debs, "w1", W1, "client") as w1:
        w1.ctl("join", world["c1"].invite("w1"))
        files = [w1.path(f"/etc/gotunnel/client.{kind}") for kind in ("yaml", "setup")]
        before = [file.read_text() for file in files]
        failed = attempt(w1, "join", "--proxy", "http://user:secret@203.0.113.1:3128")
        assert failed.returncode == 75, failed
        assert "the earlier configuration was put back" in failed.stderr
        assert [file.read_text() for file in files] == before
        assert not w1.path("/etc/gotunnel/secrets/proxy-password").exists()
        wait_for("it is linked again", lambda: w1.ctl("status")["ready"])

        def has_tried_the_proxy():
            return ":3129" in attempt(w1, "status", "--json").stdout

        interrupt(world, w1, ["join", "--proxy", "http://203.0.113.1:3129"], has_tried_the_proxy)
        assert [file.read_text() for file in files] == before
        wait_for("it is linked again", lambda: w1.ctl("status")["ready"])


def test_an_interrupted_join_leaves_a_dialled_workers_port_open(world, debs):
    world.host("c1", C1)
    world.machine("c1", "server").set_up("init", "--advertise", C1)
    with machine_with_ufw(world, debs, "w1", W1, "client") as w1:
        w1.ctl("join", world["c1"].invite("w1", "--dial", W1))
        move = ["join", world["c1"].invite("w1", "--replace"), "--listen", ":17555"]
        interrupt(world, w1, move, lambda: w1.run("ss", "-Hltn", "sport = 17555"))
        assert "17100/tcp" in w1.run("ufw", "status")


def test_ctrl_c_between_the_firewall_and_the_restart_leaves_no_port_closed(world, debs):
    with machine_with_ufw(world, debs, "c1", C1, "server") as c1:
        c1.ctl("init", "--advertise", C1)
        presser = c1.path("/run/presser/systemctl")
        presser.parent.mkdir()
        presser.write_text('#!/bin/sh\ntest "$1" != is-enabled || kill -INT $PPID\nexec /bin/systemctl "$@"\n')
        presser.chmod(0o755)
        path = "PATH=/run/presser:/usr/sbin:/usr/bin:/bin"
        ended = c1.attempt("env", "--default-signal=INT", path, "gotunnelctl", "readdress", "--advertise", f"{C1}:8443")
        assert (ended.returncode, "interrupted" in ended.stderr) == (75, True), ended
        assert "8443/tcp" in c1.run("ufw", "status")
        assert ":8443" in c1.run("ss", "-Hltn")


def test_a_repeated_readdress_makes_up_for_the_restart(world, debs):
    with installed_machine(world, debs, "c1", C1, "server") as c1:
        c1.ctl("init", "--advertise", C1)
        killer = c1.path("/run/killer/systemctl")
        killer.parent.mkdir()
        killer.write_text('#!/bin/sh\ntest "$1" != restart || exec kill -KILL $PPID\nexec /bin/systemctl "$@"\n')
        killer.chmod(0o755)
        move = ["readdress", "--advertise", f"{C1}:8443"]
        c1.attempt("env", "PATH=/run/killer:/usr/bin:/bin", "gotunnelctl", *move)
        assert ":8443" in c1.path("/etc/gotunnel/server.setup").read_text()
        assert ":8443" not in c1.run("ss", "-Hltn")
        assert c1.ctl(*move)["changed"]
        assert ":8443" in c1.run("ss", "-Hltn")
        assert not c1.ctl(*move)["changed"]


def test_a_server_that_does_not_start_gets_its_configuration_back(world, debs):
    """Another program has the same port at another address, which no check can tell from the server's own use of it."""
    with installed_machine(world, debs, "c1", C1, "server") as c1:
        c1.run("systemd-run", "python3", "-m", "http.server", "--bind", "127.0.0.1", "17000")
        wait_for("it listens", lambda: "127.0.0.1:17000" in c1.attempt("ss", "-ltn").stdout)
        c1.ctl("init", "--advertise", C1, "--listen", f"{C1}:17000")
        failed = attempt(c1, "readdress", "--listen", "0.0.0.0:17000")
        assert failed.returncode == 69, failed
        assert "the earlier configuration was put back" in failed.stderr
        wait_for("it works again", lambda: c1.ctl("status")["ready"])


def test_a_server_that_gets_its_configuration_back_gets_its_port_in_ufw_back(world, debs):
    world.host("w1", W1)
    with machine_with_ufw(world, debs, "c1", C1, "server") as c1:
        # A security policy could refuse the new port in the same way.
        policy = c1.path("/etc/systemd/system/gotunnel-server.service.d/policy.conf")
        policy.parent.mkdir(exist_ok=True)
        policy.write_text("[Service]\nExecStartPre=+/bin/sh -c '! grep -q :8443 /etc/gotunnel/server.yaml'\n")
        c1.run("systemctl", "daemon-reload")
        c1.ctl("init", "--advertise", C1)
        world.machine("w1", "client").set_up("join", c1.ctl("invite", "w1")["invitation"])
        before = c1.run("ufw", "status")
        assert "17000/tcp" in before
        failed = attempt(c1, "readdress", "--advertise", f"{C1}:8443")
        assert "the earlier configuration was put back" in failed.stderr, failed
        assert c1.run("ufw", "status") == before
        world.wait_for_links("w1", 1)


def test_readdress_waits_for_its_workers_and_says_how_to_go_back(world, debs):
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    with installed_machine(world, debs, "c1", C1, "server") as c1:
        c1.ctl("init", "--advertise", C1)
        world.machine("w1", "client").set_up("join", c1.ctl("invite", "w1")["invitation"])
        c1.ctl("readdress", "--advertise", f"{C1}:443")
        assert world["w1"].linked() == ["c1"]
        with world.cut("c1", port=8443):
            failed = attempt(c1, "readdress", "--advertise", f"{C1}:8443")
            assert failed.returncode == 75, failed
            assert f"have not come back at {C1}:8443: w1" in failed.stderr
            assert "No worker has a link" in c1.ctl("readdress", "--advertise", f"{C1}:8443")["warnings"][0]
            c1.run("sh", "-c", failed.stderr.rpartition(" with ")[2], timeout=120)
            world.wait_for_links("w1", 1)
        c1.ctl("readdress", "--advertise", f"{C1}:8443")
        assert ":8443" in c1.run("ss", "-Hltn")


def test_readdress_fails_while_its_workers_are_back_only_by_the_old_address(world, debs):
    new = "203.0.113.12"
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    with installed_machine(world, debs, "c1", C1, "server") as c1:
        c1.ctl("init", "--advertise", C1)
        world.machine("w1", "client").set_up("join", c1.ctl("invite", "w1")["invitation"])
        c1.run("ip", "address", "add", f"{new}/24", "dev", "eth0")
        run("internet", f"nft table ip hoster {{ chain f {{ type filter hook forward priority 0 ; ip daddr {new} drop ; }} ; }}")
        failed = attempt(c1, "readdress", "--advertise", new)
        assert (failed.returncode, f"w1 cannot reach {new}:17000" in failed.stderr) == (69, True), failed
        again = attempt(c1, "init", "--advertise", new)
        assert (again.returncode, f"w1 cannot reach {new}:17000" in again.stderr) == (69, True), again
        c1.run("sh", "-c", failed.stderr.rpartition(" with ")[2], timeout=120)
        assert not c1.ctl("init")["changed"]
        assert not c1.path("/etc/gotunnel/server.moving").exists()
