"""A real kube-apiserver with its etcd, from the cache that cluster/lab/setup fills, and realistic Nodes for it."""

import hashlib
import http.client
import json
import os
import ssl
from ipaddress import IPv4Address
from pathlib import Path

from tunnelkit import kubeapi
from tunnelkit.kubeapi import Object
from tunnelkit.network import LOOPBACK, free_ports, make_certificate
from tunnelkit.processes import ChildFailed, Children, wait_until

CACHE = Path(os.environ.get("KUBELAB_CACHE", "/var/tmp/kubelab-cache"))
APISERVER, ETCD = CACHE / "kubeadm/bin/kube-apiserver", CACHE / "etcd/bin/etcd"
TOKEN = "benchmark"
TIMEOUT = 600


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def pod_address(node_index: int, host: int) -> IPv4Address:
    return IPv4Address("10.128.0.0") + node_index * 256 + host


def node(index: int) -> Object:
    """With what a kubelet reports. Most of a Node's size is its list of images, which a kubelet cuts at 50."""
    name = f"node-{index}"
    item = kubeapi.node(name, str(IPv4Address("10.0.1.0") + index))
    item["metadata"]["labels"] = {
        "kubernetes.io/hostname": name, "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux",
        "beta.kubernetes.io/arch": "amd64", "beta.kubernetes.io/os": "linux", "node.kubernetes.io/instance-type": "large",
        "topology.kubernetes.io/region": "region-1", "topology.kubernetes.io/zone": f"zone-{index % 3}",
    }
    item["metadata"]["annotations"] = {
        "node.alpha.kubernetes.io/ttl": "0", "volumes.kubernetes.io/controller-managed-attach-detach": "true",
    }
    item["spec"] = {"podCIDR": f"{pod_address(index, 0)}/24", "podCIDRs": [f"{pod_address(index, 0)}/24"]}
    resources = {"cpu": "8", "memory": "32Gi", "pods": "110", "ephemeral-storage": "100Gi", "hugepages-2Mi": "0"}
    times = dict.fromkeys(("lastHeartbeatTime", "lastTransitionTime"), "2025-01-01T00:00:00Z")
    repositories = [f"registry.example/team/application-{number}" for number in range(25)]
    item["status"] |= {
        "capacity": resources, "allocatable": resources,
        "conditions": [
            {"type": kind, "status": str(kind == "Ready"), "reason": f"Kubelet{kind}", "message": f"kubelet: {kind}", **times}
            for kind in ("MemoryPressure", "DiskPressure", "PIDPressure", "Ready")
        ],
        "nodeInfo": {
            "machineID": digest(name)[:32], "systemUUID": digest(name)[:36], "bootID": digest(name)[-36:],
            "kernelVersion": "6.1.0-28-amd64", "osImage": "Debian GNU/Linux 12 (bookworm)", "kubeletVersion": "v1.34.3",
            "containerRuntimeVersion": "containerd://1.7.24", "operatingSystem": "linux", "architecture": "amd64",
        },
        "images": [
            {"names": [f"{image}@sha256:{digest(image)}", f"{image}:v1.2.3"], "sizeBytes": 50_000_000} for image in repositories
        ],
    }
    return item


class API:
    """One connection to the apiserver."""

    def __init__(self, directory: Path, port: int) -> None:
        context = ssl.create_default_context(cafile=directory / "api.crt")
        self._connection = http.client.HTTPSConnection(LOOPBACK, port, timeout=TIMEOUT, context=context)

    def request(self, path: str, item: Object | None = None) -> bytes:
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        self._connection.request("POST" if item else "GET", path, json.dumps(item).encode() if item else None, headers)
        response = self._connection.getresponse()
        body = response.read()
        if response.status >= 300:
            raise ChildFailed(f"{path}: {response.status} {body[:500]!r}")
        return body


def start_kubernetes(directory: Path, children: Children, port: int) -> None:
    def is_ready() -> bool:
        try:
            return all(map(API(directory, port).request, ("/readyz", "/api/v1/namespaces/default/services/kubernetes")))
        except (OSError, ChildFailed):
            return False

    certificate, key = make_certificate(directory, "api")
    (directory / "tokens.csv").write_text(f"{TOKEN},benchmark,benchmark,system:masters\n")
    (directory / "kubeconfig").write_text(kubeapi.kubeconfig(port, certificate, {"token": TOKEN}))
    etcd, peer = (f"http://{LOOPBACK}:{free}" for free in [free for free in free_ports(3) if free != port][:2])
    children.start("etcd", [
        ETCD, f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}",
        "--unsafe-no-fsync",
    ], cwd=directory)
    children.start("kube-apiserver", [
        APISERVER, f"--etcd-servers={etcd}", f"--bind-address={LOOPBACK}", f"--secure-port={port}",
        f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", f"--token-auth-file={directory}/tokens.csv",
        f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}",
        "--service-account-issuer=benchmark", "--authorization-mode=RBAC",
        "--service-cluster-ip-range=10.96.0.0/12", "--advertise-address=10.0.0.1",
    ])
    wait_until("kube-apiserver is ready", is_ready, children, TIMEOUT, pause=0.5)
