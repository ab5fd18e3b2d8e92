"""A PPPoE line as a guest's only uplink.

The machine's kernel may lack PPP, so the provider is a network namespace in the guest. It takes eth0, and masquerades the line.
"""

from .machine import ROUTER

PEER = """plugin pppoe.so
nic-dsl
noipdefault
defaultroute
persist
maxfail 0
holdoff 1
noauth
"""
"""The usual options. It dials for ever, and without a long pause."""
CABLES = """ip netns add provider
ip link set eth0 netns provider
ip link add dsl up type veth peer name dsl netns provider
ip -n provider link set dsl up
ip -n provider link set eth0 up
ip -n provider address add $1/24 dev eth0
ip -n provider route add default via $2
ip netns exec provider sysctl -w net.ipv4.ip_forward=1
ip netns exec provider nft 'table ip nat { chain out { type nat hook postrouting priority 100; oif eth0 masquerade; }; }'
"""
DIALLER = """[Unit]
Wants=sys-subsystem-net-devices-eth0.device
After=sys-subsystem-net-devices-eth0.device
[Service]
ExecStartPre=sh -e /etc/ppp/cables {address} {router}
ExecStart=pppd call dsl nodetach nolog
TimeoutStartSec=infinity
[Install]
WantedBy=multi-user.target
"""
PROVIDER = """[Service]
NetworkNamespacePath=/run/netns/provider
ExecStart=pppoe-server -F -I dsl -L 10.64.64.64 -R 10.64.0.2 -O /etc/ppp/provider-options
"""


class Line:
    """pppd starts at each boot and keeps dialling. The provider answers only between `connect` and `drop` or a reboot."""

    def __init__(self, guest):
        self._guest = guest
        guest.write("/etc/ppp/peers/dsl", PEER)
        guest.write("/etc/ppp/cables", CABLES)
        guest.write("/etc/ppp/provider-options", "noauth\n")
        guest.write("/etc/systemd/system/dialler.service", DIALLER.format(address=guest.address, router=ROUTER))
        guest.write("/etc/systemd/system/provider.service", PROVIDER)
        guest.run("systemctl mask --no-reload --now NetworkManager; systemctl enable --now dialler")

    def connect(self):
        """Returns once pppd has decided about the default route, which it does before it logs its address."""
        count = "journalctl --boot --unit=dialler | grep -c 'local  IP address'"
        before = int(self._guest.run(f"{count} || :"))
        self._guest.wait_until("pppd runs", "systemctl is-active dialler")
        self._guest.run("systemctl start provider")
        self._guest.wait_until("the line is up", f"test $({count}) -gt {before}")

    def drop(self):
        self._guest.run("systemctl stop provider")
        self._guest.wait_until("the line is down", 'test -z "$(ip -4 address show type ppp)"')
