"""The network of docs/tasks/networks.md on a loopback interface, with its servers, client and fronts."""

import re
from pathlib import Path

from tunnelkit.admin import make_token, output_of
from tunnelkit.commands import TIMEOUT
from tunnelkit.machines import Machine
from tunnelkit.network import LOOPBACK
from tunnelkit.processes import wait_until
from tunnelkit.traffic import Echo, Transfer

from support import ROOT

FRONT_NAME = "tunnel.example.org"
FRONT = "203.0.113.10"
FRONT_INSIDE = "10.0.0.10"
"""The source of connections to the servers."""
WORKER = "198.51.100.7"
"""The source of connections to the front."""
SERVERS = {"c1": "10.0.0.11", "c2": "10.0.0.12", "c3": "10.0.0.13"}
WEBSITE = "10.0.0.20"
CLIENT = "w1"
FORWARD_PORT = 8080
URL = f"wss://{FRONT_NAME}/gotunnel"


def example(marker):
    """The code block after `<!-- example: MARKER -->` in the manual."""
    blocks = re.findall(rf"(?s)<!-- example: {marker} -->\n```\w*\n(.*?)```", (ROOT / "docs/tasks/networks.md").read_text())
    assert len(blocks) == 1, f"docs/tasks/networks.md has {len(blocks)} examples '{marker}'"
    return blocks[0]


def is_bound(port):
    """Whether a front listens on the port. Connecting would take a turn of its round robin."""
    return bool(output_of(["ss", "-Hltn", f"sport = :{port}"]))


class Fronts:
    """The processes of one test. The servers have the service `echo`, and the client a forward to it."""

    def __init__(self, directory, programs, children):
        self.directory = directory
        self.programs = programs
        self.children = children
        self.echo = Echo("service")
        self.token = make_token(programs, directory / "token")
        self.certificate, self.key = self.make_certificate("tunnel")

    def make_certificate(self, name):
        """A self-signed certificate for the front, and its key."""
        certificate, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
        output_of(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                   "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{FRONT_NAME},DNS:*.wild.example.org,IP:{FRONT}",
                   "-keyout", key, "-out", certificate])
        return certificate, key

    def machine(self, name):
        return Machine(self.directory / name, "server" if name in SERVERS else "client", self.programs, self.children)

    def admin(self, name):
        return self.machine(name).admin

    def get(self, name, resource):
        document = self.admin(name).get_json(resource)
        assert document is not None, f"{name} does not answer GET {resource}"
        return document

    def ctl(self, *arguments):
        return output_of([self.programs / "gotunnelctl", *arguments])

    def wait(self, what, condition):
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def log(self, name):
        return self.children.log_path(name).read_text(errors="replace")

    def wait_for_log(self, name, text):
        self.wait(f"{name} logs '{text}'", lambda: text in self.log(name))

    def _start(self, name, keys, lines, environment):
        machine = self.machine(name)
        machine.launcher = ["env", *(f"{key}={value}" for key, value in environment.items())]
        machine.write_configuration(*lines, f"token_file: {self.token}", start=keys)
        self.children.log_path(name).write_text("")
        machine.launch()

    def start_servers(self, keys="", count=1, services=""):
        """`keys` is the start of each configuration file, such as an example. `services` are entries besides `echo`."""
        addresses = {name: f"{host}:17000" for name, host in list(SERVERS.items())[:count]}
        secret = make_token(self.programs, self.directory / "cluster-secret")
        for name, address in addresses.items():
            lines = [f'addr: "{address}"', "drain_timeout: 0s", f"exposures: {{bind: {SERVERS[name]}}}",
                     f'services: {{echo: {{targets: ["{LOOPBACK}:{self.echo.port}"]}}, {services}}}']
            if count > 1:
                lines.append(f"cluster: {{peers: {list(addresses.values())}, secret_file: {secret}}}")
            self._start(name, keys, lines, {})
        for name in addresses:
            self.wait(f"{name} is ready", self.admin(name).is_ready)

    def start_client(self, keys, name=CLIENT, forwards="", **environment):
        """Does not wait for a link. Only the client `CLIENT` has the forward to `echo`, and the further `forwards`."""
        forward = f'forwards: [{{listen: "{LOOPBACK}:{FORWARD_PORT}", service: echo}}, {forwards}]'
        self._start(name, keys, [forward] if name == CLIENT else [], environment)

    def start_front(self, name, command, port):
        self.children.start(name, command)
        self.wait(f"{name} listens", lambda: is_bound(port))

    def start_haproxy(self, configuration, port):
        (path := self.directory / "haproxy.cfg").write_text("global\n    maxconn 200\n    nbthread 1\n" + configuration)
        self.start_front("haproxy", ["haproxy", "-db", "-f", path], port)

    def start_nginx(self, server):
        """`server` is a block of the `http` section, for port 443."""
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        temporary = "".join(f"{kind}_temp_path {self.directory}/nginx;" for kind in kinds)
        server = server.replace("/etc/ssl/private", str(self.directory))
        (path := self.directory / "nginx.conf").write_text(
            f"daemon off; master_process off; pid {self.directory}/nginx.pid; error_log stderr; events {{}}\n"
            f"http {{ access_log off; {temporary}\n{server}}}\n")
        self.start_front("nginx", ["nginx", "-e", "stderr", "-c", path], 443)

    def start_squid(self, rules, port=3128):
        """`rules` has at least a port and `http_access`. Squid runs as a user of its own, who may read `/run/squid`."""
        (home := Path("/run/squid")).mkdir(exist_ok=True)
        home.chmod(0o777)
        (path := home / "squid.conf").write_text(
            "pid_filename none\ncache deny all\ncache_mem 0\npinger_enable off\nvisible_hostname proxy\nnetdb_filename none\n"
            f"dns_nameservers {LOOPBACK}\ncache_log {home}/cache.log\naccess_log none\nshutdown_lifetime 0 seconds\n{rules}\n")
        # It leaves shared memory behind when it is killed.
        command = f"mount -t tmpfs tmpfs /dev/shm && exec squid -N -d 1 -f {path}"
        self.start_front("squid", ["unshare", "--mount", "sh", "-c", command], port)

    def connect(self):
        """Waits for the client's link, and returns a connection through it that has carried data."""
        self.wait("the client is ready", self.admin(CLIENT).is_ready)
        return self.echo.connect_through(LOOPBACK, FORWARD_PORT)

    def traffic(self, streams=2):
        return Transfer([self.connect], streams, [100_000])


def dialling(address):
    return f'client:\n  server_addrs: ["{address}"]\n'


def assert_source(site, address, name=CLIENT):
    site.wait(f"{name} is ready", site.admin(name).is_ready)
    seen = next(row["addr"] for row in site.get("c1", "/v1/clients") if row["name"] == name)
    assert seen.startswith(f"{address}:"), f"the server sees {name} at {seen}, not at {address}"


def assert_refusal(site, address, reason, **environment):
    site.start_client(dialling(address), **environment)
    site.wait_for_log(CLIENT, reason)
    assert "does not know this token" not in site.log(CLIENT)
    assert "unknown token" not in site.log("c1")
    site.children.stop(CLIENT)
