"""The tests share one cluster, and each continues where the last one ended."""

import subprocess
from datetime import UTC, datetime

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.traffic import Echo

SIZE = 1 << 20


@pytest.fixture(scope="module")
def workers(site):
    echo = Echo("target")
    return site.worker("w1"), site.worker("w2", "--expose", echo.port), f"port-{echo.port}"


def agreed(site, name, condition):
    """The row of a worker, once it meets the condition and is the same on every controller."""
    def row():
        rows = [site.workers(controller)[name] for controller in site.controllers]
        # How a link has ended is what each controller has seen itself, and is not stored.
        rows = [{key: row[key] for key in row.keys() - {"link_end", "last_findings"}} for row in rows]
        comparable = [row | {"last_seen": None} if row["state"] == "online" else row for row in rows]
        assert all(other == comparable[0] for other in comparable)
        assert condition(rows[0])
        return rows[0]

    return wait_for(f"the controllers agree on {name}", row)


def test_traffic_is_counted_once_across_an_upgrade(site, workers):
    _, w2, exposure = workers
    command = site.command(site.bystander(w2), "connect", "w2", exposure)
    subprocess.run(command, input=bytes(SIZE), stdout=subprocess.DEVNULL, check=True, timeout=60)
    row = agreed(site, "w2", lambda row: row["bytes_in"] > SIZE and row["bytes_out"] > SIZE)
    assert row["version"] == f"gotunnel/{w2.ctl('status')['version']}"
    site.run(next(machine for machine in site.controllers if machine.name == row["links"][0]["server"]), "upgrade")
    assert SIZE < agreed(site, "w2", lambda row: row["state"] == "online")["bytes_in"] < 2 * SIZE


def test_a_worker_that_is_off_is_named_everywhere(site, workers):
    before = datetime.now(UTC).replace(microsecond=0)
    workers[1].stop()
    row = agreed(site, "w2", lambda row: row["state"] == "offline" and not row["links"])
    assert before <= datetime.fromisoformat(row["last_seen"]) <= datetime.now(UTC)
    for controller in site.controllers:
        assert controller.ctl("status")["workers"] == {"online": 1, "offline": 1, "offline_names": ["w2"]}
        assert [client["name"] for client in controller.ctl("clients")] == ["w1"]
    c1 = site.controllers[0]
    assert "WARNING: 1 worker is offline: w2\n" in site.run(c1, "status")
    assert site.run(c1, "workers", "--filter", "state=offline").splitlines()[1].split()[:2] == ["w2", "offline"]
    assert [line.split(";")[0] for line in site.doctor(c1)] == ["warning workers : 1 worker is offline: w2"]
    assert "w2 is offline" in site.refusal(c1, 69, "connect", "w2", "ssh")
    assert "w2 is offline" in site.refusal(c1, 69, "ping", "w2")


@pytest.mark.usefixtures("workers")
def test_the_history_survives_restarts_and_a_damaged_file(site):
    row = agreed(site, "w2", lambda row: row["state"] == "offline")
    site.children.stop_together([controller.name for controller in site.controllers])
    c1, c2, c3 = site.controllers
    c1.start()
    assert site.workers(c1)["w2"] == row
    (c2.state / "workers.history").write_bytes(b"damaged")
    c2.start()
    c3.start()
    agreed(site, "w2", lambda now: now == row)


def test_a_revoked_worker_is_not_listed_and_knows_that_nothing_works(site, workers):
    _, w2, _ = workers
    w2.start()
    agreed(site, "w2", lambda row: row["state"] == "online")
    site.controllers[0].ctl("revoke", "w2")
    wait_for("w2 is not listed", lambda: all(list(site.workers(controller)) == ["w1"] for controller in site.controllers))
    wait_for("w2 has no link", lambda: not w2.ctl("status")["ready"])
    assert [(row["healthy"], row["reason"]) for row in w2.ctl("status")["exposures"]] == [(False, "no link to a server")]
