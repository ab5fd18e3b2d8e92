"""A cluster whose processes each run the programs of a folder of their own, and can be upgraded to those of another."""

from tunnelkit.admin import output_of
from tunnelkit.cluster import Cluster, ClusterPlan
from tunnelkit.commands import TIMEOUT
from tunnelkit.network import free_ports, free_range
from tunnelkit.plan import ClientPlan, Exposure, Forward
from tunnelkit.processes import wait_until
from tunnelkit.traffic import Echo


class MixedCluster(Cluster):
    """Three servers with the service `echo`. Every process is started through a symbolic link, which an upgrade replaces."""

    def __init__(self, directory, programs, children):
        self.children = children
        self.service = Echo("service")
        self.spare_ports = free_ports(20)
        first, last = free_range(12)
        self.fixed_ports = [last, last - 1]
        """Of the range of mapped ports; the leader picks from the other end."""
        self.programs = {}
        """The folder of each server and client by its name, if it is not the plan's."""
        ports = [self.spare_ports.pop() for _ in range(3)]
        super().__init__(ClusterPlan(directory, programs, ports, f"{first}-{last}"), children)
        self.plan.services.append(Forward("echo", self.service.port, 0))

    def wait(self, what, condition):
        wait_until(what, condition, self.children, TIMEOUT)

    def admin(self, name):
        """The admin socket of a server or client."""
        return self.client_admin(name)

    def get(self, name, resource):
        """A JSON resource of a server or client, which has to answer."""
        document = self.admin(name).get_json(resource)
        assert document is not None, f"{name} does not answer GET {resource}"
        return document

    def ctl(self, name, *arguments, programs=None):
        """The output of a gotunnelctl, by default of the process's own version."""
        folder = self.programs.get(name, self.plan.programs) if programs is None else programs
        return output_of([folder / "gotunnelctl", *arguments, "--socket", self.admin(name).path])

    def client_plan(self, name, holder, target_port, mapped_port=0):
        """A client with a forward to `echo`, the exposure `web` and one link, so that the other servers have to relay."""
        forward = Forward("echo", self.service.port, self.spare_ports.pop())
        return ClientPlan(name, [holder.port], 1, [forward], [Exposure("web", target_port, mapped_port)])

    def upgrade(self, name, programs):
        """Replaces a running process by the program in another folder; fails unless it took over every connection."""
        link = next((self.plan.directory / f"{name}.bin").iterdir())
        link.unlink()
        link.symlink_to(programs / link.name)
        self.ctl(name, "upgrade")
        self.programs[name] = programs
        handoff = self.get(name, "/v1/status")["process"].get("handoff")
        assert handoff, f"{name} reports no handoff"
        assert handoff["carried"], f"{name} took over no connection: {handoff}"
        assert not handoff["lost"], f"{name} lost connections: {handoff}"

    def _start(self, process, program, configuration):
        link = self.plan.directory / f"{configuration}.bin" / program
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(self.programs.get(configuration, self.plan.programs) / program)
        self.children.start(process, [link, "--config", self.plan.directory / f"{configuration}.yaml"], cwd=self.plan.directory)
