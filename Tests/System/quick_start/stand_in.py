#!/usr/bin/python3
"""Stands in for the programs of k3s and kubeadm in a sandbox. It acts as the program that its link is named after.

It writes the files that gotunnel reads, and reads those that gotunnel writes. A Node registers only if it reaches the apiserver
and has the token. The cluster's objects are files in a directory that all machines share.
"""

import base64
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

CLUSTER = Path(__file__).resolve().parent
SERVER_TOKEN = "server:secret"
TOKEN, HASH, KEY = "abcdef.0123456789abcdef", "1" * 64, "2" * 64
NAME = socket.gethostname()
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def shell(script):
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def option(words, name):
    return words[words.index(name) + 1]


def own_address():
    """That of the default route's interface, which a kubelet takes unless it is told another."""
    return json.loads(shell("ip -json route get 192.0.2.1"))[0]["prefsrc"]


def reach(endpoint):
    host, port = endpoint.removeprefix("https://").split(":")
    with socket.create_connection((host, int(port)), 10) as connection:
        ssl.create_default_context(cafile=CLUSTER / "api.crt").wrap_socket(connection, server_hostname="kubernetes").close()


def register(name, address, version, is_controller):
    metadata = {"name": name, "labels": {CONTROL_PLANE: ""} if is_controller else {}}
    if "k3s" in version:
        metadata["annotations"] = {"flannel.alpha.coreos.com/backend-type": "vxlan"}
    status = {
        "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}, "nodeInfo": {"kubeletVersion": version}}
    write(CLUSTER / f"nodes/{name}", json.dumps({"metadata": metadata, "status": status}))


def start(unit, command, environment_file="/dev/null"):
    write(f"/etc/systemd/system/{unit}.service", f"[Service]\nEnvironmentFile=-{environment_file}\nExecStart={command}\n")
    shell(f"systemctl daemon-reload; systemctl start {unit}; until ss -Hltn 'sport = 10250' | grep -q .; do sleep 0.1; done")


def kubelet(_):
    """Completes TLS handshakes, which is all that gotunnel asks of one."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(CLUSTER / "api.crt", CLUSTER / "api.key")
    with socket.create_server(("", 10250)) as listener:
        while True:
            with listener.accept()[0] as connection, suppress(OSError):
                connection.settimeout(2)
                context.wrap_socket(connection, server_side=True).close()


def curl(words):
    assert words == ["-sfL", "https://get.k3s.io"], words
    print(f'exec {CLUSTER}/install-k3s "$@"')


def install_k3s(words):
    server = os.environ.get("K3S_URL") or ("--server" in words and option(words, "--server"))
    if server:
        assert os.environ["K3S_TOKEN"] == (TOKEN if "K3S_URL" in os.environ else SERVER_TOKEN)
        reach(server)
    shell(f"ln -s {CLUSTER}/k3s {CLUSTER}/kubectl /usr/local/bin/")
    if "K3S_URL" in os.environ:
        shell(f"ln -s {CLUSTER}/k3s-agent-uninstall.sh /usr/local/bin/")
        settings = "".join(file.read_text() for file in Path("/etc/rancher/k3s/config.yaml.d").glob("*.yaml"))
        values = dict(re.findall(r'(?m)^([\w-]+): "?([^"\n]*)', settings))
        register(values.get("node-name", NAME), values.get("node-ip", own_address()), "v1.34.1+k3s1", False)
        write("/var/lib/rancher/k3s/agent/kubelet.kubeconfig", "")
        start("k3s-agent", "/usr/local/bin/k3s agent")
    else:
        assert words[0] == "server", words
        write("/etc/rancher/k3s/k3s.yaml", "")
        write("/var/lib/rancher/k3s/server/node-token", f"{SERVER_TOKEN}\n")
        register(NAME, own_address(), "v1.34.1+k3s1", True)
        start("k3s", "/usr/local/bin/k3s server")


def k3s(words):
    if words[:2] == ["token", "create"]:
        print(TOKEN)
    else:
        kubelet(words)


def uninstall_k3s_agent(_):
    shell("systemctl stop k3s-agent; rm /etc/systemd/system/k3s-agent.service /usr/local/bin/k3s; systemctl daemon-reload")
    for directory in "/etc/rancher/k3s", "/var/lib/rancher/k3s":
        shutil.rmtree(directory)


def become_node(is_controller):
    if is_controller:
        write("/etc/kubernetes/admin.conf", "")
        write("/etc/kubernetes/manifests/kube-apiserver.yaml", "spec:\n  containers:\n  - command:\n    - kube-apiserver\n")
    given = re.search(r"--node-ip=([\d.]+)", shell("cat /etc/default/kubelet 2> /dev/null || true"))
    register(NAME, given[1] if given else own_address(), "v1.34.1", is_controller)
    write("/etc/kubernetes/kubelet.conf", "")
    start("kubelet", f"{CLUSTER}/kubelet $KUBELET_EXTRA_ARGS", "/etc/default/kubelet")


def kubeadm(words):
    match words:
        case ["init", "phase", "upload-certs", "--upload-certs"]:
            print(f"[upload-certs] Using certificate key:\n{KEY}")
        case ["init", *_]:
            networking = {"podSubnet": option(words, "--pod-network-cidr"), "serviceSubnet": "10.96.0.0/12"}
            write(CLUSTER / "configuration", json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", "networking": networking}))
            write(CLUSTER / "endpoint", option(words, "--control-plane-endpoint") + ":6443")
            become_node(is_controller=True)
        case ["token", "create", "--print-join-command"]:
            endpoint = (CLUSTER / "endpoint").read_text()
            print(f"kubeadm join {endpoint} --token {TOKEN} --discovery-token-ca-cert-hash sha256:{HASH}")
        case ["join", endpoint, *_]:
            assert (option(words, "--token"), option(words, "--discovery-token-ca-cert-hash")) == (TOKEN, f"sha256:{HASH}")
            assert "--control-plane" not in words or option(words, "--certificate-key") == KEY
            reach(endpoint)
            become_node("--control-plane" in words)
        case ["reset", "--force"]:
            shell("systemctl stop kubelet; rm -r /etc/kubernetes")
        case _:
            sys.exit(f"the stand-in does not know kubeadm {words}")


def kubectl(words):
    """Like the real one, it answers a request for objects that do not exist with nothing."""
    def has(text):
        return any(text in word for word in words)

    nodes = [json.loads(file.read_text()) for file in sorted(CLUSTER.glob("nodes/*"))]
    flannel = CLUSTER / "flannel"
    if has("cluster.server"):
        print("https://127.0.0.1:6443", end="")
    elif has("authority-data"):
        print(base64.b64encode((CLUSTER / "api.crt").read_bytes()).decode(), end="")
    elif has("secret/"):
        print(json.dumps({"metadata": {}, "data": {"token": base64.b64encode(TOKEN.encode()).decode()}}))
    elif has("configmap/kubeadm-config"):
        data = {"ClusterConfiguration": (CLUSTER / "configuration").read_text()}
        print(json.dumps({"metadata": {"resourceVersion": "1"}, "data": data}))
    elif has("kube-flannel.yml"):
        write(flannel, "[]")
    elif "patch" in words:
        write(flannel, json.dumps([{"name": "FLANNELD_IFACE", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}]))
    elif "daemonsets" in words and flannel.exists():
        pod = {"containers": [{"name": "kube-flannel", "env": json.loads(flannel.read_text())}]}
        metadata = {"name": "kube-flannel-ds", "namespace": "kube-flannel"}
        print(json.dumps({"items": [{"metadata": metadata, "spec": {"template": {"spec": pod}}}]}))
    elif has("configmap/kube-flannel-cfg"):
        network = {"Network": "10.244.0.0/16", "Backend": {"Type": "vxlan"}}
        print(json.dumps({"metadata": {}, "data": {"net-conf.json": json.dumps(network)}}))
    elif has("custom-columns"):
        print("NAME INTERNAL-IP", *(f"{n['metadata']['name']} {n['status']['addresses'][0]['address']}" for n in nodes), sep="\n")
    elif "can-i" in words:
        print("yes")
    elif "nodes" in words:
        print(json.dumps({"items": [node for node in nodes if node["metadata"]["labels"] or not has("--selector")]}))
    elif words[:2] == ["delete", "node"]:
        (CLUSTER / "nodes" / words[2]).unlink()
    elif has("--filename="):
        print("serviceaccount/gotunnel created")


PROGRAMS = {
    "curl": curl, "install-k3s": install_k3s, "k3s": k3s, "k3s-agent-uninstall.sh": uninstall_k3s_agent,
    "kubeadm": kubeadm, "kubectl": kubectl, "kubelet": kubelet,
}

if __name__ == "__main__":
    PROGRAMS[Path(sys.argv[0]).name](sys.argv[1:])
