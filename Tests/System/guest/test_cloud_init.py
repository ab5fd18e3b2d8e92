"""The user data of docs/tasks/automation.md at a first boot, with real cloud-init. The controller is a sandbox on the host."""

import json
import re
import shlex
from contextlib import ExitStack

import pytest
from labkit.manual import code_block
from tunnelkit.commands import wait_for
from tunnelkit.namespaces import private_namespaces

from support import logs
from support.processes import supervised
from support.sandbox import installed_machine

from .machine import ADDRESSES, TIMEOUT, Guest, make_disk, start_network

pytestmark = pytest.mark.root

NAME = "pool-1"
# Stands for an image that has the packages, so that the user data stays as the manual gives it. The guest has no resize2fs.
VENDOR_DATA = """#cloud-config
resize_rootfs: false
bootcmd:
  - mount /dev/vdb /media && dpkg --install /media/gotunnel-common_*.deb /media/gotunnel-client_*.deb && umount /media
"""


@pytest.fixture
def network(guest_image, debs, directory):
    with private_namespaces(), supervised(directory) as children:
        yield children, start_network(children)


@pytest.fixture
def controller(network, debs):
    with installed_machine(network[1], debs, "c1", ADDRESSES["c1"], "server") as controller:
        controller.ctl("init", "--advertise", ADDRESSES["c1"])
        yield controller


@pytest.fixture
def invitation(controller):
    return re.search(r"gtj1_[\w-]+", controller.run(*shlex.split(code_block("docs/tasks/automation.md", "pool invitation"))))[0]


@pytest.fixture
def boot(network, debs, directory, invitation):
    """Returns the guest and the JSON of `cloud-init status`, once cloud-init has ended."""
    def boot():
        seed = directory / "seed"
        seed.mkdir()
        (seed / "meta-data").write_text(f"instance-id: first\nlocal-hostname: {NAME}\n")
        (seed / "vendor-data").write_text(VENDOR_DATA)
        (seed / "user-data").write_text(code_block("docs/tasks/automation.md", "cloud-init").replace("gtj1_...", invitation))
        guest = Guest("w1", "trixie", make_disk(debs, directory / "files.img"), *network, seed=seed)
        stack.callback(guest.hang_up)
        guest.wait_for_boot()
        stack.enter_context(logs.on_failure(lambda: guest.run("tail -n 40 /var/log/cloud-init-output.log")))
        status = json.loads(guest.run("cloud-init status --wait --format json || :"))
        assert status["datasource"] == "nocloud"
        readable = "find /var/lib/cloud /run/cloud-init /var/log/cloud-init* -type f -perm -o=r"
        assert guest.run(f"{readable} -exec grep -lF -- {invitation} {{}} + || :") == ""
        return guest, status

    with ExitStack() as stack:
        yield boot


def test_the_machine_joins(controller, boot):
    _, status = boot()
    assert (status["status"], status["errors"]) == ("done", [])
    [worker] = controller.ctl("enrolment", "list")["workers"]
    assert (worker["name"], worker["ephemeral_seconds"]) == (NAME, 1800)
    banner = f"echo | gotunnelctl connect {NAME} ssh"
    wait_for("its sshd answers through the tunnel", lambda: "SSH-2.0" in controller.attempt("sh", "-c", banner).stdout, TIMEOUT)


def test_a_failed_join_is_an_error_of_cloud_init(controller, boot):
    controller.ctl("revoke", "pool-*")
    guest, status = boot()
    assert status["status"] == "error" and "runcmd" in str(status["errors"]), status
    assert re.search(r"(?m)^gotunnelctl.*invitation", guest.run("cat /var/log/cloud-init-output.log"))
    assert controller.ctl("workers") == []
