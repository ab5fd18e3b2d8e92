"""The options, markers and fixtures that all system tests share. docs/development/testing.md describes them."""

import os
import shutil
import signal
from pathlib import Path

import pytest

# By itself, pytest explains failed assertions only in test modules, and not in those that they import.
pytest.register_assert_rewrite("tunnelkit", *(package.parent.name for package in Path(__file__).parent.glob("*/__init__.py")))

from labkit import packages  # noqa: E402
from tunnelkit.admin import PROGRAMS  # noqa: E402

from support import CANNOT_RUN_HERE, ROOT, logs  # noqa: E402
from support.processes import new_world, supervised, temporary_directory  # noqa: E402


def pytest_addoption(parser):
    group = parser.getgroup("gotunnel")
    group.addoption("--record", action="store_true", help="write the files in Tests/Golden instead of checking them")
    group.addoption("--lab", action="append", metavar="NAME", help="run in this Kubernetes lab only; may be repeated")
    group.addoption("--keep-lab", action="store_true", help="leave the lab up, and use one that was left up")
    group = parser.getgroup("make deb-upgrade")
    group.addoption("--from", type=Path, metavar="FILE", help="the old tarball, or any of the old packages")
    group.addoption("--to", type=Path, metavar="FILE", help="the same for the new version")
    group.addoption("--streams", type=int, default=200, metavar="N", help="lasting connections (200)")
    group.addoption("--activated", action="store_true", help="systemd holds the link port")
    group.addoption("--apt", action="store_true", help="install with apt-get instead of dpkg")


def pytest_configure():
    # Fixtures must be torn down after a timeout as after Ctrl-C, or daemons and labs would stay.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)


def pytest_collection_modifyitems(config, items):
    def is_wanted(item):
        return bool(item.get_closest_marker("recorder")) == config.getoption("record")

    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    if missing := [name for marker in item.iter_markers("needs") for name in marker.args if not shutil.which(name)]:
        pytest.skip(f"not installed: {', '.join(missing)}; run make setup")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if report.failed:
        report.sections.extend(("Logs", text) for text in logs.collect())


def pytest_terminal_summary(terminalreporter):
    # scripts/test repeats these lines in its summary.
    for report in terminalreporter.getreports("skipped"):
        reason = " ".join(report.longrepr[2].removeprefix("Skipped: ").split())
        terminalreporter.line(f"UNCHECKED {report.nodeid.removeprefix('Tests/System/')}: {reason}")
    reports = [report for report in terminalreporter.getreports("passed") if report.user_properties]
    if reports:
        terminalreporter.section("measurements")
    for report in reports:
        terminalreporter.line(report.nodeid)
        for _, line in report.user_properties:
            terminalreporter.line(f"    {line}")


def pytest_sessionfinish(session, exitstatus):
    """A run in which every test was skipped is not a pass."""
    stats = session.config.pluginmanager.get_plugin("terminalreporter").stats
    only_skips = stats.get("skipped") and not stats.get("passed")
    if only_skips and exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        session.exitstatus = CANNOT_RUN_HERE


@pytest.fixture(scope="session", autouse=True)
def neutral_environment():
    os.umask(0o022)
    # `join` would dial through this machine's proxy, and write it into the configuration.
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    # `gotunnelctl ssh` would become the user who has started the tests.
    os.environ.pop("SUDO_UID", None)


@pytest.fixture(scope="session")
def programs():
    """The directory of the programs under test: $GOTUNNEL_PROGRAMS, else bin/."""
    directory = Path(os.environ.get("GOTUNNEL_PROGRAMS", ROOT / "bin")).resolve()
    for name in PROGRAMS:
        if not (directory / name).exists():
            pytest.fail(f"{directory / name} is missing; run make build, or set GOTUNNEL_PROGRAMS", pytrace=False)
    # For the packaging scripts, which have defaults and working directories of their own.
    os.environ["GOTUNNEL_PROGRAMS"] = str(directory)
    return directory


@pytest.fixture(scope="session")
def debs(programs):
    """A directory with the packages of the server and the client."""
    with temporary_directory() as directory:
        directory.chmod(0o755)  # for apt's own user
        packages.provide(directory)
        yield directory


@pytest.fixture
def directory():
    with temporary_directory() as path:
        yield path


@pytest.fixture
def children(directory):
    """Starts processes that end with the test. Their logs are in `directory`, and are shown if the test fails."""
    with supervised(directory) as children:
        yield children


@pytest.fixture
def world(programs):
    """Empty. scripts/tunnelkit/world.py shows how to fill it."""
    with new_world(programs) as world:
        yield world


@pytest.fixture
def report(record_property):
    """Takes a line with a measurement, for the end of the output."""
    return lambda line: record_property("measurement", line)
