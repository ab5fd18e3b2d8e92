"""Builds a machine from its parts, with a pod, a container and a NAS behind it. Its lines lead to the internet's router."""

from enum import IntEnum

from tunnelkit import commands
from tunnelkit.hosts import SSH_PORT, TRANSFER_PORT, ask, run, serve
from tunnelkit.topology import INTERNET

from .parts import VPN, DefaultRoute, Firewall, Line, Overlap, SecondUplink
from .stranger import Neighbour

BOTH = (4, 6)
PUBLIC = {4: "100.64.0.0/10", 6: "2001:db8::/32"}
WEBSITE = {4: "100.100.0.1", 6: "2001:db8:100::1"}
OFFICE = "172.30.0.1"
IN_NODE_CIDR = "198.19.201.1"
ALLOWED_PORT = 80


class Forwarded(IntEnum):
    """The ports that the machine forwards, all to ALLOWED_PORT."""

    HOST_PORT = 8080
    CONTAINER = 9000
    NAS = 9001
    ITSELF = 9002
    CONTAINER_AMONG_NODE_PORTS = 32400
    ALLOWED_CONTAINER = 5000


def endpoint(address, port):
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def keyword(version):
    """What nftables calls the family."""
    return "ip" if version == 4 else "ip6"


class Network:
    """A /24 and a /64, with a router at 1 and one other machine at 2."""

    def __init__(self, ipv4, ipv6):
        self.range = {4: f"{ipv4}.0/24", 6: f"{ipv6}::/64"}
        self.router = {4: f"{ipv4}.1", 6: f"{ipv6}::1"}
        self.machine = {4: f"{ipv4}.2", 6: f"{ipv6}::2"}


class Host:
    def __init__(self, world, name, number, parts, pods=""):
        self.world = world
        self.name = name
        self.parts = parts
        self.device = "ppp0" if parts.line is Line.PPP else "eth0"
        self.uplink, self.second, self.vpn = (Network(f"100.6{4 + k}.{number}", f"2001:db8:{k + 1}:{number}") for k in range(3))
        self.pods = Network(pods or f"10.244.{number}", f"fd00:244:{number}")
        self.containers = Network("172.17.0", "fd00:17")
        self.lan = Network("198.19.200" if parts.overlap is Overlap.LAN_IN_NODE_CIDR else "192.168.1", "fd00:168")
        self.behind = {f"{name}-pod": self.pods, f"{name}-container": self.containers, f"{name}-nas": self.lan}
        world.namespace(name)
        run(name, f"sysctl -w net.ipv4.conf.all.rp_filter={parts.rp_filter}")
        for port in SSH_PORT, ALLOWED_PORT, TRANSFER_PORT:
            serve(name, port)
        self._add_machines_behind()
        self._add_nat()
        self._add_firewall()
        self._add_rules()
        self.plug_in()

    @property
    def pod_cidrs(self):
        return (self.lan if self.parts.overlap is Overlap.LAN_IS_UNUSED_POD_CIDR else self.pods).range

    def nft(self, script):
        commands.run(*self.world.launcher(self.name), "nft", "-f", "-", input=script + "\n")

    def connect(self, network, router, machine, families=BOTH):
        """Lays a cable between two pairs of a namespace and a device."""
        peer = f"name {machine[1]} netns {self.world.namespace(machine[0])}"
        self.world.ip(router[0], f"link add {router[1]} type veth peer {peer}")
        for (place, device), addresses in (router, network.router), (machine, network.machine):
            added = [f"address add {addresses[version]}/{24 if version == 4 else 64} dev {device}" for version in families]
            self.world.ip(place, *added, f"link set {device} up")

    # What stays while the uplink is down

    def _add_machines_behind(self):
        devices = self.parts.cni.value, self.parts.container_bridge, "lan0"
        for (name, network), device in zip(self.behind.items(), devices, strict=True):
            self.connect(network, (self.name, device), (name, "eth0"))
            self.world.ip(name, *(f"route add default via {router}" for router in network.router.values()))
            serve(name, ALLOWED_PORT)

    def _add_nat(self):
        targets = {
            Forwarded.HOST_PORT: self.pods, Forwarded.CONTAINER: self.containers, Forwarded.NAS: self.lan,
            Forwarded.CONTAINER_AMONG_NODE_PORTS: self.containers, Forwarded.ALLOWED_CONTAINER: self.containers}
        for version in BOTH:
            addresses = {port: network.machine[version] for port, network in targets.items()}
            addresses[Forwarded.ITSELF] = self.lan.router[version]
            rules = "".join(f"fib daddr type local tcp dport {port} dnat to {endpoint(address, ALLOWED_PORT)}; "
                            for port, address in addresses.items())
            inside = ", ".join(network.range[version] for network in self.behind.values())
            self.nft(f"""table {keyword(version)} own {{
                chain in {{ type nat hook prerouting priority -100; {rules} }}
                chain out {{ type nat hook postrouting priority 100
                    {keyword(version)} saddr {{ {inside} }} oifname {{ eth0, ppp0, eth1, vpn0 }} masquerade; }}; }}""")

    def _add_firewall(self):
        chains = {
            Firewall.NONE: "",
            # It has the rules that the manual asks for.
            Firewall.STATEFUL: """chain in { type filter hook input priority 0; policy drop
                ct state established,related accept; iifname lo accept; meta l4proto { icmp, ipv6-icmp } accept
                meta mark 0x1000 accept; iifname gotunnel0 accept; tcp dport { 22, 17000, 17100 } accept
                iifname cluster0 accept; tcp flags syn reject with tcp reset; }""",
            Firewall.IPV6_RPFILTER: """chain in { type filter hook prerouting priority 10
                icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
                meta nfproto ipv6 fib saddr . mark . iif oif missing drop; }""",
            Firewall.RESTORES_MARKS: "chain out { type route hook output priority -150; meta mark set ct mark; }",
        }
        self.nft(f"table inet firewall {{ {chains[self.parts.firewall]}\n}}")

    def _add_rules(self):
        for version in self.parts.families:
            rules = {
                DefaultRoute.LATER_TABLE: ["priority 999 lookup main", "priority 32765 lookup 250"],
                DefaultRoute.BEHIND_THE_KERNELS_RULES: ["priority 1000000 lookup 250"],
                DefaultRoute.IPV6_BY_SOURCE: [f"priority 40000 from {PUBLIC[version]} lookup 250"],
                SecondUplink.BY_SOURCE: [f"priority 500 from {self.second.machine[version]} lookup 2"],
                SecondUplink.DEAD_BY_MARK: ["priority 500 fwmark 2/0xff lookup 2"],
                VPN.SPLIT: ["priority 5270 lookup 52"],
                VPN.WG_QUICK: ["not fwmark 51820 lookup 51820", "lookup main suppress_prefixlength 0"],
            }
            for part in self.parts.default_route, self.parts.second_uplink, self.parts.vpn:
                run(self.name, *(f"ip -{version} rule add {rule}" for rule in rules.get(part, [])))
        for version in BOTH:
            if self.parts.second_uplink is SecondUplink.DEAD_BY_MARK:
                run(self.name, f"ip -{version} route add prohibit default table 2")
            if self.parts.default_route is DefaultRoute.ABOVE_UNREACHABLE:
                run(self.name, f"ip -{version} route add unreachable default metric 100000")

    # The uplink

    @property
    def _lines(self):
        lines = {self.device: self.uplink}
        if self.parts.second_uplink is SecondUplink.BY_SOURCE:
            lines["eth1"] = self.second
        if self.parts.vpn is not VPN.NONE:
            # To routing, a VPN is one more line.
            lines["vpn0"] = self.vpn
        return lines

    def providers(self, version):
        """The internet's router, on each line that has this version of IP."""
        networks = self._lines.values() if version in self.parts.families else ()
        return [Neighbour(INTERNET, network.machine[version]) for network in networks]

    def neighbour(self, kind, version):
        """The pod, the container or the NAS."""
        return Neighbour(f"{self.name}-{kind}", self.behind[f"{self.name}-{kind}"].router[version])

    def wait_until_its_pods_are_known(self):
        """An unknown CNI shows only by the Node's podCIDR. Until then its pods are neighbours, and their flows keep that way."""
        pods = {"name": self.parts.cni.value, "role": "pods"}.items()
        commands.wait_for(f"{self.name} knows its pods", lambda: any(
            pods <= interface.items() for interface in self.world[self.name].status()["process"].get("interfaces", [])))

    def unplug(self):
        self.world.ip(self.name, *(f"link delete {device}" for device in self._lines))

    def set_lines(self, state):
        """Lines that go down keep their IPv4 addresses, and lose their routes."""
        self.world.ip(self.name, *(f"link set {device} {state}" for device in self._lines))

    def remove_routes(self):
        """Removes what `add_routes` has added."""
        for version in self.parts.families:
            run(self.name, *(f"ip -{version} route flush table all protocol boot dev {device}" for device in self._lines))

    def plug_in(self, routed=BOTH):
        for device, network in self._lines.items():
            self.connect(network, (INTERNET, f"{self.name}-{device}"), (self.name, device), self.parts.families)
        if self.parts.line is Line.PPP:
            # PPP has no ARP, so even a packet that the provider cannot route crosses the line, and a wiretap sees it.
            for place, device in (INTERNET, f"{self.name}-ppp0"), (self.name, "ppp0"):
                self.world.ip(place, f"link set {device} address 02:00:00:00:00:01 arp off")
        self.add_routes(routed)
        for router in (network.router[version] for network in self._lines.values() for version in self.parts.families):
            commands.wait_for(f"{router} answers", lambda at=router: INTERNET in ask(self.name, at, SSH_PORT, timeout=0.3))

    def add_routes(self, families):
        for version in set(families) & set(self.parts.families):
            routes = self._default_routes(version) + self._other_routes(version)
            run(self.name, *(f"ip -{version} route add {route}" for route in routes))

    def _default_routes(self, version):
        kind = self.parts.default_route
        is_ppp = self.parts.line is Line.PPP and version == 4
        way = f"dev {self.device}" if is_ppp else f"via {self.uplink.router[version]}"
        if kind is DefaultRoute.NONE:
            return [f"{PUBLIC[version]} {way}"]
        is_by_source = kind is DefaultRoute.IPV6_BY_SOURCE and version == 6
        if is_by_source or kind in (DefaultRoute.LATER_TABLE, DefaultRoute.BEHIND_THE_KERNELS_RULES):
            return [f"default {way} table 250"]
        if is_ppp and run(self.name, "ip -4 route show default type unicast"):
            return []
        return [f"default {way} metric {20100 if kind is DefaultRoute.HIGH_METRIC else 100}"]

    def _other_routes(self, version):
        vpn = f"via {self.vpn.router[version]}"
        halves = ("0.0.0.0/1", "128.0.0.0/1") if version == 4 else ("::/1", "8000::/1")
        routes = {
            SecondUplink.BY_SOURCE: [f"default via {self.second.router[version]} table 2"],
            VPN.WG_QUICK: [f"default {vpn} table 51820"],
            VPN.OPENVPN: [f"{half} {vpn}" for half in halves],
        }
        if version == 4:
            routes[VPN.SPLIT] = [f"{OFFICE} {vpn} table 52"]
            way = f"{vpn} table 52" if self.parts.vpn is VPN.SPLIT else f"via {self.uplink.router[4]}"
            routes[Overlap.ROUTE_INTO_NODE_CIDR] = [f"198.19.201.0/24 {way}"]
        parts = self.parts.second_uplink, self.parts.vpn, self.parts.overlap
        return [route for part in parts for route in routes.get(part, [])]
