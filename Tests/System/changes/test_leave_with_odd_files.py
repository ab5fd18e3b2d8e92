"""A machine can leave whatever its files hold."""

import pytest

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def test_a_comment_in_latin_1_does_not_keep_a_worker_from_leaving(world):
    world.host("c1", "203.0.113.11")
    world.host("w1", "192.0.2.7")
    world.init("c1")
    world.join("w1")
    file = world["w1"].configuration
    file.write_bytes("# f\u00fcr\n".encode("latin-1") + file.read_bytes())
    world.must("w1", "leave")
    assert world["c1"].ctl("enrolment", "list")["workers"] == []
