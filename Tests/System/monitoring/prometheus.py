"""A real Prometheus with the alert rules."""

import json
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import urlopen

from tunnelkit.network import LOOPBACK, is_listening
from tunnelkit.processes import wait_until

from support import ROOT

TIMEOUT = 60


class Prometheus:
    def __init__(self, directory, children, port, targets):
        self._port = port
        configuration = directory / "prometheus.yaml"
        configuration.write_text(json.dumps({
            "global": {"scrape_interval": "250ms", "evaluation_interval": "250ms"},
            "rule_files": [str(ROOT / "monitoring/alerts.yaml")],
            "scrape_configs": [{"job_name": "gotunnel", "static_configs": [{"targets": [f"{LOOPBACK}:{n}" for n in targets]}]}],
        }))
        children.start("prometheus", [
            "prometheus", f"--config.file={configuration}", f"--storage.tsdb.path={directory}/data",
            f"--web.listen-address={LOOPBACK}:{port}"])
        wait_until("Prometheus listens", lambda: is_listening(port), children, TIMEOUT)

    def query(self, expression):
        url = f"http://{LOOPBACK}:{self._port}/api/v1/query?{urlencode({'query': expression})}"
        try:
            with urlopen(url, timeout=TIMEOUT) as response:
                return list(json.load(response)["data"]["result"])
        except HTTPError as error:
            if error.code == 503:  # still starting
                return []
            raise AssertionError(f"{expression}: {error.read().decode()}") from error

    def has_numbers(self, expression):
        return any(series["value"][1] != "NaN" for series in self.query(expression))

    def alerts(self):
        """Pending or firing."""
        return {series["metric"]["alertname"] for series in self.query("ALERTS")}
