"""A stand-in for the cluster of a guest controller."""

from tunnelkit import distribution

from .machine import ROUTER


def serve_kubernetes(controller, address, nodes, directory, children):
    """The guest gets a kubectl and /etc/admin.yaml. The apiserver runs on the host."""
    distribution.start_apiserver(directory, [address], nodes)
    children.start("apiserver", ["socat", f"TCP-LISTEN:6443,bind={ROUTER},fork", "TCP:127.0.0.1:6443"])
    controller.write("/usr/local/bin/kubectl", distribution.kubectl_script(directory, {"cluster.server": f"https://{ROUTER}:6443"}))
    controller.run("chmod +x /usr/local/bin/kubectl; touch /etc/admin.yaml")
