"""The node network beside a server and a client of a release that has none."""

import pytest

from node_network.site import empty_site
from node_network.transfer import Transfer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def test_old_machines_stay_linked_and_carry_no_packets(versions):
    # 0.1.0 has no `kubernetes` section.
    kubernetes = None if versions.is_first_release else "pod_network: false"
    with empty_site(versions.new) as site:
        for host in ("c3", "w2"):
            site.start(host, kubernetes, programs=versions.old)
        for host in ("c1", "c2", "w1"):
            site.start(host)
        for worker in ("w1", "w2"):
            site.wait(f"{worker} has all its links", lambda worker=worker: len(site.linked(worker)) == 3)
        site.wait_for_path("w1", "c1")
        with Transfer("w1", site.address("c1")) as transfer:
            for host in ("c2", "c1"):
                site.restart(host)
                transfer.progress()
        assert "c3" in site.linked("w1")
        for host in ("c3", "w2"):
            assert site.admin(host).counter("gotunnel_protocol_violations_total") == 0
