"""A Node with a real systemd, the packaged units and ufw, which can be switched off and booted."""

import json
import re
import socket

from labkit.lab import CACHE
from tunnelkit import commands
from tunnelkit.admin import AdminSocket
from tunnelkit.hosts import KUBELET_PORT
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import SYSCTLS

from support import ROOT

FIREWALLS = CACHE / "firewalls"
SAVED_RULES = "/etc/saved-rules"
"""A script that runs at each boot. It stands for netfilter-persistent, nftables.service and a VPN's start."""
SETTINGS = ("gotunnel", "ufw", "default/ufw", "sysctl.d", "systemd/system", "resolv.conf", "saved-rules")
"""What a fault or a remedy may change in /etc."""
KERNEL_DEFAULTS = ("net.ipv4.ip_forward=0", "net.ipv4.conf.all.rp_filter=2")
LASTING_DEVICES = ("lo", "eth0", "lan", "cni0")
UNIT = "[Service]\nExecStart={}\n[Install]\nWantedBy=multi-user.target\n"

# As the packages do, but without their copy of the program, which is large in a debug build.
INSTALL = """
hostname {name}; echo 127.0.0.1 localhost {name} > /etc/hosts
rm -rf /etc/gotunnel /etc/ufw /etc/resolv.conf /etc/sysctl.d; mkdir -p /etc/sysctl.d /dev/net /var/lib/gotunnel
mknod -m 666 /dev/net/tun c 10 200
mount -t tmpfs -o size=8m,mode=755 tmpfs /var/lib/gotunnel
touch /usr/bin/gotunnelctl; mount --bind {programs}/gotunnelctl /usr/bin/gotunnelctl; ln -sf gotunnelctl /usr/bin/{unit}
cd {units}
for file in {unit}*; do sed 's|@BINDIR@|/usr/bin|; s|@DOCDIR@|/usr/share/doc/gotunnel|' $file > /lib/systemd/system/$file; done
cp gotunnel.sysusers /usr/lib/sysusers.d/gotunnel.conf; systemd-sysusers gotunnel.conf
cp gotunnel.tmpfiles /usr/lib/tmpfiles.d/gotunnel.conf; systemd-tmpfiles --create gotunnel.conf
dpkg-deb --fsys-tarfile {firewalls}/ufw_*.deb | tar --extract --keep-directory-symlink --directory /
cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw/
touch {saved_rules}
echo net.ipv4.ip_forward=1 > /etc/sysctl.d/50-kubernetes.conf
systemctl enable ufw
"""
FORGET = """
nft flush ruleset
iptables-legacy-save | sed -E '/^-A|^:\\S+ -/d; s/ DROP / ACCEPT /' | iptables-legacy-restore
for family in -4 -6; do
    ip $family rule flush; ip $family rule add priority 32766 lookup main
    for type in blackhole unreachable prohibit throw; do ip $family route flush table all type $type; done
done
ip route flush table 17000 2> /dev/null || :
ip nexthop flush; conntrack -F
rm -rf /run/gotunnel*; systemd-tmpfiles --create gotunnel.conf
"""


class Machine:
    def __init__(self, world, sandbox, name, role):
        self.world, self.sandbox, self.name, self.role = world, sandbox, name, role
        self.unit, self.configuration = f"gotunnel-{role}", f"/etc/gotunnel/{role}.yaml"
        self.admin = AdminSocket(sandbox.path(f"/run/gotunnel/{role}.sock"))
        self.is_on = True
        self.is_spoilt = False
        """Whether its kernel may have something that only a boot removes."""
        self._services = [self.unit]
        commands.run("ip", "netns", "attach", name, sandbox.init)
        world.adopt(name, sandbox.init)
        self.shell(INSTALL.format(
            name=name, unit=self.unit, programs=world.programs, units=ROOT / "systemd", firewalls=FIREWALLS,
            saved_rules=SAVED_RULES))
        self.sysctl(*SYSCTLS)
        self._load_sysctls()

    @staticmethod
    def sandbox_options(world):
        folders = world.programs, world.directory, ROOT / "systemd", FIREWALLS
        return ["--writable", *(word for folder in folders for word in ("--bind", folder))]

    def shell(self, script):
        return self.sandbox.run("sh", "-ec", script, timeout=120)

    def attempt(self, script):
        return self.sandbox.attempt("sh", "-c", script, timeout=120)

    def report(self, arguments):
        """The JSON output of gotunnelctl, whatever its exit code; None if it has printed none."""
        return json.loads(self.attempt(f"gotunnelctl {arguments} --json").stdout or "null")

    def sysctl(self, *settings):
        """From outside, because the sandbox's /proc/sys is read-only. Only those of the network are the machine's own."""
        assert all(setting.startswith("net.") for setting in settings), settings
        commands.run(*self.world.launcher(self.name), "sysctl", "-ew", *settings)

    def append(self, path, text):
        with self.sandbox.path(path).open("a") as file:
            file.write(f"{text}\n")

    def devices(self):
        with network_namespace(self.name):
            return [device for _, device in socket.if_nameindex()]

    def add_service(self, name, command):
        self.append(f"/etc/systemd/system/{name}.service", UNIT.format(command))
        self.shell(f"systemctl enable --now {name}")
        self._services.append(name)

    def add_kubelet(self):
        """A stand-in, which echoes inside TLS."""
        self.shell(f"cat {self.world.directory}/api.crt {self.world.directory}/api.key > /etc/kubelet.pem")
        listener = f"OPENSSL-LISTEN:{KUBELET_PORT},fork,reuseaddr,backlog=64,verify=0,cert=/etc/kubelet.pem"
        self.add_service("kubelet", f"socat {listener} PIPE")

    def remember_settings(self):
        self.shell(f"cd /etc; mkdir /var/settings; cp -a --parents {' '.join(SETTINGS)} /var/settings")

    def restore_settings(self):
        """Returns whether any had changed."""
        changes = self.shell(f"cd /var/settings; rsync -aRic --delete --no-implied-dirs {' '.join(SETTINGS)} /etc")
        if "systemd/" in changes:
            self.shell("systemctl daemon-reload")
        return any(not re.match(r"\.[fdL]\.\.[t.]\.{6}", line) for line in changes.splitlines())

    def switch_off(self):
        """Ends its services as a crash does, and drops all that is only in the kernel or in /run."""
        self.is_on = False
        services = " ".join(self._services)
        self.shell(f"systemctl kill --signal=KILL {services} || :; systemctl stop {services} ufw")
        kept = (*LASTING_DEVICES, f"pod-{self.name}")
        # Deleting a device also deletes those that are stacked on it.
        for device in reversed(self.devices()):
            if device not in kept and device in self.devices():
                self.world.ip(self.name, f"link delete {device}")
        self.world.ip(self.name, *(f"link set {device} down" for device in self._cables()))
        self.shell(FORGET)

    def boot(self):
        """Starts only what its files say. Does not wait for the daemon."""
        gateway = next(line for line in self.shell("ip -o -4 address show eth0").split() if "/" in line).rpartition(".")[0]
        self.world.ip(self.name, *(f"link set {device} up" for device in self._cables()), f"route add default via {gateway}.1")
        self._load_sysctls()
        self.shell(f"systemctl start ufw; sh {SAVED_RULES} || :; systemctl start --no-block multi-user.target")
        # The CNI plugin `bridge`, which flannel uses, does this for each new pod.
        self.sysctl("net.ipv4.ip_forward=1")
        self.is_on, self.is_spoilt = True, False

    def _cables(self):
        return [device for device in self.devices() if device in LASTING_DEVICES and device != "lo"]

    def _load_sysctls(self):
        files = sorted(self.sandbox.path("/etc/sysctl.d").glob("*.conf"))
        saved = [line.replace(" = ", "=") for file in files for line in file.read_text().splitlines() if line.startswith("net.")]
        self.sysctl(*KERNEL_DEFAULTS, *saved)
