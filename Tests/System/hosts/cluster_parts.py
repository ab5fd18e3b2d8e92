"""What a seed makes of the parts that clusters have, and of what happens to them. Pure."""

import random
from dataclasses import dataclass, replace
from enum import Enum, auto

from .parts import DefaultRoute, Overlap, Parts, draw_parts


class ClusterPart(Enum):
    def __repr__(self):
        return self.name


class Office(ClusterPart):
    """The private LAN of c1, the ordinary Node n1 and the listed hosts. Each Node there also has a public address."""

    BEHIND_NAT = auto()
    """The router has those addresses, as in a cloud."""
    SECOND_INTERFACE = auto()


class Subnets(ClusterPart):
    """How the office's machines reach each other."""

    ONE = auto()
    BY_ZONE = auto()
    """Each controller has a subnet of its own. Behind NAT, that is the layout of AWS."""
    SINGLE_ADDRESSES = auto()
    """Each Node has a /32. Behind NAT, that is the layout of GCP; on a second interface, that of Hetzner's cloud."""


class Place(ClusterPart):
    """Where a further controller stands."""

    OFFICE = auto()
    HOSTER = auto()
    """Its InternalIP is public."""
    HOME = auto()
    """It is behind a NAT that forwards no port, so nobody can dial it."""


class Pool(ClusterPart):
    """The CNIs' defaults."""

    CILIUM = "10.0.0.0/8"
    CALICO = "192.168.0.0/16"
    FLANNEL = "10.244.0.0/16"


class LinkPort(ClusterPart):
    DEFAULT = 17000
    HTTPS = 443
    """A front forwards it to the servers."""


class Proxy(ClusterPart):
    NONE = auto()
    AT_THE_SITE = auto()
    """w1 knows it by name, and reaches it by the default route. Its address is in the office's /16."""
    ON_THE_WORKER = auto()


class Listed(ClusterPart):
    """The length of the prefix with which lan_hosts lists the database."""

    HOST = 32
    SUBNET = 24
    """The range has the office's Nodes too."""
    WIDE = 16
    """The range also has the proxy and a controller at home; in the pool, the pods; and in Calico's, the workers' LANs."""


class Event(ClusterPart):
    """Each value is a method of `Events`."""

    STOPPED_SERVER = "stop_each_server"
    ADDED_ENTRY = "list_a_host_under_running_senders"
    REMOVED_ENTRY = "unlist_a_host_under_open_connections"
    LIVE_UPGRADE = "upgrade_each_daemon"
    LOST_DEFAULT_ROUTE = "flap_the_default_route"
    LOST_CARRIER = "flap_the_uplink"
    LOST_ROUTES = "kill_daemons_and_remove_their_routes"
    LOST_RULES = "kill_daemons_and_remove_their_rules"
    RESET_LINK = "reset_the_links"
    BOOT = "reboot_each_machine"
    FLUSH = "flush_the_rulesets"


LATER_EVENTS = Event.BOOT, Event.FLUSH
"""A seed draws their places last, so that it keeps its other parts."""


@dataclass(frozen=True)
class Layout:
    worker: Parts
    """Of w1. The other worker is plain."""
    office: Office
    further_controllers: tuple
    """The places of c2 and c3."""
    announcing: tuple
    """For these Nodes, flannel announces the public address, and not the InternalIP."""
    pool: Pool
    is_office_in_pool: bool
    masquerades_pods: bool
    """The CNI does so on every interface, and not only on the uplinks."""
    link_port: LinkPort
    names_servers: bool
    proxy: Proxy
    admits_exempt_ports: bool
    """allow_ports has the ports of the links, the proxy and DNS, and the Nodes have services of their own there."""
    listed: Listed
    has_direct_links: bool
    events: tuple
    subnets: Subnets
    prompt_daemons: tuple = ()
    """These machines boot with their daemon."""


FURTHER_CONTROLLERS = [
    (), (), (Place.OFFICE,), (Place.HOSTER,), (Place.HOME,), (Place.OFFICE, Place.HOSTER), (Place.OFFICE, Place.HOME),
    (Place.HOSTER, Place.HOSTER)]
ANNOUNCERS = "c1", "n1", "w1", "w2"


def generate(seed):
    rng = random.Random(seed)

    def draw(kind):
        return rng.choice(list(kind))

    def chance(share):
        return rng.random() < share

    # The generated hosts have these parts. Here, w1 needs a default route to the office, and node_cidr stays free.
    left_out = {DefaultRoute.NONE, Overlap.LAN_IN_NODE_CIDR, Overlap.ROUTE_INTO_NODE_CIDR, Overlap.LAN_IS_UNUSED_POD_CIDR}
    first_events = [event for event in Event if event not in LATER_EVENTS]
    layout = Layout(
        worker=draw_parts(rng, (4,), left_out) if chance(0.6) else Parts((4,), rp_filter=1),
        office=draw(Office), further_controllers=draw(FURTHER_CONTROLLERS),
        announcing=tuple(name for name in ANNOUNCERS if chance(0.3)),
        pool=draw(Pool), is_office_in_pool=chance(0.5), masquerades_pods=chance(0.7),
        link_port=draw(LinkPort), names_servers=chance(0.4), proxy=draw(Proxy), listed=draw(Listed),
        has_direct_links=chance(0.5), admits_exempt_ports=chance(0.7),
        events=tuple(rng.sample(first_events, len(first_events))), subnets=rng.choice([Subnets.ONE, *Subnets]))
    events = list(layout.events)
    for event in LATER_EVENTS:
        events.insert(rng.randrange(len(events) + 1), event)
    return replace(layout, events=tuple(events), prompt_daemons=tuple(name for name in ("w1", "n1", "c1") if chance(0.3)))
