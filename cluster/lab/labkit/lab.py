"""Drives kubelab: commands in its hosts, kubectl, and the lab's lifetime."""

import contextlib
import fcntl
import json
import os
import pty
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol, TypeVar

SOURCES = Path(__file__).resolve().parents[3]
KUBELAB = str(SOURCES / "cluster/lab/kubelab")
DIRECTORY = Path(os.environ.get("KUBELAB_DIR", "/var/tmp/kubelab"))
CACHE = Path(os.environ.get("KUBELAB_CACHE", "/var/tmp/kubelab-cache"))
SPECS_ARE_GIVEN = "KUBELAB_E2E" in os.environ
SPECS: Path = DIRECTORY / "specs" if SPECS_ARE_GIVEN else CACHE / "specs"
"""Where the hosts find e2e.test."""
WORKERS = ("w1", "w2")
ORDINARY_NODE = "n1"
EXTRA_WORKERS: tuple[str, ...] = ("w3", "w4")
HOME = "/var/lib/home"

TIMEOUT = 180.0
"""Seconds for anything that normally takes a few. Only a failing run waits that long."""

T = TypeVar("T")


class LabError(AssertionError):
    """Something in the lab is not as it should be."""


def expect(condition: object, message: str) -> None:
    if not condition:
        raise LabError(message)


def wait_for(what: str, attempt: Callable[[], T], timeout: float = TIMEOUT) -> T:
    """Polls until `attempt` returns something true. A failed assertion counts as "not yet".

    For states that converge, not for repeating a failed request.
    """
    deadline = time.monotonic() + timeout
    pause = 0.05
    while True:
        try:
            result = attempt()
            if result:
                return result
            detail = ""
        except AssertionError as error:
            detail = f": {error}"
        expect(time.monotonic() < deadline, f"timed out after {timeout:.0f} s waiting until {what}{detail}")
        time.sleep(pause)
        # Most attempts start kubectl, which takes CPU time from what is being waited for.
        pause = min(2 * pause, 0.5)


@contextlib.contextmanager
def spawn(command: Sequence[str], **options: Any) -> Iterator["subprocess.Popen[str]"]:
    """A process that is ended with its children: nsenter forks, and its child would hold the pipes open."""
    with subprocess.Popen(command, text=True, errors="replace", start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


@dataclass(frozen=True)
class Result:
    command: str
    code: int
    stdout: str
    stderr: str

    @property
    def text(self) -> str:
        return (self.stdout + self.stderr).strip()

    def output(self) -> str:
        """Standard output of a command that had to succeed."""
        expect(self.code == 0, f"'{self.command}' ended with code {self.code}: {self.text[-1500:]}")
        return self.stdout


def kubelab(*arguments: str, stdin: str = "", timeout: float = TIMEOUT) -> Result:
    shown = shlex.join(["kubelab", *arguments])
    pipe = subprocess.PIPE
    with spawn([KUBELAB, *arguments], stdin=pipe, stdout=pipe, stderr=pipe) as process:
        try:
            stdout, stderr = process.communicate(stdin, timeout)
        except subprocess.TimeoutExpired:
            raise LabError(f"'{shown}' timed out after {timeout:.0f} s") from None
        return Result(shown, process.returncode, stdout, stderr)


def run(host: str, *command: str, stdin: str = "") -> str:
    return kubelab("exec", host, *command, stdin=stdin).output()


def shell(host: str, script: str, timeout: float = TIMEOUT) -> str:
    """Runs `script` as an operator would who has logged in to `host`."""
    prologue = f"cd {HOME}; export KUBECONFIG=/etc/kubernetes/admin.conf\n"
    return kubelab("exec", host, "bash", "-ec", prologue + script, timeout=timeout).output()


def at_terminal(host: str, command: str, typed: str, timeout: float) -> Result:
    """Runs `command` with a terminal at which `typed` is entered. What the terminal shows is the result's `stderr`."""
    keyboard, terminal = pty.openpty()
    os.set_blocking(keyboard, False)
    arguments = [KUBELAB, "exec", host, "setsid", "--ctty", "--wait", "bash", "-ec", command]
    try:
        with spawn(arguments, stdin=terminal, stdout=subprocess.PIPE, stderr=terminal) as process:
            os.write(keyboard, typed.encode())
            stdout, _ = process.communicate(timeout=timeout)
        shown = b""
        with contextlib.suppress(BlockingIOError):
            while chunk := os.read(keyboard, 1 << 16):
                shown += chunk
        return Result(f"{host}# {command}", process.returncode, stdout, shown.decode(errors="replace").replace("\r", ""))
    finally:
        os.close(keyboard)
        os.close(terminal)


def kubectl(*arguments: str, via: str = "c1", stdin: str = "") -> str:
    return kubelab("kubectl", f"@{via}", *arguments, stdin=stdin).output()


def get(*arguments: str, via: str = "c1") -> Any:
    return json.loads(kubectl("get", *arguments, "-o", "json", via=via))


def manifest(objects: Sequence[dict[str, Any]]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})


@contextlib.contextmanager
def temporary_objects(objects: Sequence[dict[str, Any]]) -> Iterator[None]:
    kubectl("create", "--validate=false", "-f", "-", stdin=manifest(objects))
    try:
        yield
    finally:
        kubectl("delete", "--ignore-not-found", "-f", "-", stdin=manifest(objects))


def host_path(host: str, path: str) -> Path:
    """Where this process finds a file of `host`."""
    pid = (DIRECTORY / host / "pid").read_text().strip()
    return Path(f"/proc/{pid}/root{path}")


def has_systemd(host: str) -> bool:
    return host_path(host, "/run/systemd/system").is_dir()


def cgroup2_mount(host: str) -> str:
    """Empty on a machine with only cgroup v1."""
    places = ("/sys/fs/cgroup", "/sys/fs/cgroup/unified")
    return next((path for path in places if host_path(host, f"{path}/cgroup.events").exists()), "")


def main_pid(host: str, unit: str) -> str:
    return run(host, "systemctl", "show", "--property=MainPID", "--value", unit).strip()


def internal_ip(node: dict[str, Any], version: int = 4) -> str:
    return of_version((entry["address"] for entry in node["status"]["addresses"] if entry["type"] == "InternalIP"), version)


def of_version(addresses: Iterable[str], version: int) -> str:
    """The first address or range of that version of IP."""
    found = [address for address in addresses if (":" in address) == (version == 6)]
    expect(found, f"there is no IPv{version} address")
    return found[0]


class CNI(Protocol):
    """Takes the place of the lab's bridges."""

    def images(self) -> list[Path]:
        """Before the lab boots. Archives that every Node imports."""

    def install(self, node: str) -> None:
        """Before the node runs a kubelet."""

    def apply_manifests(self) -> None:
        """After `kubeadm init`."""

    def reconcile(self) -> None:
        """Does what the CNI's agents would have done since the last call, or waits until the real ones are ready."""


def given_programs(variable: str, *names: str) -> Path:
    """The directory of another project's programs, which the lab neither downloads nor builds."""
    directory = Path(os.environ.get(variable, "")).resolve()
    missing = [name for name in names if variable not in os.environ or not (directory / name).exists()]
    expect(not missing, f"set {variable} to a directory with {', '.join(missing)}; see cluster/lab/README.md")
    return directory


def _source_of_specs() -> Path:
    """A directory with e2e.test and its images."""
    if SPECS_ARE_GIVEN:
        directory = given_programs("KUBELAB_E2E", "e2e.test", "images")
        expect(any(directory.glob("images/*.tar")), f"{directory}/images has no *.tar, and the lab cannot pull images")
        return directory
    check = subprocess.run([SOURCES / "cluster/lab/make-specs", "--check"], capture_output=True, text=True, check=False)
    expect(check.returncode == 0, check.stderr)
    return SPECS


def _copy_specs(source: Path) -> None:
    """The hosts see neither the checkout nor the machine's temporary directories."""
    SPECS.mkdir()
    found = [source / name for name in ("e2e.test", "registries.yaml", "root") if (source / name).exists()]
    subprocess.run(["cp", "--recursive", "--dereference", *found, SPECS], check=True)


@dataclass(frozen=True)
class Lab:
    """One configuration of the lab."""

    name: str
    controllers: tuple[str, ...]
    endpoint: str = "10.0.0.11"
    proxy_mode: str = "iptables"
    existing_cluster: bool = False
    """Whether the further controllers run `kubeadm join` before `gotunnelctl join`, or else after it."""
    pod_network: bool = False
    node_network: bool = False
    systemd: bool = False
    """Whether the Nodes boot a real systemd, which runs the packaged units."""
    ordinary_node: bool = False
    """Whether there is n1, a Node on the controllers' LAN without gotunnel."""
    all_paths: bool = False
    """Whether n1 has gotunnel, w3 is a neighbour of w1, and w4 is dialled."""
    cni: CNI | None = None
    is_dual_stack: bool = False
    """See dual_stack.py."""
    has_specs: bool = False
    """Whether the Nodes have the images of Kubernetes' own tests."""
    after_boot: Callable[[], object] | None = None
    """Changes the hosts before anything is installed, for example their firewall."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """Those with gotunnel."""
        return self.controllers + WORKERS + ((*EXTRA_WORKERS, ORDINARY_NODE) if self.all_paths else ())

    @property
    def all_nodes(self) -> tuple[str, ...]:
        return (*self.nodes, ORDINARY_NODE) if self.ordinary_node else self.nodes

    def boot(self) -> None:
        os.environ["KUBELAB_CONTROLLERS"] = str(len(self.controllers))
        os.environ["KUBELAB_ENDPOINT"] = self.endpoint
        os.environ["KUBELAB_PROXY_MODE"] = self.proxy_mode
        os.environ["KUBELAB_HIDE"] = str(SOURCES)
        os.environ["KUBELAB_SYSTEMD"] = "yes" if self.systemd else ""
        os.environ["KUBELAB_ORDINARY_NODE"] = "yes" if ORDINARY_NODE in self.all_nodes else ""
        os.environ["KUBELAB_EXTRA_WORKERS"] = "yes" if self.all_paths else ""
        os.environ["KUBELAB_CNI"] = "none" if self.cni else "bridge"
        os.environ["KUBELAB_DUAL_STACK"] = "yes" if self.is_dual_stack else ""
        images = self.cni.images() if self.cni else []
        if self.has_specs:
            images += _source_of_specs().glob("images/*.tar")
        os.environ["KUBELAB_IMAGES"] = " ".join(map(str, images))
        kubelab("boot", timeout=600).output()
        if self.has_specs and SPECS_ARE_GIVEN:
            _copy_specs(_source_of_specs())
        if self.cni:
            for node in self.all_nodes:
                self.cni.install(node)
        if self.after_boot:
            self.after_boot()


def take_down() -> None:
    kubelab("down").output()


def save_logs(target: Path) -> None:
    """Copies the hosts' logs, and the state of the cluster as far as it still answers."""
    target.mkdir(parents=True, exist_ok=True)
    for pattern in ("*/*.log", "*/var/log/*.log", "*/var/log/pods/*/*/*.log"):
        for log in DIRECTORY.glob(pattern):
            shutil.copyfile(log, target / "_".join(log.relative_to(DIRECTORY).parts).replace("var_log_", ""))
    for journal in DIRECTORY.glob("*/var/log/journal"):
        with (target / f"{journal.parents[2].name}_journal.log").open("w") as text:
            subprocess.run(["journalctl", "--directory", journal, "--output=short-precise"], stdout=text, check=False)
    with contextlib.suppress(LabError):
        state = kubelab("kubectl", "get", "nodes,pods,endpointslices,events", "-A", "-o", "wide", timeout=20)
        (target / "cluster.txt").write_text(state.text + "\n")


def obstacle() -> str | None:
    """Why the lab cannot run on this machine, if it cannot."""
    return "; ".join(subprocess.check_output([SOURCES / "cluster/lab/obstacles"], text=True).splitlines()) or None


@contextlib.contextmanager
def exclusive_use() -> Iterator[None]:
    with Path("/run/kubelab.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LabError("another test or demo is using the lab") from None
        yield
