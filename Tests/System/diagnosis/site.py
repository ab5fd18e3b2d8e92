"""Three controllers with a NAS beside them, two workers behind NAT, and a pod on each, with flannel between them."""

import re
from contextlib import contextmanager

from tunnelkit import commands, distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT, connect, run, serve
from tunnelkit.namespaces import network_namespace

from clusters.office import INTERNAL, NAS, allow, lay_out, set_up
from hosts import flannel
from support.doctor import doctor

NFS, WEB, OVERLAY_PORT = 2049, 80, 8472
PODS = {"c1": "10.244.10", "c2": "10.244.20", "c3": "10.244.30", "w1": "10.244.11", "w2": "10.244.12"}
"""Each pod has the addresses .2 and .3."""
STOP = re.compile(r"(?:reached (\S+) by \S+|did not leave (\S+)), where (.*)")


class Site:
    def __init__(self, world):
        self.world = world
        lay_out(world, *INTERNAL)
        # The office comes with a pod on w1, in another range.
        run("w1", "ip link delete cni0")
        world.site("router2", "198.51.100.12", w2="192.168.2.11")
        set_up(world, *INTERNAL)
        world.join("w2")
        world.wait_until_connected("w1", "w2")
        serve("nas", NFS)
        allow(world, NAS, [NFS])
        self._start_nodes()
        wait_for("the workers reach the NAS", lambda: all(self.connects(name, NAS, NFS) for name in ("w1", "w2")))
        self.wait_until_well()

    def wait_until_well(self):
        def is_well():
            problems = self.problems()
            assert not problems, "\n".join(problems)
            return True

        wait_for("all is well", is_well)

    def _start_nodes(self):
        members = [
            flannel.Member(name, pods, "lan" if name in INTERNAL else "gotunnel0", self.world.node(name), self.world.node(name))
            for name, pods in PODS.items()]
        endpoints = []
        for member in members:
            name, pod = member.name, f"pod-{member.name}"
            self.world.pod(pod, f"{member.pods}.2", name)
            run(pod, f"ip address add {member.pods}.3/24 dev eth0")
            serve(pod, WEB)
            flannel.start(member, [other for other in members if other != member])
            with network_namespace(name):
                distribution.start_kubelet(self.world.directory)
            if name in INTERNAL:
                run(name, "nft table ip public { chain in { type filter hook input priority 0 ; "
                          f"iifname eth0 udp dport {OVERLAY_PORT} drop ; }} ; }}")
            else:
                self.world.put_node(name, member.local)
            endpoints += [{"addresses": [f"{member.pods}.{n}"], "nodeName": name, "conditions": {"ready": True}} for n in (2, 3)]
        self.world.put(kubeapi.SLICES, kubeapi.endpoint_slice("web", ["10.244.0.0"], WEB) | {"endpoints": endpoints})

    def node(self, name):
        return self.world.node(name)

    def gateway(self, worker):
        return next(row["via"] for row in self.world[worker].routes() if row["destination"].startswith(NAS)).split()[-1]

    @staticmethod
    def connects(place, address, port=KUBELET_PORT):
        try:
            connect(place, address, port, timeout=0.5).close()
        except OSError:
            return False
        return True

    def shell(self, name, script):
        return commands.run(*self.world.launcher(name), "sh", "-ec", script)

    @contextmanager
    def changed(self, name, change, undo):
        try:
            self.shell(name, change)
            yield
        finally:
            self.shell(name, undo)

    def doctor(self, *options, on="c1"):
        """A process in the machine's pod makes that a pod for `doctor`."""
        variables = f"KUBERNETES_SERVICE_HOST={INTERNAL['c1']} KUBERNETES_SERVICE_PORT=6443"
        pod = f"read < <({variables} nsenter --net=/run/netns/pod-{on} sh -c 'echo; exec sleep 100')"
        return doctor(self.world[on], None, *options, beside=pod)

    def problems(self, *options, on="c1"):
        return [line for line in self.doctor(*options, on=on) if line.startswith(("fault", "warning"))]


def stops(lines):
    """The machine and the cause of each stop that the lines name."""
    return [(found[1] or found[2], found[3]) for line in lines if (found := STOP.search(line))]
