"""A worker mounts real NFS from a host behind the controller. Both are guests, and the controller is a namespace on the host."""

import pytest
from tunnelkit.hosts import run

from support import logs

from .machine import ADDRESSES

pytestmark = pytest.mark.root
NAS = "10.0.0.50"
GATEWAY = "10.0.0.11"


def test_a_worker_mounts_an_export_that_wants_a_privileged_port(world, power_on):
    worker = power_on("w1", "bookworm")
    nas = power_on("nas", "trixie")
    world.host("c1", ADDRESSES["c1"])
    run("c1", f"ip address add {GATEWAY}/24 dev eth0")
    world.init("c1")
    world.set_settings(f"kubernetes: {{lan_hosts: [{{address: {NAS}, ports: [2049]}}]}}")

    nas.wait_for_boot()
    nas.run(f"ip address add {NAS}/24 dev eth0; install -d -m 777 /srv/data; "
            f"echo '/srv/data {GATEWAY}(rw,no_subtree_check)' >/etc/exports; "
            "printf '[nfsd]\\ngrace-time=10\\n' >/etc/nfs.conf; systemctl start nfs-server")
    assert ",secure," in nas.run("exportfs -v")
    worker.wait_for_boot()
    with logs.on_failure(lambda: worker.run("ip rule; gotunnelctl routes")):
        worker.install_client()
        worker.run(f"gotunnelctl join {world['c1'].invite('w1')} --yes; mkdir /data")

        mount = f"mount -t nfs4 {NAS}:/srv/data /data"
        assert "refused" in worker.run(f"{mount} -o noresvport,retry=0 2>&1 || echo refused")
        written = worker.run(f"{mount}; head -c 4M /dev/urandom | tee /data/file | sha256sum; umount /data")
        assert nas.run("sha256sum </srv/data/file") == written
        assert worker.run(f"{mount}; sha256sum </data/file; umount /data") == written

        # With the node address as its source, a connection enters the device whatever its port.
        [address] = [row["destination"] for row in world["c1"].routes() if row.get("via") == "client w1"]
        assert "SSH" in nas.run(f"socat -t5 - TCP:{NAS}:22 </dev/null")
        assert "Connection refused" in worker.run(f"socat -t5 - TCP:{NAS}:22,bind={address} </dev/null 2>&1 || :")
