"""A controller that its workers still reach, but the other controllers do not."""

import pytest

from .office import PUBLIC

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
EARLIER, LATER = ["w1", "w2", "w3"], ["w4", "w5", "w6", "w7"]


@pytest.mark.long
def test_workers_reach_those_that_it_does_not_know(world):
    """A hash of the addresses chooses the server, so about a third of the pairs begin with c1."""
    for name, address in PUBLIC.items():
        world.host(name, address)
    for number, name in enumerate(EARLIER + LATER):
        world.host(name, f"198.51.100.1{number}")
    world.init(*PUBLIC)
    world.set_settings("kubernetes: {direct_links: false}")
    for name in EARLIER:
        world.join(name)
        world.wait_for_links(name, 3)
    with world.cut("c1", f"{{ {PUBLIC['c2']}, {PUBLIC['c3']} }}"):
        world.wait("the others have a leader", lambda: world["c2"].status().get("leader") in ("c2", "c3"))
        for name in LATER:
            world.machine(name, "client").set_up("join", world["c2"].invite(name))
            for other in EARLIER:
                world.wait_until_connected(other, name)
