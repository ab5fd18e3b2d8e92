"""The new gotunnelctl is installed, and the daemons of the release still run."""

import pytest

from node_network.pair import Pair
from support.doctor import doctor
from support.processes import new_world

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def test_what_needs_the_node_networks_status_asks_for_the_upgrade(versions):
    with new_world(versions.old, ports=()) as world:
        pair = Pair(world, "private")
        pair.init()
        pair.join()
        for machine in pair.c1, pair.w1:
            machine.programs = versions.new
            assert machine.ctl("status")["ready"]
            advice = f"{machine.name} still runs {machine.status()['version']}: run gotunnelctl upgrade there first"
            assert [line for line in doctor(machine, "nodes") if " interfaces: " not in line] == [f"skipped : {advice}; "]
            # The pair's kubelets speak no TLS.
            assert not [line for line in doctor(machine, None) if line.startswith("fault") and ":10250" not in line]
            repeated = machine.attempt(*(pair.init_arguments if machine is pair.c1 else ["join"]))
            assert repeated.returncode != 0 and advice in repeated.stderr, repeated.stderr
            assert machine.ctl("status")["ready"]
