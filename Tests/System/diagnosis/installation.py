"""The machines of `site.py` as an operator has them: installed, with names in DNS, and with a public mapped port."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

from labkit.lab import CACHE
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run, serve
from tunnelkit.topology import INTERNET

from clusters.office import INTERNAL, NAS, PUBLIC, lay_out
from hosts import flannel
from support.processes import new_world
from support.sandbox import systemd_sandbox

from . import probes
from .machine import SAVED_RULES, Machine
from .probes import API_PORT, API_SERVICE, MAPPED_PORT
from .site import NFS, OVERLAY_PORT, PODS, WEB

CONTROLLERS, WORKERS = tuple(INTERNAL), ("w1", "w2")
ROUTERS = {"w1": "router", "w2": "router2"}
OUTSIDE = {"w1": "198.51.100.11", "w2": "198.51.100.12"}
RESOLVER, COREDNS = "192.0.2.53", CACHE / "coredns/bin/coredns"
PATIENCE = 25
"""Seconds in which the cluster has to recover. A client retries each server at least every 15 s."""
FLANNEL_RULES = """
iptables -C FORWARD -s 10.244.0.0/16 -j ACCEPT && exit
iptables -A FORWARD -s 10.244.0.0/16 -j ACCEPT; iptables -A FORWARD -d 10.244.0.0/16 -j ACCEPT
iptables -t nat -A POSTROUTING -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE
"""
CLOSE_OVERLAY = ("nft 'table ip public { chain in { type filter hook input priority 0; "
                 f"iifname eth0 udp dport {OVERLAY_PORT} drop; }}; }}'")


@contextmanager
def installation(programs):
    with new_world(programs, ports=()) as world, ExitStack() as sandboxes:
        machines = {}
        for name in PODS:
            sandbox = sandboxes.enter_context(systemd_sandbox(*Machine.sandbox_options(world)))
            machines[name] = Machine(world, sandbox, name, "server" if name in CONTROLLERS else "client")
        yield Installation(world, machines)


class Installation:
    def __init__(self, world, machines):
        self.world, self.machines = world, machines
        lay_out(world, *CONTROLLERS)
        # The office comes with a pod on w1, in another range.
        run("w1", "ip link delete cni0", "ip link delete pod")
        world.site(ROUTERS["w2"], OUTSIDE["w2"], w2="192.168.2.11")
        world.host("visitor", "192.0.2.9", INTERNET)
        serve("nas", NFS)
        self._start_resolver()
        self._set_up()
        self._addresses = INTERNAL | {name: self._route(name, via="local")["destination"] for name in WORKERS}
        self.overlay = {
            name: flannel.Member(name, pods, "lan" if name in CONTROLLERS else "gotunnel0", self.node(name), self.node(name))
            for name, pods in PODS.items()}
        self._start_nodes()
        for machine in machines.values():
            machine.remember_settings()

    def __getitem__(self, name):
        return self.machines[name]

    def _start_resolver(self):
        self.world.host("resolver", RESOLVER)
        names = "".join(f"{address} {name}.example.org\n" for name, address in PUBLIC.items())
        (corefile := self.world.directory / "Corefile").write_text(f". {{\nhosts /dev/null {{\n{names}}}\n}}\n")
        self.world.children.start("resolver", [*self.world.launcher("resolver"), COREDNS, "-conf", corefile])
        for machine in self.machines.values():
            machine.append("/etc/resolv.conf", f"nameserver {RESOLVER}")
        wait_for("names resolve", lambda: self["c1"].shell("getent hosts c1.example.org"))

    def _set_up(self):
        here, first = self.world.directory, self["c1"].sandbox
        for name in CONTROLLERS:
            self[name].shell(f"""cp {here}/kubectl /usr/local/bin; mkdir /etc/gotunnel/server.d
                echo 'server: {{exposures: {{bind: 0.0.0.0}}}}' > /etc/gotunnel/server.d/public.yaml""")
            self[name].append(SAVED_RULES, CLOSE_OVERLAY)
            self[name].shell(CLOSE_OVERLAY)
            command = ["init", "--kubeconfig", here / "admin.yaml"]
            if name != "c1":
                command = ["join", first.ctl("invite", "--controller")["invitation"]]
            self[name].sandbox.ctl(*command, "--advertise", f"{name}.example.org", "--peer-address", INTERNAL[name], "--yes")
        (here / "settings.yaml").write_text(f"kubernetes: {{lan_hosts: [{{address: {NAS}, ports: [{NFS}]}}]}}")
        self["c1"].shell(f"gotunnelctl settings apply {here}/settings.yaml --yes")
        for name in WORKERS:
            self[name].shell("""mkdir /etc/gotunnel/client.d
                echo 'client: {health_check_interval: 2s}' > /etc/gotunnel/client.d/quick.yaml""")
            self[name].sandbox.ctl("join", first.ctl("invite", name)["invitation"])
        self["w1"].add_service("shop", "socat TCP-LISTEN:8080,fork,reuseaddr PIPE")
        self["w1"].shell(f"gotunnelctl expose 8080 --port {MAPPED_PORT}")

    def _start_nodes(self):
        endpoints = []
        for name, pods in PODS.items():
            pod, machine = f"pod-{name}", self[name]
            self.world.pod(pod, f"{pods}.2", name)
            run(pod, f"ip address add {pods}.3/24 dev eth0", "ip link set eth0 mtu 1450")
            serve(pod, WEB)
            # By such a process, `doctor` knows a pod.
            host, port = (INTERNAL[name], API_PORT) if name in CONTROLLERS else API_SERVICE
            self.world.children.start(pod, [
                "nsenter", f"--target={machine.sandbox.init}", "--mount", "--pid", "--root", "--wd", f"--net=/run/netns/{pod}",
                "env", f"KUBERNETES_SERVICE_HOST={host}", f"KUBERNETES_SERVICE_PORT={port}", "sleep", "infinity"], may_end=True)
            machine.add_kubelet()
            if name in WORKERS:
                self.world.put_node(name, self.node(name))
            endpoints += [{"addresses": [f"{pods}.{n}"], "nodeName": name, "conditions": {"ready": True}} for n in (2, 3)]
        self.world.put(kubeapi.SLICES, kubeapi.endpoint_slice("web", ["10.244.0.0"], WEB) | {"endpoints": endpoints})

    def _route(self, name, destination="", via=""):
        return wait_for(f"{name} has the route", lambda: next((
            row for row in self[name].admin.get_json("/v1/routes") or []
            if row["kind"] == "node_network" and row["destination"].startswith(destination)
            and row.get("via") and row["via"].startswith(via)), None))

    def node(self, name):
        """Its InternalIP."""
        return self._addresses[name]

    def gateway(self, worker):
        return self._route(worker, NAS)["via"].split()[-1]

    def aliases(self, name):
        """The words by which a finding can name the machine."""
        return [name, self.node(name), (PUBLIC | OUTSIDE)[name]]

    def run_flannel(self):
        """Makes the overlay's device where it is missing, as flannel does once the device beneath it is there."""
        for name, member in self.overlay.items():
            devices = self[name].devices()
            if self[name].is_on and member.device in devices and flannel.DEVICE not in devices:
                flannel.start(member, [other for other in self.overlay.values() if other.name != name])
                self[name].shell(FLANNEL_RULES)

    def restart_flannel(self, *names):
        for name in names:
            self[name].attempt(f"ip link delete {flannel.DEVICE}")
        self.run_flannel()

    def failures(self, patience=PATIENCE):
        """The probes between the machines that are on which have not succeeded in that time."""
        deadline = time.monotonic() + patience
        left = probes.of(self)
        with ThreadPoolExecutor(32) as pool:
            while True:
                self.run_flannel()
                errors = dict(zip(left, pool.map(probes.error_of, left.values()), strict=True))
                left = {what: left[what] for what, error in errors.items() if error}
                if not left or time.monotonic() > deadline:
                    return [f"{what} ({errors[what]})" for what in left]
                time.sleep(0.2)

    @contextmanager
    def without(self, name):
        self[name].switch_off()
        try:
            yield
        finally:
            self[name].boot()

    def reboot(self, name):
        self[name].switch_off()
        self[name].boot()

    def restore(self):
        """Takes back what faults and remedies have left on the machines."""
        for name, machine in self.machines.items():
            if machine.restore_settings() or machine.is_spoilt or not machine.admin.is_ready():
                self.reboot(name)
