"""The Kubernetes lab on cgroup v2."""

import json
import shlex

import pytest
from tunnelkit.commands import wait_for

from support import logs

from .machine import FILES, TIMEOUT

pytestmark = [pytest.mark.root, pytest.mark.pair("stable")]

SETTINGS = f"KUBELAB_CACHE={FILES}/lab-cache KUBELAB_CONTROLLERS=1 KUBELAB_SYSTEMD=yes KUBELAB_TIMEOUT_FACTOR=10"
KUBELAB = f"{SETTINGS} {FILES}/lab/kubelab"
MEMORY_LIMIT = 64 << 20

KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs",
    "staticPodPath": "/etc/pod.json", "podCIDR": "10.244.1.0/24", "enableServer": False,
    "authentication": {"webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
}
POD = {
    "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "limited"},
    "spec": {"containers": [{
        "name": "limited", "image": "localhost/tools:lab", "resources": {"limits": {"memory": str(MEMORY_LIMIT)}},
        "command": ["socat", "TCP-LISTEN:80,fork", "EXEC:cat /sys/fs/cgroup/memory.max"],
    }]},
}


def test_hosts_boot_and_a_kubelet_runs_a_pod_with_a_limit(guests):
    def on_worker(script):
        return guest.run(f"{KUBELAB} exec w1 sh -ec {shlex.quote(script)}")

    guest = guests["w1"]
    assert guest.run("stat --file-system --format %T /sys/fs/cgroup") == "cgroup2fs\n"
    try:
        with logs.on_failure(lambda: guest.run("cd /var/tmp/kubelab; tail -n 20 */init.log w1/var/log/*.log || :")):
            guest.run(f"{KUBELAB} boot")
            on_worker(f"echo '{json.dumps(KUBELET)}' > /etc/kubelet.json; echo '{json.dumps(POD)}' > /etc/pod.json")
            on_worker("systemd-run --property=StandardOutput=append:/var/log/kubelet.log kubelet --config /etc/kubelet.json")
            ask = "sleep 5; socat -u TCP:$(cat /var/lib/cni/networks/pods/last_reserved_ip.0):80,connect-timeout=5 -"
            assert int(wait_for("the pod answers", lambda: on_worker(ask), TIMEOUT)) == MEMORY_LIMIT
    finally:
        guest.run(f"{KUBELAB} down")
    assert "kubelab" not in guest.run("ls /sys/fs/cgroup").split()
