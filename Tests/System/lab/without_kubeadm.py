"""Sets the node network up as in a cluster that kubeadm did not make: gotunnelctl sees none of its files and programs."""

import contextlib
import json
import re
import shlex

from labkit import manual
from labkit.lab import HOME, WORKERS, get, host_path, kubectl, run

KUBECONFIG = f"{HOME}/cluster.yaml"
SUBSTITUTES = f"{HOME}/substitutes"
"""Has the directories that gotunnelctl sees instead of kubeadm's."""

HIDE = f"""
for directory in /etc/kubernetes /var/lib/kubelet /etc/default; do
    mkdir -p $directory {SUBSTITUTES}$directory
    mount --bind {SUBSTITUTES}$directory $directory
done
mount --bind /dev/null /usr/lib/systemd/system/kubelet.service
mkdir -p {HOME}/bin
ln -sf "$(command -v kubectl)" {HOME}/bin/
PATH={HOME}/bin:/usr/sbin:/usr/bin
"""


def enter(host, command):
    """Returns all that the operator sees."""
    result = manual.enter(host, shlex.join(["unshare", "--mount", "sh", "-ec", HIDE + command]))
    result.output()
    return result.text


@contextlib.contextmanager
def _without_kubeadm_config():
    """The workers' `kubeadm join` needs it again."""
    saved = get("-n", "kube-system", "configmap", "kubeadm-config")
    del saved["metadata"]["resourceVersion"]
    kubectl("-n", "kube-system", "delete", "configmap", "kubeadm-config")
    yield
    kubectl("create", "-f", "-", stdin=json.dumps(saved))


def set_up():
    run("c1", "cp", "/etc/kubernetes/admin.conf", KUBECONFIG)
    with _without_kubeadm_config():
        enter("c1", f"gotunnelctl init --kubeconfig {KUBECONFIG} --advertise 203.0.113.11")
    for worker in WORKERS:
        shown = enter(worker, manual.join_command(worker))
        for part in ("k3s", "RKE2", "--flannel-iface"):
            assert part in shown, shown
        (address,) = set(re.findall(r"--node-ip[ =]([0-9.]*[0-9])", shown))
        host_path(worker, "/etc/default/kubelet").write_text(f"KUBELET_EXTRA_ARGS=--node-ip={address}\n")
        manual.join_cluster(worker)
