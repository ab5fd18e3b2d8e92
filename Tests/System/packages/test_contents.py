"""Size, man pages, notices, and what the programs need of a system."""

import os
import re

import pytest
from tunnelkit.admin import PROGRAMS
from tunnelkit.commands import attempt, run

from support import ROOT
from support.processes import run_script

LARGEST_WORKER_BYTES = 80_000_000
COPYRIGHT_HOLDERS = [
    "vanyongqi/gotunnel", "Swift standard library", "The BoringSSL Authors", "Kirill Simonov", "Unicode, Inc.", "Mark Adler",
    "Fedor Indutny",
]


@pytest.mark.release_build
def test_lintian_is_clean(debs):
    # prerm calls systemctl because it stops services that the operator started, which policy-rc.d must not prevent.
    run("lintian", "--allow-root", "--fail-on", "error,warning", "--suppress-tags", "maintainer-script-calls-systemctl",
        *debs.glob("*.deb"), timeout=600)


@pytest.mark.release_build
def test_worker_is_small(debs, common_deb, report):
    [client_deb] = debs.glob("gotunnel-client_*.deb")
    size = sum(1024 * int(run("dpkg-deb", "--field", package, "Installed-Size")) for package in (common_deb, client_deb))
    report(f"a worker installs {size} bytes")
    assert size <= LARGEST_WORKER_BYTES


def test_another_version_beside_the_packages_is_reported_and_kept(programs, directory):
    def warnings(version):
        made = attempt(
            ROOT / "scripts/make-deb", "client", env={"VERSION": version, "COMPRESSION": "none", "DIST": directory}, timeout=600)
        assert made.returncode == 0, made.stderr
        return made.stderr

    assert "other versions" not in warnings("0.6.9")
    assert "Copy only *_0.6.10_*.deb" in warnings("0.6.10")
    assert len(list(directory.glob("gotunnel-client_*.deb"))) == 2


def names_in_help(directory, program, *subcommands):
    """The command and the options that its --help lists, and the same for each subcommand."""
    text = run(directory / program, *subcommands, "--help")
    yield " ".join([program, *subcommands])
    yield from re.findall(r"(?m)^  (?:-., )?(--[a-z-]+)", text.partition("\nOPTIONS:")[2])
    for name in re.findall(r"(?m)^  ([a-z][a-z-]*)", text.partition("SUBCOMMANDS:\n")[2]):
        yield from names_in_help(directory, program, *subcommands, name)


@pytest.mark.release_build
@pytest.mark.parametrize("program", [*PROGRAMS, "gotunnel-chaos"])
def test_man_page_covers_the_help(unpacked, program):
    page = attempt("groff", "-man", "-ww", "-Tascii", "-P-cbou", unpacked / f"share/man/man1/{program}.1")
    assert (page.returncode, page.stderr) == (0, "")
    assert [name for name in names_in_help(unpacked / "bin", program) if name not in page.stdout] == []


def missing_notices(text):
    libraries = [url for url in re.findall(r'https://[^"\n]*', (ROOT / "Package.swift").read_text()) if "benchmark" not in url]
    return [name for name in [*libraries, *COPYRIGHT_HOLDERS] if name not in text]


def test_package_has_the_notices_of_all_libraries(common_deb, directory):
    run("dpkg-deb", "--extract", common_deb, directory)
    assert missing_notices((directory / "usr/share/doc/gotunnel-common/copyright").read_text()) == []


def test_package_has_the_whole_manual(common_deb, directory):
    run("dpkg-deb", "--extract", common_deb, directory)
    installed = directory / "usr/share/doc/gotunnel"
    files = [file.relative_to(ROOT) for file in (ROOT / "docs").rglob("*") if file.is_file()]
    assert [file for file in files if not (installed / file).is_file()] == []


def test_tarball_has_the_notices_of_all_libraries(unpacked):
    files = [unpacked / "share/doc/gotunnel" / name for name in ("NOTICE", "THIRD-PARTY-NOTICES")]
    assert missing_notices("".join(file.read_text() for file in files)) == []


@pytest.mark.release_build
def test_image_trusts_public_authorities(tarball, directory):
    run_script("scripts/make-image", tarball, env={"DIST": directory})
    run("openssl", "verify", "-no-CApath", "-no-CAstore", "-CAfile", directory / "image/rootfs/etc/ssl/certs/ca-certificates.crt",
        "/usr/share/ca-certificates/mozilla/ISRG_Root_X2.crt")


def test_programs_suit_ubuntu_22_04_and_rhel_9(unpacked, common_deb):
    glibc = os.confstr("CS_GNU_LIBC_VERSION")
    if [int(part) for part in re.findall(r"\d+", glibc)] > [2, 37]:
        pytest.skip(f"programs that are built with {glibc} need it; use Debian 12")
    run_script("packaging/check-requirements", unpacked / "bin/gotunnelctl", unpacked / "bin/gotunnel-chaos")
    dependencies = run("dpkg-deb", "--field", common_deb, "Depends")
    assert "libc6 (>= 2.34)" in dependencies
    assert "systemd (>= 249)" in dependencies


def generate_units(unpacked, directory, systemd_version):
    """Runs the generator with a stand-in for the systemctl that it asks for the version. Returns its output directory."""
    systemctl, units = directory / "systemctl", directory / "units"
    systemctl.write_text(f'#!/bin/sh\necho "systemd {systemd_version} ({systemd_version}.1)"\n')
    systemctl.chmod(0o755)
    units.mkdir()
    run(unpacked / "lib/systemd/system-generators/gotunnel-generator", units, env={"PATH": f"{directory}:{os.environ['PATH']}"})
    return units


def test_generator_copies_secrets_for_systemd_249(unpacked, directory):
    drop_in = generate_units(unpacked, directory, 249) / "gotunnel-client.service.d/00-secrets.conf"
    assert " /usr/local/lib/gotunnel/copy-secrets" in drop_in.read_text()


def test_generator_does_nothing_where_systemd_can_load_a_directory(unpacked, directory):
    assert list(generate_units(unpacked, directory, 251).iterdir()) == []
