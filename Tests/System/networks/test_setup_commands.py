"""`join`, `doctor`, `readdress` and `leave` reach the servers by the same way as the daemon."""

import pytest
from tunnelkit.commands import attempt, run
from tunnelkit.machines import Machine

from .fronts import FRONT, FRONT_INSIDE, FRONT_NAME, SERVERS, URL, WEBSITE, example
from .test_squid import PASSWORD, SERVER, start_squid

pytestmark = [pytest.mark.root, pytest.mark.needs("squid", "nginx", "nft", "openssl", "ip")]


class Enrolment:
    def __init__(self, site, address=SERVER):
        self.site, self.address = site, address
        self.c1 = Machine(site.directory / "c1", "server", site.programs, site.children)
        self.w1 = Machine(site.directory / "w1", "client", site.programs, site.children)
        self.c1.set_up("init", "--advertise", address, "--peer-address", SERVER, "--listen", SERVERS["c1"])
        self.invitation = self.c1.invite("w1")

    def drop_in(self, keys):
        (directory := self.w1.configuration.with_suffix(".d")).mkdir(parents=True, exist_ok=True)
        (directory / "line.yaml").write_text(f"client: {{{keys}}}\n")

    def ctl(self, *arguments):
        return attempt(self.site.programs / "gotunnelctl", *arguments, "--root", self.w1.root)

    def failed_join(self):
        result = self.ctl("join", self.invitation, "--name", "w1")
        assert result.returncode != 0, result
        return result.stderr

    def assert_commands_work(self, *options):
        self.w1.set_up("join", self.invitation, *options)
        run(self.site.programs / "gotunnelctl", "doctor", "--config", self.w1.configuration, timeout=120)
        self.w1.stop()
        self.w1.ctl("readdress", "--server", self.address)
        self.w1.ctl("leave", "--yes")
        assert self.c1.ctl("enrolment", "list")["workers"] == [], "leave did not reach the server"


def test_source_address(site):
    enrolment = Enrolment(site)
    rule = f"ip saddr {FRONT_INSIDE} tcp dport 17000 reject with tcp reset"
    run("nft", f"table ip test {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}")
    assert "no server can be reached" in enrolment.failed_join()
    enrolment.drop_in(f"source_address: {WEBSITE}")
    enrolment.assert_commands_work()


def test_interface(site):
    enrolment = Enrolment(site)
    enrolment.drop_in("interface: wwan9")
    assert "this machine has no interface wwan9" in enrolment.failed_join()
    enrolment.drop_in("interface: lo")
    enrolment.assert_commands_work()


def test_websocket_headers(site, monkeypatch):
    guard = 'if ($http_x_id != "w1") { return 403; }\nif ($http_x_key != "sesame") { return 403; }\nproxy_pass'
    site.start_nginx(example("websocket").replace("proxy_pass", guard))
    enrolment = Enrolment(site, URL)
    (secret := enrolment.w1.configuration.parent / "secrets/key").parent.mkdir(parents=True, mode=0o700)
    secret.write_text("sesame\n")
    secret.chmod(0o600)
    enrolment.drop_in('websocket_headers: {X-Id: "${GATEWAY_ID}", X-Key: {file: $CREDENTIALS_DIRECTORY/secret_key}}')
    failure = enrolment.failed_join()
    assert "GATEWAY_ID" in failure
    assert "403" in failure
    monkeypatch.setenv("GATEWAY_ID", "w1")
    enrolment.assert_commands_work()


def test_https_proxy(site):
    start_squid(site, port=f"https_port {FRONT}:3128 tls-cert={site.certificate} tls-key={site.key}")
    enrolment = Enrolment(site)
    enrolment.assert_commands_work("--proxy", f"https://worker:{PASSWORD}@{FRONT_NAME}:3128")
    assert FRONT in site.log("c1")
    assert FRONT_INSIDE not in site.log("c1"), "a command bypassed the proxy"


def test_slow_proxy_gets_dial_timeout(site):
    start_squid(site, seconds=7)
    enrolment = Enrolment(site)
    enrolment.drop_in("dial_timeout: 20s")
    enrolment.assert_commands_work("--proxy", f"http://worker:{PASSWORD}@{FRONT}:3128")
