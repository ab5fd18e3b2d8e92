"""Additions pass; a removed or renamed name fails."""

import json

import pytest

from support import GOLDEN, releases
from support.cluster import MixedCluster
from support.processes import supervised, temporary_directory

from .observation import observe

RELEASED_FILES = [
    path.relative_to(GOLDEN)
    for pattern in ("*.txt", "*.json", "admin/*.json")
    for path in sorted(GOLDEN.glob(f"[0-9]*/{pattern}"))
]
REMOVED = {
    "# TYPE gotunnel_event_loop_idle_turns_total counter",
    "gotunnel_event_loop_idle_turns_total",
    'gotunnel_flows_ended_total{reason="unsupported"}',
}
"""Names that 0.8.0 still writes, although they have a meaning only beside older programs."""


@pytest.fixture(scope="module")
def written(programs):
    with temporary_directory() as directory, supervised(directory) as children:
        return observe(MixedCluster(directory, programs, children))


def key_paths(value, path=""):
    if isinstance(value, dict):
        for key, child in value.items():
            yield f"{path}.{key}"
            yield from key_paths(child, f"{path}.{key}")
    elif isinstance(value, list):
        for child in value:
            yield from key_paths(child, f"{path}[]")


def names_in(file, content):
    return set(content.decode().splitlines() if file.endswith(".txt") else key_paths(json.loads(content)))


@pytest.mark.parametrize("released", RELEASED_FILES, ids=str)
def test_every_released_name_is_still_written(written, released):
    file = "/".join(released.parts[1:])
    assert names_in(file, (GOLDEN / released).read_bytes()) - names_in(file, written[file]) - REMOVED == set()


def test_each_compatible_release_has_every_file(written):
    compared = {file for file in written if file.endswith((".txt", ".json"))}
    for release in releases.COMMITS:
        assert {file for file in compared if not (GOLDEN / release / file).exists()} == set(), release


@pytest.mark.recorder
def test_record(written):
    release = GOLDEN / json.loads(written["admin/server-status.json"])["version"]
    for file, content in written.items():
        (release / file).parent.mkdir(parents=True, exist_ok=True)
        (release / file).write_bytes(content)
