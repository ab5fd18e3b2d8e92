"""Sets the machines up with a release, and records them."""

import base64
import json
import shutil
from pathlib import Path

import pytest
from tunnelkit import kubeapi
from tunnelkit.network import LOOPBACK, make_certificate

from support import GOLDEN
from support.processes import version_of

from .site import (
    API_PORT,
    DYNAMIC,
    ETCD_PORT,
    FIXED,
    MACHINES,
    PROXY_PORT,
    RECORDED_AT,
    UDP,
    dynamic_port,
    enrolment,
    etcd,
    listening_at,
    to_base64,
    transfer_enrolment,
)

pytestmark = [pytest.mark.recorder, pytest.mark.root]


def record_cluster(site):
    c1 = site.c1
    site.set_up(c1, "init", *listening_at(17001))
    site.set_up(site.proxied, "join", c1.invite("proxied"), "--proxy", f"socks5://user:password@{LOOPBACK}:{PROXY_PORT}")
    for worker in site.exposer, site.revoked:
        site.set_up(worker, "join", c1.invite(worker.name))
    site.revoked.stop()
    c1.ctl("revoke", "revoked")

    # Machines that join a server with a kubeconfig are set up for Kubernetes.
    certificate, _ = make_certificate(MACHINES, "api")
    site.start_apiserver()
    kubeconfig = c1.root / "etc/gotunnel/secrets/kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(kubeapi.kubeconfig(API_PORT, certificate, {"token": "token"}))
    c1.configuration.write_text(c1.configuration.read_text().replace("bind: 127.0.0.1", "bind: 127.0.0.2"))
    c1.configure("kubernetes: {kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig}")
    c1.wait("c1 leads again", lambda: c1.ctl("status")["leader"])
    site.set_up(site.c2, "join", c1.invite("--controller"), *listening_at(17002))
    site.set_up(site.node, "join", c1.invite("node"))
    site.exposer.configure(f"exposures: [{DYNAMIC}, {FIXED}, {UDP}]")
    facts = {
        "dynamic_port": dynamic_port(c1, site.exposer),
        "worker_invitation": c1.invite("edge-*", "--uses", "2"),
        "controller_invitation": c1.invite("--controller"),
        "enrolment": enrolment(c1),
    }
    transfer_enrolment(c1, "export")
    for server in c1, site.c2:
        for file in "port-reservations.json", "tunnelled-nodes.json":
            server.wait(f"{server.name} has written {file}", (server.state / file).exists)
    return facts


def record_etcd(site):
    site.start_etcd()
    site.set_up(site.e1, "init", *listening_at(17003), "--engine", "etcd", "--etcd-endpoints", f"http://{LOOPBACK}:{ETCD_PORT}")
    site.set_up(site.e1_worker, "join", site.e1.invite("e1-worker"))
    site.e1_worker.configure(f"exposures: [{DYNAMIC}]")
    facts = {
        "dynamic_port": dynamic_port(site.e1, site.e1_worker),
        "worker_invitation": site.e1.invite("edge-*"),
        "enrolment": enrolment(site.e1),
    }
    # Without the leader's key, which ends with its lease.
    rows = etcd("range", {"key": to_base64("/gotunnel/"), "range_end": to_base64("/gotunnel0")})["kvs"]
    return facts | {"keys": {base64.b64decode(row["key"]).decode(): row["value"] for row in rows if "lease" not in row}}


def test_record(site, set_clock):
    set_clock(RECORDED_AT)
    facts = {"embedded": record_cluster(site)}
    site.children.stop_together(["proxied", "exposer", "node", "c1", "c2"])
    facts["etcd"] = record_etcd(site)
    site.children.stop_all()
    # git keeps neither modes nor empty directories.
    paths = sorted(path for path in MACHINES.rglob("*") if not path.is_socket())
    modes = {f"{path.relative_to(MACHINES)}{'/' * path.is_dir()}": f"{path.stat().st_mode & 0o777:o}" for path in paths}
    facts |= {"commands": site.commands, "modes": modes}
    target = GOLDEN / version_of(site.programs) / "machines"
    shutil.rmtree(target, ignore_errors=True)
    for path in filter(Path.is_file, paths):
        copy = target / path.relative_to(MACHINES)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(path.read_bytes())
    (target / "facts.json").write_text(json.dumps(facts, indent=1) + "\n")
