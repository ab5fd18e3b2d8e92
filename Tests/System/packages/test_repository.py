"""scripts/make-repository, judged by a real apt with a state of its own. The packages are empty."""

import fcntl
import getpass
import itertools
import os
import shutil

import pytest
from tunnelkit.commands import attempt, checked, run

from .repository import new_keyring

pytestmark = pytest.mark.needs("gpg", "apt-get", "apt-ftparchive")


@pytest.fixture
def keyring():
    with new_keyring() as keyring:
        yield keyring


@pytest.fixture
def key(keyring):
    return keyring.add_key("operator")


@pytest.fixture
def repository(directory):
    return directory / "web root"


@pytest.fixture
def packages(directory):
    """Makes a directory with gotunnel-common in one version. The files' names say nothing of their contents."""
    numbers = itertools.count()

    def make(version, architectures=("amd64", "arm64"), description="test"):
        target = directory / f"packages-{next(numbers)}"
        (target / "DEBIAN").mkdir(parents=True)
        for number, architecture in enumerate(architectures):
            (target / "DEBIAN/control").write_text(f"Package: gotunnel-common\nVersion: {version}\nArchitecture: {architecture}\n"
                                                   f"Maintainer: test\nDescription: {description}\n")
            run("dpkg-deb", "--build", target, directory / "built.deb")
            (directory / "built.deb").rename(target / f"gotunnel{number}.deb")
        return target

    return make


def versions(repository, architecture="amd64"):
    """Those that apt can download on a new machine with the repository's gotunnel.sources."""
    state = repository.with_name("apt")
    shutil.rmtree(state, ignore_errors=True)
    for name in "lists/partial", "etc/sources.list.d", "etc/apt.conf.d", "etc/preferences.d":
        (state / name).mkdir(parents=True)
    (state / "status").touch()
    shutil.copy(repository / "gotunnel.sources", state / "etc/sources.list.d")
    (state / "apt.conf").write_text(f"""
        Dir::Etc "{state}/etc"; Dir::State "{state}"; Dir::State::Status "{state}/status"; Dir::Cache "{state}";
        APT::Architecture "{architecture}"; APT::Architectures {{ "{architecture}"; }};
        APT::Sandbox::User "{getpass.getuser()}";""")
    options = {"env": {"APT_CONFIG": state / "apt.conf", "LC_ALL": "C"}, "cwd": state}
    update = attempt("apt-get", "update", **options)
    assert (update.returncode, update.stderr) == (0, ""), update.stderr
    found = sorted(line.split("|")[1].strip() for line in run("apt-cache", "madison", "gotunnel-common", **options).splitlines())
    for version in found:
        run("apt-get", "download", f"gotunnel-common={version}", **options)
        assert run("dpkg-deb", "--field", state / f"gotunnel-common_{version}_{architecture}.deb", "Version") == f"{version}\n"
    return found


def assert_refused(result, code, *words):
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (code, "", 1), result.stderr
    assert [word for word in words if str(word) not in result.stderr] == [], result.stderr


def test_each_architecture_keeps_its_older_versions(keyring, key, repository, packages):
    first = packages("1.0~rc1", ["amd64"])
    checked(keyring.make_repository(repository, first))
    assert (versions(repository), versions(repository, "arm64")) == (["1.0~rc1"], [])
    for directory in packages("1.1+2.gabc"), first:
        checked(keyring.make_repository(repository, directory))
        assert (versions(repository), versions(repository, "arm64")) == (["1.0~rc1", "1.1+2.gabc"], ["1.1+2.gabc"])
    assert key in keyring.gpg("--show-keys", repository / "gotunnel.asc")


def test_everyone_can_read_it_and_its_url_stays(keyring, key, repository, packages):
    first = packages("1.0")
    (first / "gotunnel0.deb").chmod(0o600)
    usual = os.umask(0o077)
    try:
        checked(keyring.make_repository(repository, first, REPOSITORY_URL="https://example.com/gotunnel"))
    finally:
        os.umask(usual)
    assert run("find", repository, "-not", "-perm", "-o=r") == ""
    checked(keyring.make_repository(repository, packages("1.1")))
    assert "URIs: https://example.com/gotunnel\n" in (repository / "gotunnel.sources").read_text()


def test_a_run_that_is_killed_at_any_step_leaves_a_valid_repository(keyring, key, repository, packages, directory):
    """The script publishes only with mv, and this mv kills it instead of making the move number $STEP."""
    checked(keyring.make_repository(directory / "before", packages("1.0"), REPOSITORY_URL=f"file:{directory}/web%20root"))
    (directory / "mv").write_text(f"""#!/bin/sh
        echo >>{directory}/moves
        if [ $(wc -l <{directory}/moves) = $STEP ]; then kill -KILL $PPID; else exec /bin/mv "$@"; fi""")
    (directory / "mv").chmod(0o755)
    newer, outcomes = packages("1.1"), set()
    for step in itertools.count(1):
        shutil.rmtree(repository, ignore_errors=True)
        shutil.copytree(directory / "before", repository)
        (directory / "moves").write_text("")
        if keyring.make_repository(repository, newer, PATH=f"{directory}:{os.environ['PATH']}", STEP=step).returncode != -9:
            break
        outcomes.add(tuple(versions(repository)))
        checked(keyring.make_repository(repository, newer))
        assert versions(repository) == ["1.0", "1.1"]
    assert outcomes == {("1.0",), ("1.0", "1.1")}


def test_apt_refuses_the_signature_of_another_key(keyring, key, repository, packages):
    checked(keyring.make_repository(repository, packages("1.0")))
    other = keyring.add_key("other")
    keyring.sign_again(repository, other)
    with pytest.raises(AssertionError, match=other[-16:]):
        versions(repository)


def test_the_key_must_be_beyond_doubt(keyring, repository, packages):
    debs = packages("1.0")
    keyring.add_key("expired", "--faked-system-time=20200101T000000", expires="1d")
    assert_refused(keyring.make_repository(repository, debs), 69, "gpg --quick-generate-key")
    one, other = keyring.add_key("operator one"), keyring.add_key("operator two")
    for name in "", "operator":
        assert_refused(keyring.make_repository(repository, debs, SIGNING_KEY=name), 64, "SIGNING_KEY", one, other)
    for name in "nobody", "expired":
        assert_refused(keyring.make_repository(repository, debs, SIGNING_KEY=name), 64, "SIGNING_KEY", name)
    assert not repository.exists()

    checked(keyring.make_repository(repository, debs, SIGNING_KEY="operator one"))
    assert_refused(keyring.make_repository(repository, debs, SIGNING_KEY=other), 78, one, "gotunnel.asc")
    (repository / "gotunnel.asc").unlink()
    assert other in checked(keyring.make_repository(repository, debs, SIGNING_KEY=other))
    assert versions(repository) == ["1.0"]


def test_a_key_that_stays_locked_publishes_nothing(keyring, repository, packages):
    (keyring.home / "gpg.conf").write_text("pinentry-mode error\n")
    (keyring.home / "gpg-agent.conf").write_text("s2k-count 65536\n")
    key = keyring.add_key("operator", passphrase="secret")
    assert_refused(keyring.make_repository(repository, packages("1.0")), 77, key, "unlock")
    assert not (repository / "dists").exists()


def test_bad_input_changes_nothing(keyring, key, repository, packages, directory):
    checked(keyring.make_repository(repository, packages("1.0")))
    newer, cut = packages("1.1"), packages("1.2")
    os.truncate(cut / "gotunnel1.deb", (cut / "gotunnel1.deb").stat().st_size - 40)
    assert_refused(keyring.make_repository(repository, cut), 65, "gotunnel1.deb", "incomplete")
    assert_refused(keyring.make_repository(repository, packages("1.0", description="other")), 65, "new VERSION")
    assert_refused(keyring.make_repository(repository, packages("1.3", ["i386"])), 65, "amd64")
    assert_refused(keyring.make_repository(repository, directory / "nothing"), 66, "make packages")
    assert_refused(keyring.make_repository(repository, newer, REPOSITORY_URL="example.com"), 64, "REPOSITORY_URL")
    assert_refused(keyring.make_repository(newer / "gotunnel0.deb", newer), 73, "cannot write")
    other_run = os.open(repository, os.O_RDONLY)
    fcntl.flock(other_run, fcntl.LOCK_EX)
    assert_refused(keyring.make_repository(repository, newer), 75, "another run")
    os.close(other_run)
    checked(keyring.make_repository(repository, packages("1.4")))
    assert versions(repository) == ["1.0", "1.4"]
