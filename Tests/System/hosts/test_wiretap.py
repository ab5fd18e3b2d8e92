"""The wiretap sees what the other tests rely on it to see. No daemon runs here."""

import pytest
from tunnelkit.senders import Calls, Echoes, Flow, Senders
from tunnelkit.topology import INTERNET
from tunnelkit.wiretap import Wiretap

from . import flannel
from .watch import WATCHED_PORT, Watch

pytestmark = pytest.mark.root
ONE = flannel.Member("one", "10.244.1", "eth0", "192.0.2.7", "192.0.2.7")
OTHER = flannel.Member("other", "10.244.2", "eth0", "203.0.113.7", "203.0.113.7")
OTHERS_IPV6 = "2001:db8:113::7"


@pytest.fixture
def watch(world):
    world.namespace(INTERNET)
    with Wiretap(INTERNET) as tap:
        world.host(ONE.name, ONE.local, ipv6="2001:db8:2::7")
        world.host(OTHER.name, OTHER.local, ipv6=OTHERS_IPV6)
        flannel.start(ONE, [OTHER])
        flannel.start(OTHER, [ONE])
        yield Watch(tap)


@pytest.mark.parametrize("address", [OTHER.local, OTHERS_IPV6, OTHER.address], ids=["ipv4", "ipv6", "vxlan"])
def test_each_kind_of_sender_is_seen(watch, address):
    flows = [Flow(ONE.name, OTHER.name, address, WATCHED_PORT)]
    with Echoes(flows), Senders(flows) as senders:
        watch.wait_until_seen(senders.all)
        watch.assert_all_arrive(senders, "without a tunnel")


def test_a_connection_that_nobody_answers_is_a_leak(watch):
    with Senders([Flow(ONE.name, "nobody", "10.0.0.50", WATCHED_PORT)], [Calls]) as senders:
        with pytest.raises(AssertionError, match=f"unencrypted:\n  Calls from one to nobody .* {ONE.local} > 10.0.0.50"):
            watch.assert_all_arrive(senders, "without a tunnel")
