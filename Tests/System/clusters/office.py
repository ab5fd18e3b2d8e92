"""Controllers with a public address, whose InternalIPs are in a LAN that no worker reaches."""

from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, run
from tunnelkit.topology import lan_of

NAS = "10.0.0.50"
PUBLIC = {name: f"203.0.113.1{name[1]}" for name in ("c1", "c2", "c3")}
INTERNAL = {name: f"10.0.0.1{name[1]}" for name in PUBLIC}


def lay_out(world, *controllers):
    world.host("nas", NAS, "office")
    for name in controllers:
        world.host(name, PUBLIC[name])
        world.ip("office", f"link add name {name} up master {lan_of(NAS)} type veth peer name lan netns {world.namespace(name)}")
        world.ip(name, f"address add {INTERNAL[name]}/24 dev lan", "link set lan up")
        world.addresses[name] = INTERNAL[name]
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.pod("pod", "10.244.1.2", "w1")
    run("w1", "sysctl -w net.ipv4.conf.all.rp_filter=1")
    world.start_kubernetes(*controllers)


def set_up(world, *controllers, advertise=None, peers=INTERNAL):
    for name in controllers:
        first = ["init", "--kubeconfig", world.directory / "admin.yaml"]
        command = first if name == "c1" else ["join", world["c1"].invite("--controller")]
        world.machine(name, "server").set_up(
            *command, "--advertise", advertise or PUBLIC[name], "--peer-address", peers[name], "--yes")
    world.join("w1")
    for name in controllers:
        world.wait_until_connected("w1", name)


def allow(world, address=NAS, ports=(TRANSFER_PORT,)):
    world.set_settings(f"kubernetes: {{lan_hosts: [{{address: {address}, ports: {list(ports)}}}]}}")


def wait_for_answer(place, address, name, port=TRANSFER_PORT):
    """Returns the address that `name` has seen."""
    def seen():
        who, _, source = ask(place, address, port, timeout=1).partition(" ")
        return who == name and source

    return wait_for(f"{place} reaches {name} at {address}:{port}", seen)
