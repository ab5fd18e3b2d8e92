"""Reading the rules agrees with the trace, on generated rules before w1's kubelet. DIAGNOSIS_SEEDS chooses other seeds.

`join` only reads the rules, and `doctor` also sends a packet.
"""

import re
from dataclasses import replace

import pytest
from tunnelkit.hosts import KUBELET_PORT

from . import rules
from .seeds import seeds
from .site import stops

pytestmark = [pytest.mark.root, pytest.mark.needs(*rules.PROGRAMS)]
# Beside iptables-nft, the rules of iptables-legacy are not read.
generated = pytest.mark.parametrize(
    ("program", "seed"), [(program, seed) for program in ("nft", "iptables-nft") for seed in seeds("0-1")])


class ToTheKubelet:
    """Without an address, which the reading does not know for this traffic."""

    protocol = "tcp"
    nft = f"iifname gotunnel0 tcp dport {KUBELET_PORT}"
    iptables = f"-i gotunnel0 -p tcp --dport {KUBELET_PORT}"


def draw(seed, program):
    return rules.draw(seed, rules.Place("w1", "input", ToTheKubelet), program)


def read(site):
    return [warning for warning in site.world["w1"].ctl("join", "--dry-run").get("warnings", []) if " blocks " in warning]


def assert_only_the_trace_speaks(site, rule):
    assert not site.connects("c1", site.node("w1")), f"the rule stops nothing: {rule}"
    problems = site.problems(on="w1")
    assert len(problems) == 1, problems
    assert [(machine, rule.name in cause) for machine, cause in stops(problems)] == [("w1", True)], problems


@generated
def test_both_name_a_rule_with_common_matches(site, monkeypatch, program, seed):
    monkeypatch.setattr(rules, "NFT_MATCHES", ("ct state new", "meta mark != 0x7", "iifname != eth0", 'iifname "gotun*"'))
    monkeypatch.setattr(rules, "IPTABLES_MATCHES", (
        "-m conntrack --ctstate NEW", "-m state --state NEW", "-m mark ! --mark 0x7", "-m addrtype --dst-type LOCAL"))
    monkeypatch.setitem(rules.TABLES, "input", ("filter",))
    rule = draw(seed, program)
    with site.changed("w1", rule.add, rule.remove):
        (warning,) = read(site)
        assert rule.name in warning and "blocks input from gotunnel0" in warning
        assert_only_the_trace_speaks(site, rule)


@generated
def test_the_reading_leaves_a_rule_with_other_matches_to_the_trace(site, program, seed):
    rule = draw(seed, program)
    with site.changed("w1", rule.add, rule.remove):
        assert read(site) == []
        assert_only_the_trace_speaks(site, rule)


def as_exception(rule, program):
    """The rule accepts its packets instead, and a plain one after it drops the rest."""
    if program == "nft":
        accepting = re.sub(r"(drop|reject[a-z ]*) comment", "accept comment", rule.add)
        table = rule.remove.removeprefix("nft delete table ")
        return replace(rule, add=f"{accepting}; nft add rule {table} outer {ToTheKubelet.nft} drop")
    accepting = rule.add.rpartition(" -j ")[0] + " -j ACCEPT"
    command = rule.remove.partition(" -F")[0]
    return replace(rule, add=f"{accepting}; {command} -A INPUT {ToTheKubelet.iptables} -j DROP")


@generated
def test_neither_blames_a_rule_that_the_packet_does_not_reach(site, program, seed):
    rule = as_exception(draw(seed, program), program)
    with site.changed("w1", rule.add, rule.remove):
        assert site.connects("c1", site.node("w1")), f"the rule accepts nothing: {rule}"
        assert read(site) == []
        assert site.problems(on="w1") == []
