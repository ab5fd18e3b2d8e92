"""Changes to a running apiserver's manifest, which the kubelet applies by restarting it."""

import json
import re
import time

import pytest
from labkit import manual, tunnel
from labkit.lab import WORKERS, host_path, kubelab, shell, wait_for
from labkit.probes import Probe

from .health import follow_leases, renewals, wait_until_settled
from .labs import FLANNEL, Stage

pytestmark = [pytest.mark.labs(FLANNEL), pytest.mark.stage(Stage.DISRUPTIVE)]
ADDRESS = "10.0.0.11"
GRACE_PERIOD = 50
"""Seconds after a Node's last lease until it counts as NotReady."""


def restart_apiserver(change):
    earlier = manual.apiserver_command_line("c1")
    change()
    wait_for("a new apiserver runs", lambda: manual.apiserver_command_line("c1") != earlier)
    manual.wait_for_apiserver("c1")


def write_manifest(text):
    restart_apiserver(lambda: host_path("c1", manual.MANIFEST).write_text(text))


@pytest.fixture
def manifest(lab):
    wait_until_settled(lab)
    original = host_path("c1", manual.MANIFEST).read_text()
    yield original
    write_manifest(original)
    wait_until_settled(lab)


def ready_since():
    conditions = {worker: manual.ready_condition(worker) for worker in WORKERS}
    assert {condition["status"] for condition in conditions.values()} == {"True"}
    return {worker: condition["lastTransitionTime"] for worker, condition in conditions.items()}


def test_the_workers_stay_ready_when_the_apiserver_is_bound_to_its_address(lab, manifest):
    before = ready_since()
    write_manifest(manifest.replace("- kube-apiserver\n", f"- kube-apiserver\n    - --bind-address={ADDRESS}\n"))
    assert kubelab("exec", "c1", "curl", "-sk", "https://127.0.0.1:6443/livez").code != 0
    with follow_leases("c1") as leases:
        time.sleep(GRACE_PERIOD)
        assert all(renewals(leases, worker) for worker in WORKERS)
    assert ready_since() == before
    assert tunnel.query("c1", "status")["services"][0]["targets"][0]["addr"] == f"{ADDRESS}:6443"
    assert "is ready" in shell("c1", "gotunnelctl init")


def test_doctors_command_takes_the_workers_out_of_the_apiservers_proxy(lab, manifest):
    def remedies():
        checks = json.loads(kubelab("exec", "c1", "gotunnelctl", "doctor", "--json").stdout)["daemons"][0]["checks"]
        return [check["remedy"] for check in checks if "HTTPS_PROXY" in check["message"]]

    def reads_log():
        return kubelab("kubectl", "logs", "--tail=1", Probe("w1").name).code == 0

    variables = [{"name": "HTTPS_PROXY", "value": "http://127.0.0.1:9"}, {"name": "NO_PROXY", "value": "localhost,10.0.0.0/8"}]
    write_manifest(re.sub(r"(?m)^(?=    image: )", f"    env: {json.dumps(variables)}\n", manifest))
    assert not reads_log()
    (remedy,) = remedies()
    command = remedy[remedy.index("cp -p "):]
    restart_apiserver(lambda: shell("c1", command))
    edited = host_path("c1", manual.MANIFEST).read_text()
    shell("c1", f"{command} || true")
    assert host_path("c1", manual.MANIFEST).read_text() == edited
    wait_for("logs work again", reads_log)
    assert remedies() == []
