"""Hosts as users have them: with a firewall, a VPN's marks and sysctl, and a LAN inside the pods' range."""

import threading

from labkit.lab import CACHE, kubelab, run, shell, wait_for

from . import podnet

W1_ADDRESS = "10.244.0.200"
"""On w1's second LAN, a /26 inside c1's podCIDR."""

COPY_FIREWALLS = """
cd "$1"; cp -a etc/. /etc/; cp -af usr/. /usr/; cp -a lib/. /usr/lib/
cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw/
"""
VPN = """
table inet vpn {
    chain incoming {
        type filter hook prerouting priority mangle
        tcp dport 22 ct mark set 0x1bd10 meta mark set 0x1bd00
    }
    chain outgoing {
        type route hook output priority mangle
        tcp sport 22 meta mark set 0x1e00
    }
}
"""


class SSHWatch(threading.Thread):
    """Reads the banner of w1's sshd from its LAN, over and over."""

    def __init__(self):
        super().__init__(daemon=True)
        self.successes, self.failures, self.done = 0, [], threading.Event()

    def attempt(self):
        try:
            with podnet.host("nat1").socket(podnet.TCP) as connection:
                connection.connect((W1_ADDRESS, 22))
                banner = connection.recv(100)
        except OSError as error:
            return repr(error)
        return None if banner.startswith(b"SSH-2.0") else repr(banner)

    def run(self):
        while not self.done.wait(0.3):
            if failure := self.attempt():
                self.failures.append(failure)
            else:
                self.successes += 1

    def assert_never_failed(self):
        earlier = self.successes
        wait_for("SSH has been tried again", lambda: self.failures or self.successes > earlier)
        assert not self.failures


ssh = SSHWatch()


def move_in():
    """Each firewall has its defaults, and the ports that its operator needs without gotunnel."""
    for host in ("c1", "w1", "w2"):
        run(host, "sh", "-ec", COPY_FIREWALLS, "-", str(CACHE / "firewalls/files"))
    shell("c1", "ufw allow 6443/tcp; ufw --force enable")
    shell("w1", "ufw allow 22/tcp; ufw --force enable")
    shell("w2", "systemd-sysusers; mkdir -p /run/dbus; dbus-daemon --system --fork --nopidfile")
    kubelab("start", "w2", "firewalld", "firewalld", "--nofork", "--nopid").output()
    wait_for("firewalld runs", lambda: run("w2", "firewall-cmd", "--state"))

    run("nat1", "ip", "address", "add", "10.244.0.254/26", "dev", "inside")
    shell("w1", f"ip address add {W1_ADDRESS}/26 dev eth0; sysctl -w net.ipv4.conf.all.src_valid_mark=1")
    run("w1", "nft", "-f", "-", stdin=VPN)
    shell("w1", "mkdir -p /run/sshd; ssh-keygen -A; /usr/sbin/sshd")
    wait_for("w1's sshd answers", lambda: ssh.attempt() is None)
    ssh.start()
