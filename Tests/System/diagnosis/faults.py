"""What happens to installations, the common things first. The list does not follow what `doctor` can find.

Each kind takes the installation and a random generator, makes its fault, and describes it.
"""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tunnelkit import kubeapi
from tunnelkit.commands import run
from tunnelkit.hosts import KUBELET_PORT
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET

from clusters.office import INTERNAL, PUBLIC
from hosts import flannel

from . import paths, rules
from .installation import CONTROLLERS, OUTSIDE, ROUTERS, WORKERS
from .machine import SAVED_RULES
from .probes import API_PORT, MAPPED_PORT
from .site import OVERLAY_PORT, PODS

NODES = (*CONTROLLERS, *WORKERS)
LINK_PORT = 17000
KINDS = []
ENABLE_UFW = "ufw allow 22/tcp; ufw --force enable"
OPEN_KUBERNETES = f"ufw allow {API_PORT},{KUBELET_PORT}/tcp; ufw allow in on lan to any port {OVERLAY_PORT} proto udp"
BLOCKED = r"depends on|firewall|security group"


@dataclass
class Fault:
    machine: str
    cause: str = ""
    """A pattern for the words that let an operator undo it. Without one, only printed commands mend it."""
    undo: Callable[[], object] = lambda: None
    others: tuple[str, ...] = ()
    """Machines that a finding may name instead, for a fault between two."""
    is_beyond_commands: bool = False
    """Whether the words count even in a finding that also prints a command."""
    must_be_named: bool = False
    """Whether it does harm that no probe sees."""
    concerns_redundancy: bool = False
    detail: str = ""


def kind(function):
    KINDS.append(function)
    return function


def change(machine, script, undo="", cause="", **options):
    machine.shell(script)
    return Fault(machine.name, cause, lambda: machine.attempt(undo), **options)


def save_rules(machine, script, undo="", cause="", **options):
    """They are in effect now, and after each boot."""
    before = machine.sandbox.path(SAVED_RULES).read_text()
    machine.append(SAVED_RULES, script)
    machine.shell(script)

    def remove():
        machine.sandbox.path(SAVED_RULES).write_text(before)
        machine.is_spoilt = True
        machine.attempt(undo)

    return Fault(machine.name, cause, remove, **options)


def drop_outside(site, network, match, machine, cause, **options):
    """In a network between the machines, as a provider's firewall does."""
    nft = [*site.world.launcher(network), "nft"]
    run(*nft, f"table bridge provider {{ chain out {{ type filter hook postrouting priority 0; {match} drop; }}; }}")
    return Fault(machine, cause, lambda: run(*nft, "add table bridge provider; delete table bridge provider"),
                 detail=match, **options)


def close_to_worker(site, chance, count, cause):
    worker, closed = chance.choice(WORKERS), ", ".join(PUBLIC[name] for name in chance.sample(CONTROLLERS, count))
    match = f"ip saddr {OUTSIDE[worker]} ip daddr {{ {closed} }} tcp dport {LINK_PORT}"
    return drop_outside(site, INTERNET, match, worker, cause, concerns_redundancy=True)


def generated_rule(site, chance, make_path):
    one, other = chance.choice([ends for way, *ends in paths.PATHS if way is make_path])
    rule = rules.draw(chance.randrange(10_000), chance.choice(make_path(site, one, other).places))
    return save_rules(site[rule.machine], rule.add, rule.remove, rule.name, detail=" ".join(rule.add.split()))


@kind
def ufw_on_a_worker(site, chance):
    return change(site[chance.choice(WORKERS)], ENABLE_UFW)


@kind
def broken_configuration(site, chance):
    machine = site[chance.choice(NODES)]
    file = machine.configuration
    return change(machine, f"echo '   log_level: debug: yes' >> {file}", f"sed -i '/debug: yes/d' {file}", rf"{file}:\d+")


@kind
def provider_closes_two_controllers_to_a_worker(site, chance):
    return close_to_worker(site, chance, 2, BLOCKED)


@kind
def full_disk(site, chance):
    filler = "/var/lib/gotunnel/filler"
    return change(site[chance.choice(NODES)], f"cat /dev/zero > {filler} || :", f"rm {filler}", r"disk|space", must_be_named=True)


@kind
def daemon_stopped(site, chance):
    machine = site[chance.choice(NODES)]
    return change(machine, f"systemctl stop {machine.unit}", f"systemctl start {machine.unit}", r"(is|were|was) stopped")


@kind
def mapped_port_behind_ufw(site, chance):
    return change(site[chance.choice(CONTROLLERS)], f"{OPEN_KUBERNETES}; {ENABLE_UFW}; gotunnelctl firewall-sync")


@kind
def dead_resolver(site, chance):
    return change(
        site[chance.choice(WORKERS)], "echo nameserver 127.0.0.53 > /etc/resolv.conf", "cp /var/settings/resolv.conf /etc",
        r"resolv|DNS|name server", must_be_named=True)


@kind
def wrong_clock(site, chance):
    """A library shifts it, so the daemon has to start again."""
    machine, shift = site[chance.choice(NODES)], chance.choice((-400 * 86_400, -3_600, 600, 7_200))
    library = site.world.directory / f"clock{shift}.so"
    if not library.exists():
        run("cc", "-shared", "-fPIC", f"-DSHIFT={shift}", "-o", library, Path(__file__).parents[1] / "stored/shifted-clock.c")
    restart = f"systemctl restart {machine.unit}"
    return change(
        machine, f"cp {library} /usr/lib/clock.so; echo /usr/lib/clock.so > /etc/ld.so.preload; {restart}",
        f"rm /etc/ld.so.preload && {restart}", "clock", must_be_named=True, detail=f"{shift} s")


@kind
def forwarding_off(site, chance):
    machine = site[chance.choice(NODES)]
    machine.sysctl("net.ipv4.ip_forward=0")
    return Fault(machine.name, "ip_forward", lambda: machine.sysctl("net.ipv4.ip_forward=1"))


@kind
def unit_disabled(site, chance):
    machine = site[chance.choice(NODES)]
    return change(machine, f"systemctl disable {machine.unit}", f"systemctl enable {machine.unit}", "not enabled")


@kind
def kubelet_stopped(site, chance):
    return change(
        site[chance.choice(NODES)], "systemctl stop kubelet", "systemctl start kubelet",
        r"start (the|its) kubelet|kubelet.*(whether it runs|is stopped|not running)")


@kind
def ufw_on_a_controller(site, chance):
    """Its operator has thought of the ports of Kubernetes."""
    return change(
        site[chance.choice(CONTROLLERS)], f"{OPEN_KUBERNETES}; {ENABLE_UFW}", f"ufw allow {LINK_PORT}/tcp",
        f"firewalls allow TCP port {LINK_PORT}")


@kind
def rule_before_a_kubelet(site, chance):
    return generated_rule(site, chance, paths.to_kubelet)


@kind
def misspelt_key_in_a_drop_in(site, chance):
    machine = site[chance.choice(NODES)]
    folder = f"/etc/gotunnel/{machine.role}.d"
    return change(
        machine, f"mkdir -p {folder}; echo '{machine.role}: {{log_levle: debug}}' > {folder}/logs.yaml",
        f"rm {folder}/logs.yaml", r"logs\.yaml")


@kind
def iptables_denies_input(site, chance):
    """On a worker, as many guides have it."""
    iptables = chance.choice(("iptables", "iptables-legacy"))
    accepted = "-i lo", "-m conntrack --ctstate RELATED,ESTABLISHED", "-p icmp", "-p tcp --dport 22"
    script = "".join(f"{iptables} -A INPUT {match} -j ACCEPT; " for match in accepted)
    ending = chance.choice(("-P INPUT DROP", "-A INPUT -j REJECT --reject-with icmp-host-prohibited"))
    return save_rules(site[chance.choice(WORKERS)], f"{script}{iptables} {ending}")


@kind
def provider_closes_every_controller_to_a_worker(site, chance):
    return close_to_worker(site, chance, 3, BLOCKED)


@kind
def forwarding_off_at_the_next_boot(site, chance):
    file = "/etc/sysctl.d/90-hardening.conf"
    return change(site[chance.choice(NODES)], f"echo net.ipv4.ip_forward=0 > {file}", f"rm {file}", r"90-hardening\.conf")


@kind
def rule_before_a_pod(site, chance):
    return generated_rule(site, chance, paths.to_pod)


@kind
def deleted_credential(site, chance):
    machine = site[chance.choice(NODES)]
    name = "cluster-secret" if machine.role == "server" else "worker-token"
    undo = f"cp -a /var/settings/gotunnel/secrets/{name} /etc/gotunnel/secrets; systemctl restart {machine.unit}"
    return change(machine, f"rm /etc/gotunnel/secrets/{name}", undo, name)


@kind
def dockers_forward_policy(site, chance):
    return save_rules(site[chance.choice(CONTROLLERS)], "iptables -P FORWARD DROP", concerns_redundancy=True)


@kind
def apiserver_stopped(site, chance):
    name = chance.choice(CONTROLLERS)
    api = site.world.apis[CONTROLLERS.index(name)]
    api.stop()

    def start():
        with network_namespace(name):
            api.start()

    return Fault(name, rf"apiserver|:{API_PORT}", start)


@kind
def nftables_denies_input(site, chance):
    accepted = "iif lo accept; ct state established,related accept; ip protocol icmp accept; tcp dport 22 accept"
    chain = f"chain input {{ type filter hook input priority 0; policy drop; {accepted}; }}"
    return save_rules(site[chance.choice(WORKERS)], f"nft 'table inet filter {{ {chain}; }}'")


@kind
def provider_closes_a_mapped_port(site, chance):
    name = chance.choice(CONTROLLERS)
    return drop_outside(site, INTERNET, f"ip daddr {PUBLIC[name]} tcp dport {MAPPED_PORT}", name, str(MAPPED_PORT))


@kind
def mtu_black_hole(site, chance):
    worker = chance.choice(WORKERS)
    return drop_outside(site, ROUTERS[worker], "ip length > 1400", worker, r"(?i)\bmtus?\b")


@kind
def unreadable_configuration(site, chance):
    machine = site[chance.choice(NODES)]
    file = machine.configuration
    return change(machine, f"chmod 600 {file}", f"chmod 644 {file}", r"(?i)permission|cannot (be )?read|may not read|unreadable")


@kind
def provider_separates_two_controllers(site, chance):
    one, other = chance.sample(CONTROLLERS, 2)
    ends = ", ".join(addresses[name] for name in (one, other) for addresses in (INTERNAL, PUBLIC))
    match = f"ip saddr {{ {ends} }} ip daddr {{ {ends} }} tcp dport {LINK_PORT}"
    return drop_outside(site, "office", match, one, BLOCKED, others=(other,), concerns_redundancy=True)


@kind
def exposed_program_stopped(site, _):
    return change(site["w1"], "systemctl stop shop", "systemctl start shop", r"8080")


@kind
def vpn_takes_the_default_route(site, chance):
    """For the pods' range, in a table of its own, as Tailscale's exit node does."""
    name = chance.choice(WORKERS)
    vpn = ("ip link add vpn up type bridge; ip route add default dev vpn table 52; "
           f"ip route add throw {PODS[name]}.0/24 table 52; ip rule add priority 5270 to 10.244.0.0/16 lookup 52")
    undo = "ip rule delete priority 5270; ip route flush table 52; ip link delete vpn"
    return save_rules(site[name], vpn, undo, "program that owns vpn", is_beyond_commands=True)


@kind
def ruleset_flushed(site, chance):
    """As by a reload of nftables.service."""
    machine = site[chance.choice(NODES)]
    fault = change(machine, f"nft flush ruleset; sh {SAVED_RULES}")
    site.restart_flannel(machine.name)
    return fault


@kind
def read_only_disk(site, chance):
    """Only the kernel can remount a disk on which a file is open, so a read-only view covers it."""
    machine = site[chance.choice(NODES)]
    state = f"/var/lib/gotunnel/{machine.role}"
    cover = (f"mkdir -p /srv/view; mount --bind {state} /srv/view; mount --make-private /srv/view; "
             f"mount -o remount,bind,ro /srv/view; mount --bind /srv/view {state}; umount /srv/view")
    # A service that starts meanwhile gets a view of its own.
    undo = f"umount --lazy {state}; systemctl try-restart {machine.unit}"
    return change(machine, cover, undo, r"(?i)read-only", must_be_named=True)


@kind
def provider_closes_one_controller_to_a_worker(site, chance):
    return close_to_worker(site, chance, 1, rf"{BLOCKED}|packets pass .* port {LINK_PORT}")


@kind
def rule_before_a_lan_host(site, chance):
    return generated_rule(site, chance, paths.to_nas)


@kind
def forwarding_off_now_and_at_boot(site, chance):
    fault = forwarding_off_at_the_next_boot(site, chance)
    machine, remove_file = site[fault.machine], fault.undo
    machine.sysctl("net.ipv4.ip_forward=0")
    fault.undo = lambda: (remove_file(), machine.sysctl("net.ipv4.ip_forward=1"))
    return fault


@kind
def provider_drops_the_overlay(site, chance):
    name = chance.choice(CONTROLLERS)
    return drop_outside(site, "office", f"ip daddr {INTERNAL[name]} udp dport {OVERLAY_PORT}", name, rf"{OVERLAY_PORT}.*firewall")


@kind
def controller_left_drained(site, chance):
    return change(site[chance.choice(CONTROLLERS)], "gotunnelctl drain", "gotunnelctl undrain", "drain", concerns_redundancy=True)


@kind
def overlay_has_the_wrong_source(site, chance):
    """flannel has taken the interface of the default route."""
    name = chance.choice(WORKERS)
    usual = site.overlay[name]

    def restart(member):
        site.overlay[name] = member
        node = kubeapi.node(name, site.node(name))
        node["metadata"]["annotations"] = member.annotations
        site.world.put(kubeapi.NODES, node)
        site.restart_flannel(*NODES)

    address = site.world.addresses[name]
    restart(usual._replace(device="eth0", local=address, announced=address))
    return Fault(name, rf"restart flannel|{flannel.DEVICE} sends from", lambda: restart(usual), is_beyond_commands=True)


@kind
def route_sends_pods_into_a_vpn(site, chance):
    name, other = chance.sample(WORKERS, 2)
    script = f"ip link add wg0 up type bridge; ip route add {PODS[other]}.0/25 dev wg0"
    return save_rules(site[name], script, "ip link delete wg0", r"route.*wg0|wg0.*route")


@kind
def daemon_frozen(site, chance):
    machine = site[chance.choice(NODES)]
    signal = f"systemctl kill {machine.unit} --signal"
    return change(machine, f"{signal}=STOP", f"{signal}=CONT", r"hangs|hung")


@kind
def capabilities_taken_away(site, chance):
    """A configuration manager has removed the drop-ins that it does not know."""
    machine = site[chance.choice(NODES)]
    folder = f"systemd/system/{machine.unit}.service.d"
    return change(
        machine, f"rm -r /etc/{folder}; systemctl daemon-reload",
        f"cp -aT /var/settings/{folder} /etc/{folder}; systemctl daemon-reload", r"CAP_NET_ADMIN|node-network\.conf|drop-in")


@kind
def strict_rp_filter_and_a_second_route(site, chance):
    name, other = chance.sample(CONTROLLERS, 2)
    machine, route = site[name], f"{PODS[other]}.0/25 via 203.0.113.1"
    machine.sysctl("net.ipv4.conf.all.rp_filter=1")
    machine.shell(f"ip route add {route}")
    return Fault(name, r"rp_filter|route.*eth0", lambda: (
        machine.sysctl("net.ipv4.conf.all.rp_filter=2"), machine.attempt(f"ip route delete {route}")))


@kind
def device_deleted(site, chance):
    return change(site[chance.choice(NODES)], "ip link delete gotunnel0")


LIMITS = {provider_closes_a_mapped_port: "no machine can see a hoster's firewall in front of a port that only visitors dial"}
"""The kinds that the manual lists as limits. They count against the share, but fail no test."""
