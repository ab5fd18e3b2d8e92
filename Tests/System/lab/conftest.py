import time

import pytest
from labkit.lab import DIRECTORY, exclusive_use, obstacle, save_logs, take_down

from support import ROOT

from . import workloads
from .bring_up import bring_up
from .labs import ONLY_ON_REQUEST, Stage

COMPLETED_SETUP = DIRECTORY / "completed-setup"
"""Holds the name of the lab that is up, for --keep-lab."""


def pytest_generate_tests(metafunc):
    """Runs each test once in each lab that its `labs` marker names."""
    marker = metafunc.definition.get_closest_marker("labs")
    assert marker, f"{metafunc.definition.nodeid} needs the marker `labs`"
    metafunc.parametrize("lab", marker.args, ids=lambda lab: lab.name, indirect=True, scope="session")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Selects labs, and orders their tests so that each lab is brought up once."""
    def is_wanted(lab):
        return lab.name in requested if requested else lab not in ONLY_ON_REQUEST

    def position(item):
        stage = max((marker.args[0] for marker in item.iter_markers("stage")), default=Stage.DEFAULT)
        file, line, _ = item.location
        return labs[item].name, stage, file, line

    labs = {item: item.callspec.params["lab"] for item in items if item.get_closest_marker("labs")}
    requested = set(config.getoption("lab") or ())
    if unknown := requested - {lab.name for lab in labs.values()}:
        raise pytest.UsageError(f"none of the selected tests runs in the lab {', '.join(sorted(unknown))}")
    selected = [item for item in labs if is_wanted(labs[item])]
    if config.getoption("keep_lab") and len({labs[item] for item in selected}) > 1:
        raise pytest.UsageError("--keep-lab needs one --lab")
    config.hook.pytest_deselected(items=[item for item in labs if item not in selected])
    items[:] = [item for item in items if item not in labs] + sorted(selected, key=position)


@pytest.fixture(scope="session")
def lab_lock():
    if reason := obstacle():
        pytest.skip(reason)
    with exclusive_use():
        yield


@pytest.fixture(scope="session")
def lab(request, lab_lock, programs):
    """Usually a cluster with gotunnel, both workers and the probes. After a failure, the hosts' logs are copied to reports/."""
    lab, keep = request.param, request.config.getoption("keep_lab")
    earlier_failures, has_passed = request.session.testsfailed, False
    try:
        if not (keep and COMPLETED_SETUP.exists() and COMPLETED_SETUP.read_text() == lab.name):
            take_down()  # what an earlier run has left
            bring_up(lab)
            COMPLETED_SETUP.write_text(lab.name)
        yield lab
        has_passed = request.session.testsfailed == earlier_failures
    finally:
        try:
            if not has_passed and DIRECTORY.exists():
                save_logs(ROOT / time.strftime("reports/kubernetes-%Y%m%d-%H%M%S") / lab.name)
        finally:
            if not keep:
                take_down()


@pytest.fixture(autouse=True)
def in_lab(lab):
    """Also a test that does not ask which lab it is in needs it to be up."""


@pytest.fixture(params=["iptables", pytest.param("nftables", marks=pytest.mark.stage(Stage.NFTABLES))])
def each_proxy_mode(request, lab):
    """Runs a test of the pod network with each mode of kube-proxy."""
    workloads.set_proxy_mode(lab, request.param)
