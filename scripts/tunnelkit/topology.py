"""Hosts, routers and lines, made of network namespaces. Their names need `use_private_mounts` or `private_namespaces`."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from ipaddress import ip_interface
from pathlib import Path

from .commands import attempt, run, wait_for
from .processes import Children

INTERNET = "internet"
"""The router of every host and site that names no other."""
SYSCTLS: list[str] = [
    "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=1", "net.bridge.bridge-nf-call-iptables=0",
    "net.ipv6.conf.default.accept_dad=0", "net.ipv6.conf.all.forwarding=1"]


def lan_of(address: str) -> str:
    """The name of the router's bridge for a host with this address."""
    return "n" + address.rpartition(".")[0]


class Topology:
    """A namespace is made when it is first named. The command `within` makes it, in the file system that `root` leads to."""

    def __init__(self, within: Sequence[str] = (), root: Path = Path("/")) -> None:
        self.addresses: dict[str, str] = {}
        self.ipv6_addresses: dict[str, str] = {}
        self._within, self._root = within, root
        self._namespaces: dict[str, Path] = {}
        self._bridges: dict[tuple[str, str], str] = {}
        """The name of each bridge, by its router and by the name that `lan_of` gives it."""

    def namespace(self, name: str) -> Path:
        if name not in self._namespaces:
            run(*self._within, "ip", "netns", "add", name)
            self._namespaces[name] = self._root / "run/netns" / name
            self.ip(name, "link set lo up")
            run(*self.launcher(name), "sysctl", "-ew", *SYSCTLS)
        return self._namespaces[name]

    def adopt(self, name: str, pid: int) -> None:
        """Gives a name to the namespace of a process, such as the caller or a sandbox. Its settings stay."""
        self._namespaces[name] = Path(f"/proc/{pid}/ns/net")

    def remove(self) -> None:
        """Removes the namespaces that it has made, for a caller whose mounts outlast it."""
        names = [name for name, path in self._namespaces.items() if path.parent.name == "netns"]
        run(*self._within, "ip", "-batch", "-", input="".join(f"netns delete {name}\n" for name in names), timeout=600)

    def launcher(self, name: str) -> list[str]:
        """Runs a command there. `ip netns exec` would copy the mount table, which is slow with a thousand namespaces."""
        return ["nsenter", f"--net={self.namespace(name)}"]

    def ip(self, name: str, *lines: str) -> None:
        run(*self.launcher(name), "ip", "-batch", "-", input="".join(f"{line}\n" for line in lines))

    def lan(self, router: str, gateway: str, bridge: str = "") -> None:
        """A bridge for the /24 around the router's address `gateway`."""
        bridge = self._bridges[router, lan_of(gateway)] = bridge or lan_of(gateway)
        self.ip(router, f"link add {bridge} up address 02:00:00:00:00:01 type bridge", f"address add {gateway}/24 dev {bridge}")

    def host(self, name: str, address: str, router: str = INTERNET, gateway: int = 1, ipv6: str = "") -> None:
        """Plugs eth0 into the router's LAN for the address, where the router has the number `gateway`.

        The router's port has the host's name. `ipv6` is in a /64, in which the router has ::1.
        """
        via = f"{address.rpartition('.')[0]}.{gateway}"
        if (router, lan_of(address)) not in self._bridges:
            self.lan(router, via)
        bridge = self._bridges[router, lan_of(address)]
        if name in self.addresses:
            # A machine that boots again. The kernel may not have removed its old namespace yet.
            attempt(*self.launcher(router), "ip", "link", "delete", "dev", name)
        self.addresses[name] = address
        mac = ":".join(f"{byte:02x}" for byte in b"\x02\x00" + ip_interface(address).packed)
        self.ip(router, f"link add name {name} up master {bridge} type veth peer name eth0 address {mac} "
                         f"netns {self.namespace(name)}")
        self.ip(name, f"address add {address}/24 dev eth0", "link set eth0 up", f"route add default via {via}")
        if ipv6:
            self.add_ipv6(name, ipv6, router)

    def add_ipv6(self, name: str, address: str, router: str = INTERNET) -> None:
        """For a host that is plugged in already. If the router is a site's, its uplink gets a route to the /64, without NAT."""
        network = ip_interface(f"{address}/64").network
        self.ipv6_addresses[name] = address
        bridge = lan_of(self.addresses[name])
        self.ip(router, f"address replace {network[1]}/64 dev {self._bridges.get((router, bridge), bridge)} nodad")
        self.ip(name, f"address add {address}/64 dev eth0 nodad", f"route add default via {network[1]}")
        if router in self.ipv6_addresses:
            self.ip(INTERNET, f"route replace {network} via {self.ipv6_addresses[router]}")

    def site(self, router: str, outside: str, uplink: str = INTERNET, **hosts: str) -> None:
        """Hosts behind a NAT that chooses ports at random, which no simultaneous open crosses; see also `set_nat`.

        The router's chain `in` of the table `nat` takes rules for port forwarding.
        """
        Topology.host(self, router, outside, uplink)
        run(*self.launcher(router), "nft", """table ip nat {
            chain out { type nat hook postrouting priority 100; oif eth0 masquerade fully-random; }
            chain in { type nat hook prerouting priority -100; }; }""")
        for name, address in hosts.items():
            self.host(name, address, router)

    def set_nat(self, router: str, keeps_ports: bool, drops: bool) -> None:
        """Changes a site's router. If it does not drop a SYN that nobody has asked for, it answers with a reset."""
        wall = "iif eth0 ct state != established drop;" if drops else ""
        run(*self.launcher(router), "nft", f"""flush chain ip nat out
            add rule ip nat out oif eth0 masquerade {"" if keeps_ports else "fully-random"}
            table ip wall {{ chain in {{ type filter hook input priority 0; {wall} }}; }}""")

    def cable(self, device: str, **ends: str) -> None:
        """Joins two namespaces, each with its address in a /24. The device has the same name in both."""
        one, other = ends
        self.ip(one, f"link add {device} type veth peer name {device} netns {self.namespace(other)}")
        for name, address in ends.items():
            self.ip(name, f"address add {address}/24 dev {device}", f"link set {device} up")

    def line(self, children: Children, process: str, ends: dict[str, str], mbit: float, round_trip_ms: float, queue_bytes: int,
             loss_percent: float = 0, schedules: Sequence[Path] = ()) -> None:
        """The same with a limit, delay and loss, between devices named `cable`. Not every kernel has netem."""
        program = children.log_path(process).with_name("link")
        if not program.exists():
            run("cc", "-O2", "-o", program, Path(__file__).resolve().parents[2] / "bench/link.c")
        children.log_path(process).unlink(missing_ok=True)
        places = [f"{self.namespace(name)}:{address}" for name, address in ends.items()]
        children.start(process, [program, *places, mbit, round_trip_ms / 2, queue_bytes, loss_percent, 1, *schedules])
        wait_for("the line is up", lambda: "ready" in children.log_tail(process))

    @contextmanager
    def cut(self, host: str, other: str = "0.0.0.0/0", port: int | None = None) -> Iterator[None]:
        """Drops silently what the host exchanges with `other` by eth0: all, or only at this TCP port of its own."""
        inward, outward = (f"tcp dport {port}", f"tcp sport {port}") if port else ("", "")
        run(*self.launcher(host), "nft", f"""table ip cut {{
            chain in {{ type filter hook prerouting priority -400; iif eth0 ip saddr {other} {inward} drop; }}
            chain out {{ type filter hook postrouting priority 400; oif eth0 ip daddr {other} {outward} drop; }}; }}""")
        try:
            yield
        finally:
            run(*self.launcher(host), "nft", "delete table ip cut")

    @contextmanager
    def unplugged(self, host: str, router: str = INTERNET) -> Iterator[None]:
        """Unlike `cut`, it also stops ARP and leaves the host's rules alone. eth0 keeps its carrier."""
        self.ip(router, f"link set {host} nomaster")
        try:
            yield
        finally:
            self.ip(router, f"link set {host} master {lan_of(self.addresses[host])}")
