"""Rules that stop one kind of packet, drawn by a seed. `doctor` knows none of their matches."""

import random
from dataclasses import dataclass

PROGRAMS = ("nft", "iptables-nft", "iptables-legacy")
# Each is true of every packet here.
NFT_MATCHES = (
    "meta length 20-2000", "ip ttl > 3", "ip dscp cs0", "ip hdrlength 5", "numgen random mod 7 <= 6", "@nh,0,4 4",
    "ip frag-off & 0x1fff == 0", "limit rate 100000/second", "meta cpu != 999", "meta day { 0, 1, 2, 3, 4, 5, 6 }",
    "jhash ip saddr mod 3 <= 2", "quota until 900 mbytes")
IPTABLES_MATCHES = (
    "-m length --length 20:2000", "-m ttl --ttl-gt 3", "-m u32 --u32 0>>28=4", "-m dscp --dscp 0", "-m cpu ! --cpu 999",
    "-m limit --limit 10000/second --limit-burst 10000", "-m statistic --mode nth --every 1 --packet 0",
    "-m iprange --src-range 1.0.0.0-223.0.0.0", "-m string ! --string absent --algo bm", "-m time --datestart 2001-01-01",
    "-m pkttype ! --pkt-type broadcast", "-m addrtype ! --src-type MULTICAST")
TABLES = {
    "prerouting": ("raw", "mangle"), "input": ("mangle", "filter", "filter", "security"),
    "forward": ("mangle", "filter", "filter", "security"), "output": ("raw", "mangle", "filter", "filter", "security"),
    "postrouting": ("mangle",)}
PRIORITIES = (-450, -300, -175, -150, -50, 0, 0, 10, 150, 900)


@dataclass(frozen=True)
class Packets:
    """Those of one protocol to an address and port or, as replies, from them."""

    protocol: str
    address: str
    port: int
    are_replies: bool = False

    @property
    def nft(self):
        side = "s" if self.are_replies else "d"
        return f"ip {side}addr {self.address} {self.protocol} {side}port {self.port}"

    @property
    def iptables(self):
        side = "s" if self.are_replies else "d"
        return f"-{side} {self.address} -p {self.protocol} --{side}port {self.port}"


@dataclass(frozen=True)
class Place:
    machine: str
    hook: str
    packets: Packets
    device: str = ""
    """Of the hook `ingress`."""


@dataclass(frozen=True)
class Rule:
    machine: str
    name: str
    """Its comment."""
    add: str
    remove: str
    """Shell commands."""


def draw(seed, place, program=None):
    chance = random.Random(seed)
    program = "nft" if place.hook == "ingress" else program or chance.choice(PROGRAMS)
    return (_nft if program == "nft" else _iptables)(chance, place, program, f"seed-{seed}-rule")


def _nft(chance, place, _, name):
    family = "netdev" if place.hook == "ingress" else chance.choice(("ip", "inet"))
    verdicts = ["drop"] if place.hook in {"ingress", "postrouting"} else ["drop", "drop", "reject"]
    if "reject" in verdicts and place.packets.protocol == "tcp":
        verdicts.append("reject with tcp reset")
    rule = f'{place.packets.nft} {" ".join(chance.sample(NFT_MATCHES, 2))} {chance.choice(verdicts)} comment "{name}"'
    hook = f'ingress device "{place.device}"' if place.hook == "ingress" else place.hook
    inner, outer = (rule, "jump inner") if chance.random() < 0.5 else ("", rule)
    base = f"type filter hook {hook} priority {chance.choice(PRIORITIES)}"
    chains = f"chain inner {{ {inner}\n}}\nchain outer {{ {base}; {outer}\n}}"
    return Rule(place.machine, name, f"nft 'table {family} other {{ {chains}\n}}'", f"nft delete table {family} other")


def _iptables(chance, place, program, name):
    table, hook = chance.choice(TABLES[place.hook]), place.hook.upper()
    targets = ["DROP"]
    if table == "filter":
        answer = "tcp-reset" if place.packets.protocol == "tcp" else "icmp-host-prohibited"
        targets += ["REJECT", f"REJECT --reject-with {answer}"]
    matches = " ".join(f"'{word}'" for match in chance.sample(IPTABLES_MATCHES, 2) for word in match.split())
    chain = chance.choice((hook, "INNER"))
    command = f"{program} -w -t {table}"
    # The first rule is a decoy, which drops nothing that is sent here.
    add = f"""{command} -N INNER; {command} -A {hook} -s 192.0.2.99 -j DROP; {command} -A {hook} -j INNER
        {command} -A {chain} {place.packets.iptables} {matches} -m comment --comment {name} -j {chance.choice(targets)}"""
    return Rule(place.machine, name, add, f"{command} -F; {command} -X")
