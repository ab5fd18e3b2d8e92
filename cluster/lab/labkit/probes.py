"""The pods that the tests and the demo talk to. cluster/lab/probe is their program."""

import json
from dataclasses import dataclass
from typing import Any

from .lab import HOME, SOURCES, Lab, expect, get, host_path, kubectl, kubelab, manifest, of_version, shell, wait_for

WHO_AM_I = """
account=/var/run/secrets/kubernetes.io/serviceaccount
curl -sS --max-time 60 --cacert $account/ca.crt -H "Authorization: Bearer $(cat $account/token)" \\
    -H 'Content-Type: application/json' -d '{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}' \\
    https://10.96.0.1/apis/authentication.k8s.io/v1/selfsubjectreviews
"""


@dataclass(frozen=True)
class Probe:
    """A pod, and a Service of the same name."""

    node: str
    host_network: bool = False

    @property
    def name(self) -> str:
        return f"probe-{self.node}-host" if self.host_network else f"probe-{self.node}"


def all_probes(lab: Lab) -> list[Probe]:
    """One on each node, and one on the network of w2, whose LAN address is also w1's."""
    return [*(Probe(node) for node in lab.all_nodes), Probe("w2", host_network=True)]


def certificate() -> str:
    return host_path("admin", f"{HOME}/probe.crt").read_text()


def _pod(probe: Probe) -> dict[str, Any]:
    environment = {"PROBE": probe.name, "HTTP_PORT": "8080", "HTTPS_PORT": "8443"}
    container = {
        "name": "probe",
        "image": "localhost/tools:lab",
        "command": ["sh", "/probe/probe"],
        "env": [{"name": name, "value": value} for name, value in environment.items()],
        "volumeMounts": [{"name": "probe", "mountPath": "/probe"}],
        # A startup probe stops once it has passed, so a slow machine cannot make the pod unready later.
        "startupProbe": {"tcpSocket": {"port": 8443}, "periodSeconds": 1, "failureThreshold": 300},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": probe.name, "labels": {"probe": probe.name}},
        "spec": {
            "nodeName": probe.node,
            "hostNetwork": probe.host_network,
            "containers": [container],
            "volumes": [{"name": "probe", "secret": {"secretName": "probe"}}],
        },
    }


def _service(probe: Probe) -> dict[str, Any]:
    ports = [{"name": "https", "port": 443, "targetPort": 8443}, {"name": "http", "port": 80, "targetPort": 8080}]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": probe.name},
        "spec": {"selector": {"probe": probe.name}, "ports": ports},
    }


def start(probes: list[Probe]) -> None:
    """Returns when each pod is a ready endpoint of its Service."""
    shell(
        "admin",
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=probe"
        " -addext 'subjectAltName=DNS:*.default.svc' -keyout probe.key -out probe.crt",
    )
    files = {
        "probe": (SOURCES / "cluster/lab/probe").read_text(),
        "tls.crt": certificate(),
        "tls.key": host_path("admin", f"{HOME}/probe.key").read_text(),
    }
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "probe"}, "stringData": files}
    wait_for("the default ServiceAccount exists", lambda: kubectl("get", "serviceaccount", "default"))
    kubectl("create", "--validate=false", "-f", "-", stdin=manifest([secret, *map(_service, probes), *map(_pod, probes)]))
    wait_for("all probes are ready", lambda: _ready_endpoints() >= {probe.name for probe in probes})


def _ready_endpoints() -> set[str]:
    return {
        item["metadata"]["labels"]["kubernetes.io/service-name"]
        for item in get("endpointslices")["items"]
        if any(endpoint["conditions"]["ready"] for endpoint in item["endpoints"] or [])
    }


def pod_address(probe: Probe, version: int = 4) -> str:
    return of_version((entry["ip"] for entry in get("pod", probe.name)["status"]["podIPs"]), version)


def cluster_address(probe: Probe) -> str:
    return str(get("service", probe.name)["spec"]["clusterIP"])


def user_of(pod: str) -> str:
    """Whom the apiserver takes a pod for that calls it with its service account."""
    answer = kubelab("kubectl", "exec", pod, "--", "sh", "-c", WHO_AM_I).text
    expect("userInfo" in answer, f"{pod} got {answer!r}")
    return str(json.loads(answer)["status"]["userInfo"]["username"])
