"""A session's two connections, as the kernel and the metrics show them."""

import re

from tunnelkit.commands import wait_for
from tunnelkit.hosts import run, transfer_from

LINK_PORT = 17000


def bulk(source, address):
    """Keeps a link busy in both directions."""
    return transfer_from(source, address, count=1, size=60_000)


def lanes(world, name):
    return world[name].admin.counter("gotunnel_lanes", required=True)


def lane_packets(world, name):
    return world[name].admin.counter("gotunnel_lane_packets_total")


def connections(host, port=LINK_PORT):
    """The bytes that each connection to or from the port has received, by its other port."""
    listing = run(host, f"ss -HOtni state established ( sport = :{port} or dport = :{port} )")
    found = {}
    for line in listing.splitlines():
        (other,) = {int(end.rpartition(":")[2]) for end in line.split()[2:4]} - {port}
        received = re.search(r"bytes_received:(\d+)", line)
        found[other] = int(received[1]) if received else 0
    return found


def wait_for_lane(world, one, other, port=LINK_PORT, without=None, spares=0):
    """Until both ends send on a lane. Returns the main link's and the lane's key in `connections` of `one`."""
    def find():
        found = connections(one, port)
        assert len(found) == 2 + spares, found
        assert without not in found
        assert lanes(world, one) >= 1
        assert lanes(world, other) == 1
        return sorted(found, key=found.get, reverse=True)[:2]

    wait_for(f"{one} and {other} have a lane", find)
    before = {name: lane_packets(world, name) for name in (one, other)}
    wait_for("both ends send on the lane", lambda: all(lane_packets(world, name) > count + 5 for name, count in before.items()))
    return wait_for("the lane is still open", find)
