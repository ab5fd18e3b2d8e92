"""hosts/replay.py, with a generated test whose programs are a list of the checks that fail for each seed."""

import json

import pytest

from hosts import replay

SAMPLE = """
import json, os, pathlib, pytest

@pytest.mark.parametrize("seed", os.environ.get("HOSTS_SEEDS", "1,2,3").split(","))
def test_generated(seed):
    fault = json.loads(pathlib.Path(os.environ["GOTUNNEL_PROGRAMS"]).read_text()).get(seed)
    assert fault != "leak"
    assert fault != "lockout"

def test_without_a_seed():
    assert "unseeded" not in pathlib.Path(os.environ["GOTUNNEL_PROGRAMS"]).read_text()
"""


@pytest.fixture
def judge(directory, monkeypatch, capfd):
    def run(now, before, base="abc123"):
        """The exit code, and the verdicts. Without `before`, the base must not be built."""
        def programs_of(commit):
            assert before is not None
            (directory / commit).write_text(json.dumps(before))
            return directory / commit

        (directory / "now").write_text(json.dumps(now))
        code = replay.run(["/usr/bin/pytest-3", "test_sample.py"], base, programs_of)
        return code, [line for line in capfd.readouterr().out.splitlines() if line.startswith(("OLDER FAULT", "REGRESSION"))]

    (directory / "test_sample.py").write_text(SAMPLE)
    monkeypatch.chdir(directory)
    monkeypatch.setenv("GOTUNNEL_PROGRAMS", str(directory / "now"))
    monkeypatch.delenv("HOSTS_SEEDS", raising=False)
    return run


OLDER = "OLDER FAULT HOSTS_SEEDS=2 fails at the same check with the programs of abc123"


def test_seeds_that_pass_need_no_base(judge):
    assert judge({}, None) == (0, [])


def test_an_older_fault_is_named_and_does_not_fail_the_run(judge):
    assert judge({"2": "leak"}, {"2": "leak"}) == (0, [OLDER])


def test_an_older_fault_does_not_hide_a_regression(judge):
    regression = "REGRESSION HOSTS_SEEDS=3 passes with the programs of abc123"
    assert judge({"2": "leak", "3": "leak"}, {"2": "leak"}) == (1, [OLDER, regression])
    assert judge({"2": "leak", "": "unseeded"}, {"2": "leak"}) == (1, [OLDER])


def test_another_failure_of_the_same_seed_is_a_regression(judge):
    assert judge({"2": "leak"}, {"2": "lockout"}) == (1, ["REGRESSION HOSTS_SEEDS=2 fails elsewhere with the programs of abc123"])


def test_without_a_base_every_failure_counts(judge):
    assert judge({"2": "leak"}, None, base=None) == (1, [])


@pytest.mark.parametrize("name", ["", "0" * 40, "no-such-branch"])
def test_a_base_that_the_clone_lacks_is_none(name, monkeypatch):
    monkeypatch.setenv("GOTUNNEL_BASE", name)
    assert replay.base_commit() is None
