"""The queries of the dashboard and of the alert rules."""

import json
import re

from tunnelkit.plan import CLIENT_NAME

from support import ROOT

MONITORING = ROOT / "monitoring"
VARIABLES = {"$job": "gotunnel", "$instance": ".*", "$worker": CLIENT_NAME, "$__rate_interval": "1m"}
NEEDS_MORE = {
    "gotunnel_watchdog_margin_ratio",
    "gotunnel_certificate_expiry_timestamp_seconds",
    "gotunnel_client_missing",
    "gotunnel_cluster_split",
    "gotunnel_machine_risk",
    "gotunnel_peer_policy_differs",
}
"""Metrics that exist only under systemd, with a CA, while a machine is missing or at risk, during a split, or while policies
differ."""


def dashboard_queries():
    """Each with the title of its panel."""
    def expand(expression):
        return re.sub(r"\$\w+", lambda match: VARIABLES[match[0]], expression)

    panels = json.loads((MONITORING / "grafana.json").read_text())["panels"]
    return {expand(target["expr"]): panel["title"] for panel in panels for target in panel.get("targets", [])}


def rule_selectors():
    matches = re.finditer(r"(gotunnel_\w+)(\{[^}]*\})?", (MONITORING / "alerts.yaml").read_text())
    return sorted({match[0] for match in matches if match[1] not in NEEDS_MORE})


def is_about_node_network(query):
    """That needs root, so the suite `node-network` runs these."""
    return "gotunnel_node_network" in query or "gotunnel_packets" in query
