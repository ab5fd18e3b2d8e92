"""Guests on a network that leads nowhere."""

import os
import shlex
import time
from pathlib import Path

from tunnelkit.commands import attempt, run, wait_for
from tunnelkit.topology import INTERNET, Topology, lan_of

IMAGE = Path(os.environ.get("GOTUNNEL_GUEST_CACHE", "/var/tmp/gotunnel-guest"))
KERNELS = {"bookworm": "6.1.", "trixie": "6.12.", "trixie-backports": ""}
"""Debian's suites, and how the release of their kernel begins. The rest of a guest is always Debian 13."""
ROUTER = "203.0.113.1"
ADDRESSES = {"c1": "203.0.113.11", "w1": "203.0.113.21", "nas": "203.0.113.31"}
FILES = "/mnt"
"""Where each guest has its own copy of the tests' files."""
TIMEOUT = 900
"""Seconds. Emulation is about twenty times as slow as the machine."""


def _mac(name):
    return f"52:54:00:00:00:{ADDRESSES[name][-2:]}"


def make_disk(files, image):
    """The image of a file system with a copy of the directory `files`."""
    run("mke2fs", "-q", "-t", "ext4", "-d", files, image, "2G", timeout=300)
    return image


def start_network(children, topology=None):
    topology = topology or Topology()
    topology.adopt(INTERNET, os.getpid())
    topology.lan(INTERNET, ROUTER)
    children.start("dhcp", [
        "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--no-ping", "--leasefile-ro",
        "--dhcp-authoritative", f"--dhcp-range={ROUTER},static",
        *(f"--dhcp-host={_mac(name)},{address}" for name, address in ADDRESSES.items())])
    return topology


class Guest:
    def __init__(self, name, kernel, files, children, topology, seed=None):
        """Powers it on. `files` is the image of a file system. cloud-init runs only with `seed`, a directory for NoCloud."""
        self.topology = topology
        self.name = name
        self.kernel = kernel
        self.address = ADDRESSES[name]
        self._children = children
        self._boot_id = None
        for device in name, f"{name}-control":
            run("ip", "tuntap", "add", device, "mode", "tap")
            run("ip", "link", "set", device, "up")
        run("ip", "link", "set", name, "master", lan_of(ROUTER))
        run("ip", "address", "add", "fe80::1/64", "dev", f"{name}-control", "nodad")
        # norandmaps: qemu caches translated code by its address, and would translate every library again for each process.
        options = "console=ttyS0 quiet mitigations=off norandmaps cryptomgr.notests net.ifnames=0 systemd.ssh_auto=no"
        options += "" if seed else " cloud-init=disabled"
        seed_disk = ["-drive", f"driver=vvfat,dir={seed},label=cidata,if=virtio,readonly=on,snapshot=off"] if seed else []
        tap = "tap,script=no,downscript=no"
        children.start(name, [
            "qemu-system-x86_64", "-accel", "tcg", "-m", "2048", "-nodefaults", "-display", "none", "-serial", "stdio",
            "-kernel", IMAGE / f"{kernel}.kernel", "-initrd", IMAGE / f"{kernel}.initrd",
            "-append", f"{options} systemd.hostname={name}",
            "-snapshot", "-drive", f"file={IMAGE}/disk,format=raw,if=virtio", "-drive", f"file={files},format=raw,if=virtio",
            "-netdev", f"{tap},id=lan,ifname={name}", "-device", f"virtio-net-pci,netdev=lan,romfile=,mac={_mac(name)}",
            "-netdev", f"{tap},id=control,ifname={name}-control", "-device", "virtio-net-pci,netdev=control,romfile=",
            "-device", "virtio-rng-pci", *seed_disk])

    def _ssh(self, *words):
        options = [
            "BatchMode=yes", "ConnectTimeout=30", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null",
            "ServerAliveInterval=30", "KexAlgorithms=curve25519-sha256", "ControlMaster=auto", "ControlPersist=120",
            f"ControlPath=/run/ssh-{self.name}"]
        login = f"user@fe80::2%{self.name}-control"
        return ["ssh", "-F", "none", "-q", "-i", IMAGE / "key", *(f"-o{option}" for option in options), login, *words]

    def run(self, script):
        """By sudo. The output of a script that has to succeed."""
        return run(*self._ssh("sudo", "bash", "-ec", shlex.quote(script)), timeout=TIMEOUT)

    def wait_until(self, what, condition, timeout=180):
        """Polls a shell command in the guest, because a login for each attempt would take most of its CPU time."""
        self.run(f"""until {condition}; do
            if ((SECONDS > {timeout})); then echo timed out waiting until {shlex.quote(what)}; exit 1; fi
            sleep 1
        done""")

    def start(self, name, *command):
        self.run(shlex.join(["systemd-run", f"--unit={name}", *command]))

    def write(self, path, text):
        self.run(f"printf %s {shlex.quote(text)} | install -D -m 644 /dev/stdin {path}")

    def wait_for_boot(self, has_dhcp=True):
        def new_boot_id():
            self._children.check_alive()
            if "Kernel panic" in self._children.log_tail(self.name):
                raise RuntimeError(f"the kernel of {self.name} has panicked")
            # Each attempt takes CPU time from the boot.
            time.sleep(2)
            self.hang_up()
            boot_id = self.run("cat /proc/sys/kernel/random/boot_id")
            return boot_id != self._boot_id and boot_id

        self._boot_id = wait_for(f"{self.name} has booted", new_boot_id, TIMEOUT)
        self.run(f"mount /dev/vdb {FILES}")
        if has_dhcp:
            self.run(f"nm-online --timeout {TIMEOUT}")

    def reboot(self):
        """Only begins it. The connection may end before the command does."""
        attempt(*self._ssh("sudo", "systemctl", "reboot"), timeout=TIMEOUT)
        self.hang_up()

    def install_client(self):
        self.run(f"cd {FILES}; dpkg --install gotunnel-common_*.deb gotunnel-client_*.deb")

    def hang_up(self):
        attempt(*self._ssh("-O", "exit"))
