"""join on a real kernel whose modules are gone. The worker is a guest, and the controller a namespace on the host."""

import pytest

from .machine import ADDRESSES

pytestmark = pytest.mark.root
MODULES = "/lib/modules/$(uname -r)"


def test_join_names_what_an_upgrade_has_removed_and_does_without_tproxy(world, power_on):
    worker = power_on("w1", "bookworm")
    world.host("c1", ADDRESSES["c1"])
    world.init("c1")
    join = f"gotunnelctl join {world['c1'].invite('w1')} --yes 2>&1"
    worker.wait_for_boot()
    worker.install_client()

    state = "find /etc/gotunnel /etc/systemd /etc/modules-load.d; ip rule; ip -4 route show table all"
    before = worker.run(state)
    said = worker.run(f"mv {MODULES} /lib/modules/newer; {join} || echo exit $?; mv /lib/modules/newer {MODULES}")
    for text in "nothing was changed", "CONFIG_NF", "reboot, because the modules of the running kernel 6.1.", "exit 69":
        assert text in said
    assert worker.run(state) == before

    said = worker.run(f"find {MODULES} -name 'nft_tproxy.ko*' -delete; {join}")
    assert "lacks" not in said
    assert "done       try the apiserver" in said
