"""Manually raised alarms: what they block, where they are reported, and disarming them."""

import json
import urllib.error
import urllib.request

import pytest

from harness.cluster import Cluster, etcdctl, status, wait_until
from harness.rpc import alarm, pb


@pytest.fixture(scope="module")
def pair():
    with Cluster(3) as cluster:
        yield cluster.start()


def health(node, query=""):
    try:
        with urllib.request.urlopen(f"{node.client_url}/health{query}") as response:
            return json.loads(response.read())
    except urllib.error.HTTPError as e:
        return json.loads(e.read())


def test_nospace_alarm_rejects_puts_until_it_is_disarmed(pair):
    node = pair.nodes[1]
    etcdctl(node.endpoint, "put", "k", "v")
    member = status(node)["header"]["member_id"]
    raised = alarm(node, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, member)
    assert [(a.memberID, a.alarm) for a in raised] == [(member, pb.NOSPACE)]
    refused = etcdctl(pair.endpoints, "put", "k", "w", check=False)
    assert b"etcdserver: mvcc: database space exceeded" in refused.stderr
    refused = etcdctl(pair.endpoints, "lease", "grant", "60", check=False)
    assert b"etcdserver: mvcc: database space exceeded" in refused.stderr
    assert etcdctl(pair.endpoints, "get", "k", "--print-value-only").stdout == b"v\n"
    assert etcdctl(pair.endpoints, "del", "k").stdout == b"1\n"
    listed = etcdctl(pair.nodes[0].endpoint, "alarm", "list").stdout.decode()
    assert listed == f"memberID:{member} alarm:NOSPACE \n"
    wait_until(lambda: status(pair.nodes[2]).get("errors") == [f"memberID:{member} alarm:NOSPACE "],
               "the third member does not report the alarm")
    assert health(node) == {"health": "false", "reason": "ALARM NOSPACE"}
    assert health(node, "?exclude=NOSPACE")["health"] == "true"
    assert etcdctl(pair.endpoints, "alarm", "disarm").stdout.decode() == listed
    etcdctl(pair.endpoints, "put", "k", "w")
    assert etcdctl(pair.endpoints, "alarm", "list").stdout == b""


def test_requests_for_an_unknown_alarm_return_nothing(pair):
    node = pair.nodes[0]
    assert len(alarm(node, pb.AlarmRequest.ACTIVATE, pb.NONE)) == 0
    assert len(alarm(node, pb.AlarmRequest.DEACTIVATE, pb.NOSPACE, 5)) == 0
    assert len(alarm(node, pb.AlarmRequest.GET, pb.NONE)) == 0
