"""A tunnel with old libraries, and with a client of another architecture."""

import platform
from pathlib import Path

import pytest
from tunnelkit.admin import link_programs
from tunnelkit.commands import attempt
from tunnelkit.machines import Machine
from tunnelkit.network import LOOPBACK, free_ports, free_range, is_listening
from tunnelkit.traffic import Echo

from support import ROOT

pytestmark = [pytest.mark.platforms, pytest.mark.skipif(platform.machine() != "x86_64", reason="needs an x86-64 machine")]


@pytest.fixture
def machine(directory, children):
    def make(name, role, programs, launcher=()):
        return Machine(directory / name, role, link_programs(programs, directory / f"{name}-bin"), children, list(launcher))

    return make


def assert_tunnel_works(server, client, libraries):
    """init, invite and join, then verified transfers both ways with each TLS provider. The client must map the `libraries`."""
    (port, forward), (mapped, _) = free_ports(2), free_range(1)
    service, target = Echo("service"), Echo("target")
    server.set_up("init", "--advertise", f"{LOOPBACK}:{port}", "--listen", LOOPBACK)
    client.set_up("join", server.invite(client.name))
    server.configure(f'services: {{echo: {{targets: ["{LOOPBACK}:{service.port}"]}}}}')
    joined = client.configuration.read_text()
    for provider in "boringssl", "openssl":
        client.configuration.write_text(joined)
        client.configure(
            f"tls: {{provider: {provider}}}",
            f'forwards: [{{listen: "{LOOPBACK}:{forward}", service: echo}}]',
            f'exposures: [{{name: echo, target: "{LOOPBACK}:{target.port}", remote_port: {mapped}}}]')
        client.wait("the tunnel is up", lambda: client.admin.is_ready() and is_listening(mapped))
        service.connect_through(LOOPBACK, forward).close()
        target.connect_through(LOOPBACK, mapped).close()
    maps = Path(f"/proc/{client.children.process(client.name).pid}/maps").read_text()
    assert [library for library in libraries if str(library.resolve()) not in maps] == []


def test_glibc_2_34_and_gcc_11(machine, programs):
    prefix = ROOT / ".build-platforms/glibc"
    sysroot = prefix / "x86_64-conda-linux-gnu/sysroot/lib64"
    libraries = [sysroot / "libc.so.6", sysroot / "libm.so.6", prefix / "lib/libstdc++.so.6.0.29"]
    if not all(library.exists() for library in libraries):
        packages = ["sysroot_linux-64=2.34", "libstdcxx-ng=11", "libgcc-ng=11"]
        installed = attempt(ROOT / "scripts/conda-install", prefix, *packages, timeout=None)
        if installed.returncode != 0:
            pytest.skip(installed.stderr)
    loader = [sysroot / "ld-linux-x86-64.so.2", "--library-path", f"{sysroot}:{prefix / 'lib'}"]
    assert_tunnel_works(machine("c1", "server", programs, loader), machine("w1", "client", programs, loader), libraries)


def test_emulated_arm64_client(machine, programs):
    arm64_programs, sysroot = ROOT / "bin/arm64", ROOT / ".build-cross/sysroot"
    if not (arm64_programs / "gotunnelctl").exists():
        pytest.skip("bin/arm64/gotunnelctl is missing; run make build ARCH=arm64")
    client = machine("w1", "client", arm64_programs, ["qemu-aarch64", "-L", sysroot])
    assert_tunnel_works(machine("c1", "server", programs), client, [sysroot / "lib/aarch64-linux-gnu/libc.so.6"])
