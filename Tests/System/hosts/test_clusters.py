"""Generated clusters go through faults and changes under traffic, with a wiretap on every uplink."""

from contextlib import nullcontext
from itertools import cycle

import pytest
from tunnelkit.senders import Calls, Datagrams, Echoes, Flow, Senders
from tunnelkit.topology import INTERNET
from tunnelkit.wiretap import Wiretap

from .cluster import HOST_PORT, Cluster
from .cluster_parts import ANNOUNCERS, ClusterPart, generate
from .conftest import FAST_CLUSTER_SEEDS
from .events import Events
from .watch import Watch

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "tinyproxy", "conntrack")]


def test_everything_arrives_and_nothing_leaves_unencrypted(world, cluster_seed):
    layout = generate(cluster_seed)
    print(layout)
    cluster = Cluster(world, layout)
    cluster.set_up()
    flows = cluster.flows()
    with Wiretap(INTERNET) as tap:
        watch = Watch(tap)
        watch.assert_sees([*cluster.nodes, "w1-pod"])
        with Echoes([*flows, Flow("w1", "c1-pod", cluster.c1_pod, HOST_PORT)]), Senders(flows) as senders:
            watch.settle(senders, "after the set-up")
            assert cluster.doors_that_open() == []
            events = Events(cluster, senders, watch)
            with Senders(cluster.flows_to_a_host_port(), [Datagrams, Calls]) as guests:
                for event, has_the_port in zip(layout.events, cycle([True, False])):
                    with events.host_port(guests) if has_the_port else nullcontext():
                        getattr(events, event.value)()


def test_the_fast_seeds_have_every_part():
    layouts = [generate(seed) for seed in FAST_CLUSTER_SEEDS]
    values = [value for layout in layouts for value in vars(layout).values()]
    drawn = {part for value in values for part in (value if isinstance(value, tuple) else [value])}
    assert {*ANNOUNCERS, *(part for kind in ClusterPart.__subclasses__() for part in kind)} - drawn == set()
    for switch in (name for name, value in vars(layouts[0]).items() if isinstance(value, bool)):
        assert {getattr(layout, switch) for layout in layouts} == {True, False}, switch
