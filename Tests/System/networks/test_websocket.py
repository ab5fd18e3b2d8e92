"""nginx as a WebSocket front."""

import json
import re
import shlex
import subprocess

import pytest
from tunnelkit.admin import AdminSocket
from tunnelkit.commands import TIMEOUT

from .fronts import (
    CLIENT,
    FRONT,
    FRONT_INSIDE,
    FRONT_NAME,
    SERVERS,
    URL,
    WEBSITE,
    WORKER,
    assert_refusal,
    assert_source,
    dialling,
    example,
)

pytestmark = [pytest.mark.root, pytest.mark.needs("nginx", "openssl", "ip")]


def test_streams_survive_restarts_and_upgrades(site):
    site.start_servers(example("websocket server"))
    site.start_nginx(example("websocket"))
    site.start_client(example("websocket client"))
    with site.traffic() as transfer:
        assert_source(site, WORKER)
        site.children.kill("nginx")
        site.wait_for_log(CLIENT, "link lost")
        site.start_nginx(example("websocket"))
        transfer.progress()
        for name in ("c1", CLIENT):
            site.ctl("upgrade", "--socket", site.admin(name).path)
            transfer.progress()
    # Enough names for every event loop, so that links have to move between loops.
    site.children.stop(CLIENT)
    for name in ("a", "b", "c", "d"):
        site.start_client(dialling(f"wss://{FRONT}/gotunnel"), name)
        assert_source(site, WORKER, name)


def test_link_is_forwarded_to_its_session(site):
    """After its restart the front knows only a server without the session, which has to forward the link."""
    site.start_servers(example("websocket server"), count=2)
    site.start_nginx(example("websocket"))
    site.start_client(example("websocket client") + "  links: 1\n")
    with site.traffic() as transfer:
        site.children.kill("nginx")
        site.start_nginx(example("websocket").replace(SERVERS["c1"], SERVERS["c2"]))
        transfer.progress()
        assert_source(site, WORKER)


def test_errors_name_their_cause(site):
    site.start_servers()
    site.start_nginx(example("websocket").replace("    location", "    location / { return 404; }\n    location"))
    assert_refusal(site, f"wss://{FRONT_NAME}/other", "the front answered 404")
    for host in ("other.example.org", "a.b.wild.example.org", WEBSITE):
        assert_refusal(site, f"wss://{host}/gotunnel", f"certificate is not for {host}")
    assert_refusal(site, URL, "not from a CA of this system", SSL_CERT_FILE=str(site.make_certificate("other")[0]))
    site.start_client(dialling("wss://a.wild.example.org/gotunnel"))
    # The front is not in proxy_protocol_from, so its X-Forwarded-For does not count.
    assert_source(site, FRONT_INSIDE)
    site.children.stop_together([CLIENT, "nginx"])
    site.start_nginx(re.sub(r".*Upgrade.*\n", "", example("websocket")))
    assert_refusal(site, URL, "the front answered 502")


def test_front_that_wants_a_header(site):
    site.start_servers()
    guard = 'if ($http_authorization != "Bearer sesame") { return 403; }\n        proxy_pass'
    site.start_nginx(example("websocket").replace("proxy_pass", guard))
    (secret := site.directory / "gateway-token").write_text("Bearer expired\n")
    secret.chmod(0o600)
    site.start_client(example("websocket headers").replace("/etc/gotunnel", str(site.directory)), GATEWAY_ID="sesame-id")
    site.wait_for_log(CLIENT, "the front answered 403 Forbidden: it denies access")
    secret.write_text("Bearer sesame\n")
    assert "client.websocket_headers" in site.ctl("reload", "--socket", site.admin(CLIENT).path)
    site.connect().close()
    assert not re.search("sesame|Bearer|check the path", site.log(CLIENT) + json.dumps(site.get(CLIENT, "/v1/status")))


def test_redirects(site):
    site.start_servers()
    targets = {"old": "/gotunnel", "loop": "/loop", "login": "https://other.example.org/?token=sesame"}
    rules = "".join(f"    location = /{path} {{ return 302 {target}; }}\n" for path, target in targets.items())
    site.start_nginx(example("websocket").replace("    location", rules + "    location"))
    assert_refusal(site, f"wss://{FRONT_NAME}/loop", "the front redirects more than 3 times")
    assert_refusal(site, f"wss://{FRONT_NAME}/login", "the front redirects to another origin, https://other.example.org:")
    site.start_client(dialling(f"wss://{FRONT_NAME}/old"))
    site.connect().close()


def test_enrolment(site):
    """init, invite, join, doctor and leave, and a client that starts with only the URL that it has learned."""
    site.start_nginx(example("websocket"))
    controller, worker = site.directory / "c", site.directory / "w"

    def start(name, output):
        role, configuration = re.findall(r"gotunnel-(server|client) --config (\S+)", output)[0]
        site.children.start(name, [site.programs / f"gotunnel-{role}", "--config", configuration])
        return AdminSocket(site.directory / name / f"run/gotunnel/{role}.sock")

    server = start("c", site.ctl(*shlex.split(example("websocket init"))[1:], "--root", controller))
    site.wait("the server is ready", server.is_ready)
    invitation = re.findall(r"gtj1_\S+", site.ctl("invite", "w1", "--socket", server.path))[0]
    joined = site.ctl("join", invitation, "--name", "w1", "--root", worker)
    site.wait("the worker is ready", start("w", joined).is_ready)
    configuration = next(worker.glob("etc/**/client.yaml"))
    for path in (configuration, next(controller.glob("etc/**/server.yaml"))):
        report = subprocess.run([site.programs / "gotunnelctl", "doctor", "--config", path], capture_output=True, text=True,
                                timeout=TIMEOUT).stdout
        assert re.search(rf"(?m)^ +ok +identity +{URL}", report), f"doctor does not identify the server:\n{report}"

    site.wait("the URL is stored", lambda: any(URL in path.read_text() for path in worker.glob("var/**/servers.json")))
    site.children.stop("w")
    stored = json.loads(next(worker.glob("var/**/servers.json")).read_text())
    assert stored["format"] == 1
    assert stored["announcers"][0]["servers"][0]["addresses"] == []
    written = configuration.read_text()
    configuration.write_text(written.replace(URL, f"{FRONT}:1"))
    site.wait("the worker links through the learned URL", start("w", joined).is_ready)
    site.children.stop("w")
    configuration.write_text(written)
    site.ctl("leave", "--yes", "--root", worker)
    site.wait_for_log("c", "left")
