"""Squid as an outbound proxy: with TLS, a slow directory, a changed password and NTLM."""

import time
from pathlib import Path

import pytest

from .fronts import CLIENT, FRONT, FRONT_INSIDE, FRONT_NAME, SERVERS, URL, assert_refusal, assert_source, dialling, example

pytestmark = [pytest.mark.root, pytest.mark.needs("squid", "nginx", "openssl", "ip")]

SERVER = f"{SERVERS['c1']}:17000"
PASSWORD = "correct-horse"
ATTEMPTS = Path("/run/squid/attempts")


def start_squid(site, port=f"http_port {FRONT}:3128", scheme="basic", seconds=0):
    """Its connections come from `FRONT`. Its directory takes `seconds`, and records the passwords that it is asked about."""
    ATTEMPTS.parent.mkdir(exist_ok=True)
    ATTEMPTS.touch()
    ATTEMPTS.chmod(0o666)
    script = ATTEMPTS.with_name("directory.sh")
    script.write_text(f"while read -r user password; do echo $password >> {ATTEMPTS}; sleep {seconds}\n"
                      f"[ $password = {PASSWORD} ] && echo OK || echo ERR; done\n")
    site.start_squid(f"{port}\ntcp_outgoing_address {FRONT}\nauth_param {scheme} program /bin/sh {script}\n"
                     "acl known proxy_auth REQUIRED\nhttp_access allow known")


def proxied(address, proxy=f"http://worker:{PASSWORD}@{FRONT}:3128"):
    return dialling(address) + f"  proxy: {proxy}\n"


@pytest.mark.parametrize(("exceptions", "source"), [
    ("inside.example.org", FRONT_INSIDE), ("localhost,.example.org", FRONT_INSIDE), ("example.com,10.0.0.0/8", FRONT)])
def test_no_proxy_applies_to_the_name(site, exceptions, source):
    with (site.directory / "hosts").open("a") as hosts:
        hosts.write(f"{SERVERS['c1']} inside.example.org\n")
    site.start_servers()
    start_squid(site)
    site.start_client(dialling("inside.example.org:17000"), HTTPS_PROXY=f"worker:{PASSWORD}@{FRONT}:3128", NO_PROXY=exceptions)
    assert_source(site, source)


def test_slow_proxy_gets_dial_timeout(site):
    site.start_servers()
    start_squid(site, seconds=7)
    site.start_client(proxied(SERVER) + "  dial_timeout: 20s\n")
    assert_source(site, FRONT)
    assert "cannot reach server" not in site.log(CLIENT)


def test_refused_password_waits_for_a_reload(site):
    site.start_servers()
    start_squid(site)
    site.start_client(proxied(SERVER).replace(PASSWORD, "old"))
    site.wait_for_log(CLIENT, "the next attempt is in 2 min or after a reload")
    time.sleep(3)
    assert ATTEMPTS.read_text().split() == ["old"]
    # Unchanged, as when the account has been unlocked.
    site.ctl("reload", "--socket", site.admin(CLIENT).path)
    site.wait("the password is tried again", lambda: ATTEMPTS.read_text().split() == ["old", "old"])
    configuration = site.machine(CLIENT).configuration
    configuration.write_text(configuration.read_text().replace(":old@", f":{PASSWORD}@"))
    site.ctl("reload", "--socket", site.admin(CLIENT).path)
    assert_source(site, FRONT)


def test_ntlm_is_named(site):
    start_squid(site, scheme="ntlm")
    site.start_client(proxied(SERVER))
    site.wait_for_log(CLIENT, "it offers only NTLM authentication; run a local relay such as cntlm")


@pytest.mark.parametrize("address", [SERVER, URL], ids=["tcp", "websocket"])
def test_https_proxy(site, address):
    site.start_servers(example("websocket server"))
    site.start_nginx(example("websocket"))
    start_squid(site, port=f"https_port {FRONT}:3128 tls-cert={site.certificate} tls-key={site.key}")
    proxy = f"https://worker:{PASSWORD}@{FRONT_NAME}:3128"
    assert_refusal(site, address, "the proxy's certificate is not for other.example.org",
                   HTTPS_PROXY=proxy.replace(FRONT_NAME, "other.example.org"))
    assert not ATTEMPTS.read_text(), "the password went to a proxy that was not verified"
    site.start_client(proxied(address, proxy))
    with site.traffic() as transfer:
        assert_source(site, FRONT)
        site.ctl("upgrade", "--socket", site.admin(CLIENT).path)
        transfer.progress()
