"""The alert rules, without a cluster."""

import re

import pytest
from tunnelkit.commands import run

from support import ROOT

MONITORING = ROOT / "monitoring"
ALERTS = re.findall(r"alert: (\w+)", (MONITORING / "alerts.yaml").read_text())


def test_rules_pass_their_cases():
    run("promtool", "test", "rules", MONITORING / "alerts.test.yaml")


@pytest.mark.parametrize("alert", ALERTS)
def test_alert_has_a_case(alert):
    assert alert in re.findall(r"alertname: (\w+)\n", (MONITORING / "alerts.test.yaml").read_text())


@pytest.mark.parametrize("alert", ALERTS)
def test_alert_has_a_paragraph_in_the_manual(alert):
    assert alert in re.findall(r"\*\*(\w+)\.\*\*", (ROOT / "docs/reference/operations.md").read_text())
