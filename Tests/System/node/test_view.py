"""The server's list and watch of Nodes, with the faults that a client of the API has to expect."""

from functools import partial
from itertools import takewhile

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.kubeapi import NODES

from .installation import CONTROLLER

pytestmark = pytest.mark.root


@pytest.fixture
def api(site):
    return site.api


def add_node(site, name):
    """Returns when the server routes to it, and therefore has a watch that works."""
    site.api.put(NODES, kubeapi.node(name, CONTROLLER))
    site.wait_for_status(f"{name}:10250", 200)


def requests_after_end_of_watch(api, count=1, abruptly=False):
    """Ends the watch of Nodes, and returns the first requests for Nodes that follow."""
    def found():
        return [request for request in api.requests[earlier:] if request.path == NODES]

    wait_for("Nodes are watched", lambda: api.is_watched(NODES))
    earlier = len(api.requests)
    api.end_watches(NODES, abruptly)
    wait_for(f"there are {count} more requests for Nodes", lambda: len(found()) >= count)
    return found()[:count]


def test_list_is_read_page_by_page(site, api):
    requests = [request for request in api.requests if request.path == NODES]
    # The first list of this site's first server, when there were five Nodes.
    pages = takewhile(lambda request: "watch" not in request.query, requests)
    assert [("continue" in page.query, page.status) for page in pages] == [(False, 200), (True, 200), (True, 200)]
    for name in ("c1", "c2", "c3", "c4", "w1"):
        site.wait_for_status(f"{name}:10250", 200)


def test_nodes_are_added_and_deleted(site, api):
    add_node(site, "added")
    api.delete(NODES, "added")
    site.wait_for_status("added:10250", 403)


def test_next_watch_starts_at_the_bookmark(site, api):
    add_node(site, "before-bookmark")
    version = api.bookmark(NODES)
    [watch] = requests_after_end_of_watch(api)
    assert watch.query.get("resourceVersion") == version


def test_410_gone_leads_to_a_new_list(site, api):
    add_node(site, "compacted")
    api.delete_and_compact(NODES, "compacted")
    site.wait_for_status("compacted:10250", 403)
    add_node(site, "after-compaction")


def test_retry_after_is_obeyed(site, api):
    # An event resets the server's own backoff, which is then much shorter than Retry-After.
    add_node(site, "before-throttling")
    api.throttled.add(NODES)
    refused, retried = requests_after_end_of_watch(api, count=2)
    assert refused.status == 429
    # A lower bound, which a slow machine cannot break.
    assert retried.time - refused.time >= api.RETRY_AFTER


def test_dropped_watch_is_resumed(site, api):
    add_node(site, "before-drop")
    version_check, watch = requests_after_end_of_watch(api, count=2, abruptly=True)
    assert (version_check.query.get("limit"), watch.query.get("watch")) == ("1", "true")
    add_node(site, "after-drop")


def test_restored_etcd_leads_to_a_new_list(site, api):
    backup = api.back_up()
    add_node(site, "after-backup")
    api.restore(backup)
    api.end_watches(NODES, abruptly=True)
    site.wait_for_status("after-backup:10250", 403)
    add_node(site, "after-restore")


def test_view_stays_in_use_while_the_api_is_down_and_catches_up(site, api):
    errors = partial(site.admin("server").counter, "gotunnel_kubernetes_errors_total")
    before = errors()
    api.stop()
    try:
        wait_for("there are more failures than the four cut watches", lambda: errors() > before + 4)
        site.open_flow_of_each_kind()
        api.put(NODES, kubeapi.node("while-down", CONTROLLER))
    finally:
        with site.sandbox.network():
            api.start()
    site.wait_for_status("while-down:10250", 200)


def test_rotated_token_is_used_without_a_reload(site, api):
    # systemd copies credentials at the start, so a token that changes has to be a file outside them.
    token_file, original = site.etc / "api-token", api.token
    token_file.write_text(original)
    with site.restarted_with("server", site.secrets / "kubeconfig", site.kubeconfig(tokenFile="/etc/gotunnel/api-token")):
        add_node(site, "before-rotation")
        api.token = "second-token"
        try:
            [refused] = requests_after_end_of_watch(api)
            token_file.write_text(api.token)
            assert refused.status == 401
            add_node(site, "after-rotation")
        finally:
            api.token = original
