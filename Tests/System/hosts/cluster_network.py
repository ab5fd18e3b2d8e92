"""The machines and lines of a layout, before gotunnel is set up. Every uplink ends at the internet's router."""

from tunnelkit.hosts import SSH_PORT, run, serve
from tunnelkit.topology import INTERNET, Topology, lan_of

from .cluster_parts import LinkPort, Office, Place, Proxy, Subnets
from .host import WEBSITE, Host
from .parts import Parts

OFFICE = "office"
"""The namespace of the office's switch, which is also its router."""
SERVER_PORT = 17000


class ClusterNetwork:
    def __init__(self, world, layout):
        self.world = world
        self.layout = layout
        self.places = {f"c{number}": place for number, place in enumerate((Place.OFFICE, *layout.further_controllers), start=1)}
        self.pool_prefix = ".".join(layout.pool.value.split(".")[:2])
        self.prefix = self.pool_prefix if layout.is_office_in_pool else "172.20"
        self.public = {}
        """The address at which the internet reaches each Node. A controller at home has only its private one."""
        self.database, self.log_server = f"{self.prefix}.7.50", f"{self.prefix}.7.60"
        self.proxy = {Proxy.AT_THE_SITE: f"{self.prefix}.13.8", Proxy.ON_THE_WORKER: "127.0.0.1"}.get(layout.proxy)
        self._add_internet()
        self._add_office()
        self._add_other_controllers()
        self._add_workers()
        if layout.link_port is LinkPort.HTTPS:
            self._add_front()

    def controllers_at(self, place):
        return [name for name, its_place in self.places.items() if its_place is place]

    def _pass_everything(self, router):
        """A router that checked sources would hide a leak from the wiretap behind it."""
        self.world.namespace(router)
        run(router, "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0")

    def _add_internet(self):
        self._pass_everything(INTERNET)
        self.world.ip(INTERNET, f"address add {WEBSITE[4]} dev lo")
        serve(INTERNET, SSH_PORT)

    def _add_office(self):
        self._pass_everything(OFFICE)
        self.world.host("database", self.database, OFFICE)
        self.world.host("log-server", self.log_server, OFFICE)
        numbers = {name: 10 + int(name[1]) for name in self.controllers_at(Place.OFFICE)} | {"n1": 21}
        if self.layout.office is Office.BEHIND_NAT:
            Topology.host(self.world, OFFICE, "203.0.113.5")
        for name, number in numbers.items():
            self.public[name] = f"203.0.113.{number}"
            add = self._add_behind_nat if self.layout.office is Office.BEHIND_NAT else self._add_with_second_interface
            has_own_zone = self.layout.subnets is Subnets.BY_ZONE and name != "n1"
            add(name, f"{self.prefix}.{number - 9 if has_own_zone else 7}.{number}")
            self._add_routes_in_the_office(name)

    def _add_routes_in_the_office(self, name):
        private, is_behind_nat = self.world.addresses[name], self.layout.office is Office.BEHIND_NAT
        device, gateway = "eth0" if is_behind_nat else "lan", f"{private.rpartition('.')[0]}.1"
        if self.layout.subnets is Subnets.SINGLE_ADDRESSES:
            run(OFFICE, *(f"sysctl -w net/ipv4/conf/{scope}/send_redirects=0" for scope in ("all", lan_of(private))))
            self.world.ip(name, f"address flush dev {device}", f"address add {private}/32 dev {device}",
                          f"route add {gateway} dev {device}", *([f"route add default via {gateway}"] if is_behind_nat else []))
        # A second interface gets this route by DHCP. With several sites, the manual asks for it.
        has_one_site = set(self.places.values()) == {Place.OFFICE}
        if self.layout.subnets is not Subnets.ONE and not (is_behind_nat and has_one_site):
            self.world.ip(name, f"route add {self.prefix}.0.0/21 via {gateway}")

    def _add_behind_nat(self, name, private):
        self.world.host(name, private, OFFICE)
        public = self.public[name]
        run(OFFICE, f"ip address add {public}/24 dev eth0", f"""nft table ip nat {{
            chain in {{ type nat hook prerouting priority -100 ; ip daddr {public} dnat to {private} ; }} ;
            chain out {{ type nat hook postrouting priority 100 ;
                ip saddr {private} oif eth0 snat to {public} ; ip saddr {private} ct status dnat snat to {public} ; }} ; }}""")

    def _add_with_second_interface(self, name, private):
        world = self.world
        world.host(name, self.public[name])
        if not private.startswith(f"{self.prefix}.7."):
            world.lan(OFFICE, f"{private.rpartition('.')[0]}.1")
        peer = f"name lan netns {world.namespace(name)}"
        world.ip(OFFICE, f"link add name {name} up master {lan_of(private)} type veth peer {peer}")
        world.ip(name, f"address add {private}/24 dev lan", "link set lan up")
        world.addresses[name] = private

    def _add_other_controllers(self):
        for name in self.controllers_at(Place.HOSTER):
            self.public[name] = f"198.51.10{name[1]}.11"
            self.world.host(name, self.public[name])
        for name in self.controllers_at(Place.HOME):
            self.public[name] = f"{self.prefix}.9.10"
            self.world.site("home", "192.0.2.11", **{name: self.public[name]})
            self._pass_everything("home")

    def _add_workers(self):
        self.w1 = Host(self.world, "w1", 1, self.layout.worker, f"{self.pool_prefix}.101")
        self.w2 = Host(self.world, "w2", 2, Parts((4,)), f"{self.pool_prefix}.102")
        for host in self.w1, self.w2:
            self.public[host.name] = host.uplink.machine[4]
            if self.layout.masquerades_pods:
                host.nft(f"""table ip cni {{ chain out {{ type nat hook postrouting priority 100
                    ip saddr {host.pods.range[4]} ip daddr != {self.pool_prefix}.96.0/19 masquerade; }}; }}""")
        if self.layout.proxy is Proxy.AT_THE_SITE:
            self.world.host("proxy", self.proxy)

    def _add_front(self):
        for name, place in self.places.items():
            is_behind_nat = place is Place.OFFICE and self.layout.office is Office.BEHIND_NAT
            router, server = (OFFICE, self.world.addresses[name]) if is_behind_nat else (INTERNET, self.public[name])
            run(router, f"""nft table ip front {{ chain in {{ type nat hook prerouting priority -110 ;
                ip daddr {self.public[name]} tcp dport 443 dnat to {server}:{SERVER_PORT} ; }} ; }}""")
