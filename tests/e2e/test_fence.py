"""What clients, probes and operators get from a fenced cluster. The simulator's scenarios cover every method."""

import grpc
import pytest

from harness.backup import wait_archived
from harness.cluster import WAIT_S, holdfastctl, status, wait_until
from harness.http1 import fetch, post
from harness.rpc import Client
from harness.standby import has_value

WATCH_KEY000_FROM_THE_START = b"\x0a\x0a\x0a\x06key000\x18\x01"
NOT_SERVING = b"\x08\x02"


def watch_open(client):
    watch = client.channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([WATCH_KEY000_FROM_THE_START]),
                                                                      timeout=WAIT_S)
    while b"text 0" not in next(watch):
        pass
    return watch


def test_a_fenced_cluster_serves_only_its_operator(archived, standby, tmp_path):
    node = archived.nodes[0]
    standby.start().wait_ready()
    with Client(node.endpoint) as client:
        watch = watch_open(client)
        assert post(node, "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "MOVED"})[0] == 200
        with pytest.raises(grpc.RpcError) as ended:
            next(watch)
        assert ended.value.code() == grpc.StatusCode.UNAVAILABLE and "fenced; use another" in ended.value.details()
        assert client.channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=WAIT_S) == NOT_SERVING

    for member in archived.nodes:
        for path in ("/readyz", "/health"):
            code, _, body = fetch(member.client_port, path)
            assert code == 503 and "is fenced" in str(body)
        for path in ("/livez", "/health?serializable=true"):
            assert fetch(member.client_port, path)[0] == 200
    health = holdfastctl(node.endpoint, "--command-timeout=3s", "endpoint", "health", check=False)
    assert health.returncode == 1 and b"is fenced" in health.stderr

    assert has_value(node, "key019", "text 19")
    holdfastctl(node.endpoint, "snapshot", "save", str(tmp_path / "fenced.db"))
    holdfastctl(node.endpoint, "member", "list")
    assert b"alarm:MOVED" in holdfastctl(node.endpoint, "alarm", "list").stdout
    wait_archived(archived)

    wait_until(lambda: "MOVED" in str(status(standby).get("errors")), "the standby did not apply the fence")
    assert has_value(standby, "key019", "text 19")
    with Client(standby.endpoint) as client:
        watch_open(client)
