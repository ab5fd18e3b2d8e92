"""Faults that do no harm yet, which a controller shows all the same."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from tunnelkit import commands
from tunnelkit.hosts import run

from support import ROOT
from support.doctor import doctor, sections

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def set_up(world, advertise="203.0.113.11"):
    world.host("c1", "203.0.113.11")
    world.host("w1", "203.0.113.21")
    world.machine("c1", "server").set_up("init", "--advertise", advertise)
    world.join("w1")


def risks(world, name):
    (row,) = world["c1"].ctl("nodes", name)
    return {finding.get("subject"): finding["message"] for finding in row["findings"]}


def faults(section):
    return [check["check"] for check in section["checks"] if check["status"] == "fault"]


@pytest.mark.needs("cc")
def test_a_worker_reports_what_would_keep_it_from_returning(world):
    world.set_names({"control.example.org": "203.0.113.11"})
    state = world.directory / "w1/var/lib"
    state.mkdir(parents=True)
    commands.run("mount", "-t", "tmpfs", "-o", "size=2m", "none", state)
    try:
        set_up(world, advertise="control.example.org")
        library = world.directory / "shifted-clock.so"
        commands.run("cc", "-shared", "-fPIC", "-DSHIFT=(-600L)", "-o", library, ROOT / "Tests/System/stored/shifted-clock.c")
        world["w1"].stop()
        world["w1"].launcher.append(f"LD_PRELOAD={library}")
        world["w1"].start()
        world.wait_for_links("w1", 1)
        mistake = world["w1"].drop_in("log_level: Sw0rdfish")
        (state / "filler").write_bytes(bytes(1_500_000))
        world.set_names({})

        expected = {"configuration", "state_dir", "dns", "clock"}
        world.wait("all four are reported", lambda: set(risks(world, "w1")) == expected, timeout=120)
        found = risks(world, "w1")
        assert f"{mistake.name}, line 1" in found["configuration"] and "Sw0rdfish" not in json.dumps(found)
        assert found["clock"].startswith("is 10m00s behind c1's")
        world.wait("an alert can fire", lambda: world["c1"].admin.counter('gotunnel_machine_risk{machine="w1",risk="dns"}') == 1)

        mistake.unlink()
        (state / "filler").unlink()
        world.set_names({"control.example.org": "203.0.113.11"})
        world.wait("the repairs show", lambda: set(risks(world, "w1")) == {"clock"})
    finally:
        commands.run("umount", "--lazy", state)


def test_doctor_asks_every_machine_or_says_why_not(world):
    set_up(world)
    world.host("w3", "203.0.113.23")
    world.join("w3")
    world["w3"].stop()
    world.wait("w3 is offline", lambda: world["c1"].ctl("nodes", "w3")[0]["state"] == "offline")
    world["w1"].drop_in("log_level: loud")
    own, worker = sections(world["c1"], "--nodes")
    assert own["left_out"] == ["w3"]
    assert (worker["name"], faults(worker)) == ("w1", ["configuration"])
    assert "will not start again until gotunnelctl config check passes" in worker["checks"][0]["remedy"]


def test_a_machine_with_both_daemons_gives_two_diagnoses(world):
    set_up(world)
    world.host("c2", "203.0.113.12")
    server = world.machine("c2", "server")
    server.set_up("join", world["c1"].invite("--controller"), "--advertise", "203.0.113.12")
    client = world.machine("both", "client", host="c2")
    client.ctl("join", world["c1"].invite("c2"), "--name", "c2")
    client.start()
    world.wait("both are listed", lambda: [row["state"] for row in world["c1"].ctl("nodes", "c2")] == ["online"] * 2)
    server.drop_in("log_level: loud")
    for option in "--nodes", "c2":
        assert [section["role"] for section in sections(world["c1"], option) if faults(section)] == ["server"]


def test_a_token_in_the_environment_is_no_fault(world):
    token = "5f" * 32
    world.host("c1", "203.0.113.11")
    world.host("w1", "203.0.113.21")
    world.machine("c1", "server").write_configuration('addr: "0.0.0.0:17000"', f"token: {token}")
    world.machine("w1", "client").write_configuration('server_addr: "203.0.113.11:17000"')
    world["w1"].launcher.append(f"GOTUNNEL_TOKEN={token}")
    for name in "c1", "w1":
        world[name].start()
    world.wait_for_links("w1", 1)
    assert doctor(world["c1"], "identity", "w1")[0].startswith("ok")


def test_many_operators_can_ask_one_worker_at_once(world):
    set_up(world)
    # The diagnosis waits for its own dial, so that all the inquiries overlap.
    run("w1", "nft table ip slow { chain out { type filter hook output priority 0 ; tcp flags == syn drop ; } ; }")
    with ThreadPoolExecutor(12) as pool:
        reports = list(pool.map(lambda _: doctor(world["c1"], "daemon", "w1"), range(12)))
    assert all(len(lines) == 1 and lines[0].startswith("ok") for lines in reports), reports


@pytest.mark.needs("iptables")
@pytest.mark.parametrize("bind", ["0.0.0.0", "127.0.0.1"])
def test_a_closed_public_port_is_named_and_not_opened(world, bind):
    set_up(world)
    world["c1"].stop()
    world["c1"].drop_in(f"exposures: {{bind: {bind}}}")
    world["c1"].start()
    world.wait_for_links("w1", 1)
    run("c1", "iptables -A INPUT -p tcp --dport 20000:20999 ! -i lo -j DROP")
    world.must("w1", "expose", "8080", "--port", "20080")
    lines = doctor(world["c1"], "firewall")
    if bind == "127.0.0.1":
        assert lines == []
        return
    (line,) = lines
    assert "blocks TCP port 20080" in line and "20080" not in run("c1", "iptables -S")
    run("c1", line.split('run "')[1].split('"')[0])
    assert doctor(world["c1"], "firewall") == []


def test_doctor_finds_a_server_that_has_its_file_in_its_working_directory(world):
    world.host("c1", "203.0.113.11")
    home, runtime = world.directory / "opt", world.directory / "run"
    home.mkdir()
    runtime.mkdir(mode=0o750)
    (home / "config.yaml").write_text(f'server: {{name: c1, addr: "0.0.0.0:17000", token: "{"5f" * 32}"}}\n')
    launcher = [*world.launcher("c1"), "env", f"RUNTIME_DIRECTORY={runtime}"]
    world.children.start("c1", [*launcher, "env", "-C", home, world.programs / "gotunnel-server"])
    world.wait("it listens", (runtime / "server.sock").exists)
    own_pids = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    report = commands.run(*own_pids, *launcher, "env", "-C", "/", world.programs / "gotunnelctl", "doctor", "--json")
    assert [section["config"] for section in json.loads(report)["daemons"]] == [str(home / "config.yaml")]
