"""Compares what gotunnel has changed on a host with the table in docs/reference/hosts.md."""

import json
import re
import stat
from pathlib import Path
from typing import NamedTuple

from labkit.lab import SOURCES
from tunnelkit.hosts import ruleset, run
from tunnelkit.namespaces import network_namespace

DEVICE = "gotunnel0"
SHORTCUT_DEVICE = "gotunnel-pods"
"""It has no address, and comes and goes with its sysctls."""


class Item(NamedTuple):
    """`kind` and `name` are spelled as in the table."""

    kind: str
    name: str
    value: str = ""


def named_in_the_manual():
    """The kind of each row, with each name in its second column."""
    page = (SOURCES / "docs/reference/hosts.md").read_text()
    (table,) = re.findall(r"<!-- host changes -->\n((?:\|.*\n)+)", page)
    rows = [row.split("|")[1:3] for row in table.splitlines()[2:]]
    return {(kind.strip(), name) for kind, names in rows for name in re.findall("`(.+?)`", names)}


def _ip(host, command):
    return json.loads(run(host, f"ip -json {command}") or "[]")


def _devices(host):
    """An address counts as a part of its device."""
    for device in _ip(host, "address"):
        yield Item("device", device["ifname"], f"mtu {device['mtu']} qdisc {device['qdisc']} up {'UP' in device['flags']}")
        for address in device["addr_info"]:
            # The kernel adds a link-local one in its own time.
            if not address["local"].startswith("fe80:"):
                yield Item("device", device["ifname"], f"{address['local']}/{address['prefixlen']}")


def _traffic_control(host):
    for qdisc in json.loads(run(host, "tc -json qdisc show")):
        if qdisc["kind"] == "clsact":
            for direction in "ingress", "egress":
                filters = json.loads(run(host, f"tc -json filter show dev {qdisc['dev']} {direction}"))
                yield from (Item("tc priority", str(entry["pref"]), f"{qdisc['dev']} {direction}") for entry in filters)


def _routing(host):
    for version in 4, 6:
        for route in _ip(host, f"-{version} route show table all"):
            table = route.get("table", "main")
            # The kernel derives these from the addresses.
            if route.get("protocol") == "kernel" and (table == "local" or (version, route.get("metric")) == (6, 256)):
                continue
            if table == "main":
                yield Item("route metric", str(route.get("metric", 0)), str(route))
            else:
                yield Item("routing table", table, str(route))
        for rule in _ip(host, f"-{version} rule"):
            yield Item("rule priority", str(rule["priority"]), f"IPv{version} {rule}")
    for nexthop in _ip(host, "nexthop"):
        yield Item("nexthop", str(nexthop["id"]), str(nexthop))


def _nftables(host):
    for name, body in re.findall(r"(?ms)^table (\S+ \S+) \{(.*?)^\}", ruleset(host, "--stateless")):
        yield Item("nftables table", name, body)


def _sysctls(host):
    """Those of the network namespace. The others belong to the machine that runs the test."""
    items = []
    with network_namespace(host):
        for path in Path("/proc/sys/net").rglob("*"):
            mode = path.stat().st_mode
            # One that cannot be written is a counter, and one that cannot be read is a command.
            is_setting = stat.S_ISREG(mode) and mode & stat.S_IWUSR and mode & stat.S_IRUSR and path.name != "stable_secret"
            if is_setting and path.parent.name != SHORTCUT_DEVICE:
                items.append(Item("sysctl", ".".join(path.parts[3:]), path.read_text().strip()))
    return items


def _kernel(host):
    return {*_devices(host), *_traffic_control(host), *_routing(host), *_nftables(host), *_sysctls(host)}


class Changes:
    """Records a host before `init` or `join`."""

    def __init__(self, host):
        self.host = host
        self.before = _kernel(host)
        # A device brings its own sysctls. Only those count that differ from a new device's.
        run(host, f"ip tuntap add {DEVICE} mode tun", f"ip link set {DEVICE} up")
        self.before |= {item for item in _sysctls(host) if DEVICE in item.name.split(".")}
        run(host, f"ip link delete {DEVICE}")

    def unnamed(self, root):
        """What has appeared, changed or gone, and is not in the table. The host's files are below `root`."""
        named = named_in_the_manual()
        items = [item for item in _kernel(self.host) ^ self.before if (item.kind, item.name) not in named]
        places = [root / name.lstrip("/") for kind, name in named if kind == "file"]
        files = [path for path in root.rglob("*") if not path.is_dir() and not any(map(path.is_relative_to, places))]
        return sorted(items) + [Item("file", f"/{path.relative_to(root)}") for path in files]
