"""The Watch semantics that etcd's clients rely on, tested with raw messages and with etcdctl."""

import base64
import contextlib
import json
import os
import queue
import subprocess
import urllib.request

import grpc
import pytest

from harness import etcdrpc as pb
from harness.auth import DENIED, EMPTY, FLAGS, LOG_IN_AGAIN, READ, User, create_users, permit
from harness.cluster import Cluster, wait_until
from harness.faults import flush
from harness.http2 import AttackScenario
from harness.metrics import MB, metric, watches
from harness.rpc import DEADLINE_S, SMALL_WINDOW, Client, Delete, Put, prefix_end, txn

PUT, DELETE = 0, 1
NOPUT, NODELETE = 0, 1

# Wire encodings of fields that are newer than the stubs.
WATCH_ID_7, FRAGMENT = b"\x38\x07", b"\x40\x01"
PROGRESS_REQUEST = b"\x1a\x00"


class Stream:
    """One gRPC watch stream. The stream's deadline bounds every wait."""

    def __init__(self, client, metadata=None):
        self.requests = queue.Queue()
        self.call = pb.WatchStub(client.channel).Watch(
            iter(self.requests.get, None), timeout=DEADLINE_S, metadata=metadata)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.requests.put(None)
        self.call.cancel()

    def next(self):
        return next(self.call)

    def status(self):
        """Expects the end of the stream."""
        with pytest.raises(grpc.RpcError) as ended:
            self.next()
        return ended.value.code().name, ended.value.details()

    def try_create(self, newer=b"", **options):
        """Sends a create request, and returns the response."""
        request = pb.WatchCreateRequest(**options)
        request.MergeFromString(newer)
        self.requests.put(pb.WatchRequest(create_request=request))
        return self.next()

    def create(self, newer=b"", **options):
        response = self.try_create(newer, **options)
        assert response.created and not response.canceled
        return response

    def cancel(self, watch_id):
        self.requests.put(pb.WatchRequest(
            cancel_request=pb.WatchCancelRequest(watch_id=watch_id)))

    def events(self, count):
        """Returns `count` events as (type, key, value, revision), however they are split among responses."""
        found = []
        while len(found) < count:
            found += [(e.type, e.kv.key, e.kv.value, e.kv.mod_revision)
                      for e in self.next().events]
        assert len(found) == count
        return found


@pytest.fixture
def stream(client):
    with Stream(client) as stream:
        yield stream


def test_key_and_prefix(client, stream, prefix):
    a, b = prefix + b"a", prefix + b"b"
    one = stream.create(key=a)
    many = stream.create(key=prefix, range_end=prefix_end(prefix))
    assert (one.watch_id, many.watch_id) == (0, 1)
    assert one.header.revision == client.revision()
    revision = client.put(b, b"1").header.revision
    response = stream.next()
    assert (response.watch_id, response.header.revision) == (1, revision)
    assert [e.kv.key for e in response.events] == [b]
    client.put(a, b"2")
    assert {stream.next().watch_id, stream.next().watch_id} == {0, 1}
    client.delete(a)
    event = stream.next().events[0]
    assert (event.type, event.kv.key, event.kv.value) == (DELETE, a, b"")
    assert (event.kv.mod_revision, event.kv.version, event.kv.create_revision) == (
        client.revision(), 0, 0)


def test_from_the_past(client, stream, prefix):
    first = client.put(prefix, b"0").header.revision
    for i in range(1, 300):
        client.put(prefix, b"%d" % i)
    stream.create(key=prefix, start_revision=first)
    assert stream.events(300) == [(PUT, prefix, b"%d" % i, first + i) for i in range(300)]
    client.put(prefix, b"live")
    assert stream.events(1)[0][2] == b"live"


def test_from_the_future(client, stream, prefix):
    now = client.put(prefix, b"0").header.revision
    stream.create(key=prefix, start_revision=now + 3)
    for i in range(1, 5):
        client.put(prefix, b"%d" % i)
    assert stream.events(2) == [(PUT, prefix, b"3", now + 3), (PUT, prefix, b"4", now + 4)]


def test_a_transaction_arrives_in_one_response(client, stream, prefix):
    stream.create(key=prefix, range_end=prefix_end(prefix), prev_kv=True)
    client.put(prefix + b"b", b"old")
    assert not stream.next().events[0].HasField("prev_kv")
    client.send(txn(success=[Put(key=prefix + b"a", value=b"1"), Delete(key=prefix + b"b"),
                             Put(key=prefix + b"c")]))
    events = stream.next().events
    assert [(e.type, e.kv.key[len(prefix):]) for e in events] == [
        (PUT, b"a"), (DELETE, b"b"), (PUT, b"c")]
    assert [e.prev_kv.value for e in events] == [b"", b"old", b""]


def test_filters(client, stream, prefix):
    puts = stream.create(key=prefix, filters=[NODELETE]).watch_id
    deletes = stream.create(key=prefix, filters=[NOPUT]).watch_id
    client.put(prefix)
    client.delete(prefix)
    seen = [stream.next(), stream.next()]
    assert [(r.watch_id, r.events[0].type) for r in seen] == [(puts, PUT), (deletes, DELETE)]


def test_ids_and_invalid_requests(client, stream, prefix):
    assert stream.create(WATCH_ID_7, key=prefix).watch_id == 7
    for refused, reason in [
            (dict(newer=WATCH_ID_7, key=prefix), "mvcc: duplicate watch ID provided on the WatchStream"),
            (dict(key=b"b", range_end=b"a"), "mvcc: watcher range is empty"),
            (dict(key=b"b", start_revision=-1),
             "etcdserver: mvcc: required revision has been compacted")]:
        response = stream.try_create(**refused)
        assert response.created and response.canceled
        assert (response.watch_id, response.cancel_reason) == (-1, reason)
    stream.cancel(99)  # an unknown ID gets no response
    stream.cancel(7)
    response = stream.next()
    assert (response.watch_id, response.canceled, response.created) == (7, True, False)
    client.put(prefix)
    assert stream.create(WATCH_ID_7, key=prefix).watch_id == 7


@pytest.mark.smoke
def test_compacted(client, stream, prefix):
    """A deletion at the compacted revision is still delivered (etcd issues 18089 and 19179)."""
    first = client.put(prefix, b"0").header.revision
    deletion = client.delete(prefix).header.revision
    client.put(prefix + b"other")
    client.compact(deletion, physical=True)
    lost = stream.create(key=prefix, start_revision=first).watch_id
    response = stream.next()
    assert (response.watch_id, response.canceled, response.compact_revision) == (lost, True, deletion)
    stream.create(key=prefix, start_revision=deletion)
    assert stream.events(1) == [(DELETE, prefix, b"", deletion)]


def test_slow_client_loses_nothing(client, stream, prefix):
    """The client reads nothing while more events arrive than the server buffers for it."""
    stream.create(key=prefix)
    value = b"v" * 100_000
    first = client.put(prefix, value).header.revision
    for _ in range(99):
        client.put(prefix, value)
    assert [e[3] for e in stream.events(100)] == list(range(first, first + 100))


def test_requests_are_answered_while_a_large_event_is_queued(cluster, client, prefix):
    with Client(cluster.nodes[0].endpoint, SMALL_WINDOW) as slow, Stream(slow) as stream:
        client.put(prefix, bytes(1 << 20))
        revision = slow.put(prefix, bytes(1 << 20)).header.revision
        events = metric(cluster.nodes[0], "etcd_debugging_mvcc_events_total")
        stream.create(key=prefix, prev_kv=True, start_revision=revision)
        wait_until(lambda: metric(cluster.nodes[0], "etcd_debugging_mvcc_events_total") > events)
        stream.cancel(0)
        wait_until(lambda: metric(cluster.nodes[0], "etcd_debugging_mvcc_watcher_total") == 0)
        assert stream.next().events and stream.next().canceled
        stream.create(key=prefix)


def test_many_watches_on_a_stream(client, stream, prefix):
    keys = [prefix + b"%04d" % i for i in range(1000)]
    ids = {stream.create(key=key).watch_id: key for key in keys}
    assert len(ids) == 1000
    for key in keys[::100]:
        client.put(key)
        response = stream.next()
        assert ids[response.watch_id] == response.events[0].kv.key == key


def test_large_values_reach_every_watch(client, stream, prefix):
    """The events borrow their values, and delivering them takes several turns."""
    ids = {stream.create(key=prefix, prev_kv=True).watch_id for _ in range(50)}
    previous = b""
    for value in b"abc" * 20_000, b"", bytes(range(256)) * 300, b"small":
        client.put(prefix, value)
        responses = [stream.next() for _ in ids]
        assert {r.watch_id for r in responses} == ids
        assert {(r.events[0].kv.value, r.events[0].prev_kv.value) for r in responses} == {(value, previous)}
        previous = value


def test_large_transaction_in_fragments(client, stream, prefix):
    """A fragment is about as large as the request limit. Without fragmentation, one response has it all."""
    whole = stream.create(key=prefix, range_end=prefix_end(prefix), prev_kv=True,
                          filters=[NOPUT]).watch_id
    fragmented = stream.create(FRAGMENT, key=prefix, range_end=prefix_end(prefix), prev_kv=True,
                               filters=[NOPUT]).watch_id
    for i in range(40):
        client.put(prefix + b"%d" % i, b"v" * 100_000)
    client.delete(prefix, range_end=prefix_end(prefix))
    counts = {whole: [], fragmented: []}
    while sum(map(sum, counts.values())) < 80:
        response = stream.next()
        counts[response.watch_id].append(len(response.events))
    assert counts[whole] == [40] and len(counts[fragmented]) == 2


def test_large_revision_over_json(cluster, client, prefix):
    """The revision is copied over several turns, and the gateway must not read it before it is complete."""
    values = [b"%d" % i * 1_000_000 for i in range(8)]
    for i, value in enumerate(values):
        client.put(prefix + b"%d" % i, value)
    revision = client.delete(prefix, range_end=prefix_end(prefix)).header.revision
    create = {"key": base64.b64encode(prefix).decode(), "prev_kv": True, "start_revision": revision,
              "range_end": base64.b64encode(prefix_end(prefix)).decode()}
    with urllib.request.urlopen(cluster.nodes[0].client_url + "/v3/watch", timeout=DEADLINE_S,
                                data=json.dumps({"create_request": create}).encode()) as response:
        assert json.loads(response.readline())["result"]["created"]
        events = json.loads(response.readline())["result"]["events"]
    assert [base64.b64decode(e["prev_kv"]["value"]) for e in events] == values


def test_search_for_a_free_watch_id_is_bounded(stream, prefix):
    taken = 5000
    for watch_id in range(1, taken + 1):
        request = pb.WatchCreateRequest(key=prefix)
        request.MergeFromString(b"\x38" + bytes([watch_id & 127 | 128, watch_id >> 7]))
        stream.requests.put(pb.WatchRequest(create_request=request))
    assert [stream.next().watch_id for _ in range(taken)] == list(range(1, taken + 1))
    assert stream.create(key=prefix).watch_id == 0
    assert stream.create(key=prefix).watch_id > taken + 1


def test_progress_of_a_stream(client, stream, prefix):
    """kube-apiserver relies on this: no earlier event is still to come, on any watch of the stream."""
    stream.create(key=prefix)
    stream.create(key=prefix + b"other")
    revision = client.put(prefix).header.revision
    stream.requests.put(pb.WatchRequest.FromString(PROGRESS_REQUEST))
    assert stream.next().events[0].kv.mod_revision == revision
    progress = stream.next()
    assert (progress.watch_id, len(progress.events)) == (-1, 0)
    assert progress.header.revision >= revision


def test_progress_at_intervals():
    with Cluster(1, ["--watch-progress-notify-interval=100ms"]) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client, Stream(client) as stream:
            stream.create(key=b"k", progress_notify=True)
            revision = client.put(b"other").header.revision
            while True:
                response = stream.next()
                assert not response.events
                if response.header.revision == revision:
                    break


@pytest.mark.smoke
def test_a_watch_survives_a_failover():
    """A watch survives the loss of one member. After the loss of quorum it fails, if its client requires a
    leader."""
    with Cluster(3) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client, Stream(client) as stream, \
                Stream(client, metadata=[("hasleader", "true")]) as requires_leader:
            stream.create(key=b"k")
            requires_leader.create(key=b"k")
            client.put(b"k", b"1")
            cluster.nodes[1].kill()
            while True:
                try:
                    client.send(Put(key=b"k", value=b"2"), timeout_s=2)
                    break
                except grpc.RpcError:
                    pass
            while stream.events(1)[0][2] != b"2":
                pass
            cluster.nodes[2].kill()
            with pytest.raises(grpc.RpcError) as ended:
                while True:
                    requires_leader.next()
            assert (ended.value.code().name, ended.value.details()) == (
                "UNAVAILABLE", "etcdserver: no leader")


def test_shutdown_closes_watches():
    """SIGTERM does not wait for watches."""
    with Cluster(1) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client, Stream(client) as stream:
            stream.create(key=b"k")
            cluster.nodes[0].stop()
            with pytest.raises(grpc.RpcError) as ended:
                stream.next()
            assert ended.value.code().name == "UNAVAILABLE"


def test_etcdctl(cluster, client, prefix):
    """etcdctl's own watch, from a given revision, as JSON."""
    first = client.put(prefix + b"a", b"1").header.revision
    client.put(prefix + b"b", b"2")
    process = subprocess.Popen(
        ["etcdctl", "--endpoints", cluster.nodes[0].endpoint, "watch", "--prefix", prefix.decode(),
         "--rev", str(first), "-w", "json"], stdout=subprocess.PIPE, env={"ETCDCTL_API": "3"})
    try:
        events = []
        while len(events) < 2:
            events += json.loads(process.stdout.readline())["Events"]
        assert [e["kv"]["mod_revision"] for e in events] == [first, first + 1]
    finally:
        process.kill()
        process.communicate()


def test_json_gateway(cluster, client, prefix):
    """One line per response, as etcd3gw and curl expect."""
    request = {"create_request": {"key": base64.b64encode(prefix).decode()}}
    with urllib.request.urlopen(cluster.nodes[0].client_url + "/v3/watch",
                                json.dumps(request).encode(), DEADLINE_S) as response:
        assert json.loads(response.readline())["result"]["created"]
        for value in [b"1", b"2"]:
            client.put(prefix, value)
            events = json.loads(response.readline())["result"]["events"]
            assert base64.b64decode(events[0]["kv"]["value"]) == value


def test_more_matches_than_a_live_batch_holds():
    """All watchers then read the revision from history, and none misses or repeats an event."""
    ranges, keys = 1100, 2000  # their product is above HUB_MATCHES_MAX
    names = [b"k%04d" % i for i in range(keys)]
    with Cluster(1) as cluster:
        cluster.start()
        with Client(cluster.nodes[0].endpoint) as client:
            for first in range(0, keys, 100):
                client.send(txn(success=[Put(key=key) for key in names[first:first + 100]]))
            with Stream(client) as unread, Stream(client) as watcher:
                for i in range(ranges):
                    unread.create(key=b"k", range_end=b"l%04d" % i)
                watcher.create(key=b"k", range_end=b"l")
                client.delete(b"k", range_end=b"l")
                client.put(b"k")
                assert [event[1] for event in watcher.events(keys + 1)] == names + [b"k"]


# ---- large revisions (L3) ----

LARGE_KEYS = [b"k%03d" % i for i in range(200)]


def value_of(key):
    return key * 25_000


@pytest.fixture
def small_node():
    """Its keys have more than its memory for responses."""
    with Cluster(1, [f"--max-response-memory-bytes={16 * MB}", *FLAGS]) as cluster, \
            Client(cluster.start().endpoints) as client:
        for key in LARGE_KEYS:
            client.put(key, value_of(key))
        yield cluster.nodes[0]


def assert_deleted(events, keys):
    is_equal = [(e.type, e.kv.key, e.prev_kv.value) for e in events] == [(DELETE, k, value_of(k)) for k in keys]
    assert is_equal  # pytest would take minutes to show a difference


def pause_in_large_revision(node, client, stream):
    """Returns the revision once the member has to wait for the client."""
    stream.create(key=b"k", range_end=b"l", prev_kv=True)
    revision = client.delete(b"k", range_end=b"l").header.revision
    wait_until(lambda: metric(node, "holdfast_response_bytes") > 0)
    return revision


@pytest.mark.tsan
@pytest.mark.parametrize("fragment", [False, True])
@pytest.mark.parametrize("is_flushed", [False, True])
def test_a_revision_may_exceed_the_memory(small_node, fragment, is_flushed):
    with Client(small_node.endpoint) as client, Stream(client) as stream:
        revision = client.delete(b"k", range_end=b"l").header.revision
        client.put(b"k100")
        if is_flushed:
            flush(small_node)
        stream.create(key=b"k010", range_end=b"k190", prev_kv=True, start_revision=revision, fragment=fragment)
        responses = [stream.next()]
        while responses[-1].fragment:
            responses.append(stream.next())
        assert (len(responses) > 1, {r.header.revision for r in responses}) == (fragment, {revision})
        assert_deleted([e for r in responses for e in r.events], LARGE_KEYS[10:190])
        assert stream.events(1) == [(PUT, b"k100", b"", revision + 1)]


def test_a_paused_large_revision_holds_up_only_its_stream(small_node):
    with Client(small_node.endpoint, SMALL_WINDOW) as client, Stream(client) as stream:
        other = stream.create(key=b"other").watch_id
        pause_in_large_revision(small_node, client, stream)
        stream.cancel(other + 1)
        stream.requests.put(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"new")))
        revision = client.put(b"other", bytes(MB)).header.revision
        assert len(client.get(b"other")) == MB
        flush(small_node)
        client.compact(revision)
        assert metric(small_node, "holdfast_response_bytes") < 2 * MB
        wait_until(lambda: metric(small_node, "etcd_mvcc_db_open_read_transactions") == 0)
        assert_deleted(stream.next().events, LARGE_KEYS)
        rest = [stream.next() for _ in range(3)]
        assert sorted((r.created, r.canceled, len(r.events)) for r in rest) == [
            (False, False, 1), (False, True, 0), (True, False, 0)]
        wait_until(lambda: watches(small_node) == 2)


def test_a_compaction_does_not_overtake_a_watch_that_was_current(small_node):
    """The second watch has to wait for the first, and the put for both."""
    with Client(small_node.endpoint, SMALL_WINDOW) as client, Stream(client) as stream, Stream(client) as late:
        stream.create(key=b"k", range_end=b"l", prev_kv=True)
        deletion = pause_in_large_revision(small_node, client, stream)
        client.put(b"k000")
        revision = client.put(b"other").header.revision
        client.compact(revision)
        flush(small_node)
        late.create(key=b"k000", start_revision=deletion)
        assert late.next().compact_revision == revision
        responses = []
        for _ in range(4):
            responses.append(stream.next())
            assert not responses[-1].canceled
        responses.sort(key=lambda r: (r.watch_id, r.header.revision))
        for deleted, put in responses[:2], responses[2:]:
            assert_deleted(deleted.events, LARGE_KEYS)
            assert [e.kv.mod_revision for e in put.events] == [deletion + 1]
        client.compact(client.put(b"other").header.revision, physical=True)
        assert metric(small_node, "holdfast_read_pins_revoked_total") == 0


def test_a_large_event_does_not_wait_for_paused_watchers(small_node):
    """They are due several times the memory for responses."""
    values = {b"a1": os.urandom(MB), b"a2": b"small", b"a3": b"compressible" * 20_000}
    with Client(small_node.endpoint, SMALL_WINDOW) as lazy, Client(small_node.endpoint) as client, \
            contextlib.ExitStack() as stack:
        streams = [stack.enter_context(Stream(c)) for c in [lazy] * 40 + [client]]
        for i, stream in enumerate(streams):
            stream.create(key=b"a", range_end=b"b", fragment=i % 2 == 1)
        revision = client.send(txn(success=[Put(key=k, value=v) for k, v in values.items()])).header.revision
        for stream in reversed(streams):
            responses = [stream.next()]
            while responses[-1].fragment:
                responses.append(stream.next())
            is_intact = [(e.kv.key, e.kv.value) for r in responses for e in r.events] == list(values.items())
            assert (is_intact, responses[-1].header.revision) == (True, revision)
        assert metric(small_node, "holdfast_responses_evicted_total") == 0


def test_a_large_revision_that_loses_its_pin_can_be_retried(small_node):
    with Client(small_node.endpoint, SMALL_WINDOW) as client, Stream(client) as stream:
        pause_in_large_revision(small_node, client, stream)
        client.compact(client.put(b"other").header.revision, physical=True)
        assert stream.status()[0] == "UNAVAILABLE"


def test_revoking_the_permission_ends_a_large_revision(small_node):
    create_users(small_node.endpoint).channel.close()
    with User(small_node.endpoint, "root", "root's") as root, User(small_node.endpoint, "ann", "ann's") as ann, \
            Client(small_node.endpoint, SMALL_WINDOW) as client, Stream(client, ann.metadata) as stream:
        permit(root, "ann", READ, b"k", b"l")
        stream.create(key=b"k", range_end=b"l", prev_kv=True)
        client.send(Delete(key=b"k", range_end=b"l"), metadata=root.metadata)
        wait_until(lambda: metric(small_node, "holdfast_response_bytes") > 0)
        root.call(root.auth.UserRevokeRole, pb.AuthUserRevokeRoleRequest(name="ann", role="ann"))
        assert stream.status()[0] == "UNAVAILABLE"


@pytest.mark.parametrize("count", [50, len(LARGE_KEYS)])
def test_a_json_watch_gets_a_large_revision_whole_or_ends_as_compacted(small_node, count):
    def encoded(key):
        return base64.b64encode(key).decode()
    body = json.dumps({"create_request": {"key": encoded(b"k"), "range_end": encoded(b"l"), "prev_kv": True}})
    with Client(small_node.endpoint) as client, \
            urllib.request.urlopen(small_node.client_url + "/v3/watch", body.encode(), DEADLINE_S) as response:
        assert json.loads(response.readline())["result"]["created"]
        revision = client.delete(b"k", range_end=b"k%03d" % count).header.revision
        result = json.loads(response.readline())["result"]
    if count < len(LARGE_KEYS):
        assert [e["prev_kv"]["key"] for e in result["events"]] == [encoded(key) for key in LARGE_KEYS[:count]]
    else:
        assert (result["canceled"], int(result["compact_revision"])) == (True, revision + 1)


def test_events_wait_for_response_memory(small_node):
    with Client(small_node.endpoint) as client, Stream(client) as stream:
        stream.create(key=b"other")
        with AttackScenario(small_node) as scenario:
            scenario.attacker().rpc(1, "KV/Txn", txn(success=[pb.RangeRequest(key=b"k", range_end=b"k125")]))
            wait_until(lambda: metric(small_node, "holdfast_response_bytes") > 10 * MB)
            client.put(b"other", bytes(MB))
            wait_until(lambda: metric(small_node, "holdfast_responses_delayed_total") > 0)
        assert len(stream.events(1)[0][2]) == MB


def test_enabling_authentication_interrupts_watches():
    with Cluster(1, FLAGS) as cluster, Client(cluster.start().endpoints) as client, Stream(client) as stream:
        stream.create(key=b"both")
        create_users(cluster.endpoints).channel.close()
        assert stream.status() == ("UNAVAILABLE", EMPTY[1])


@pytest.mark.parametrize("cause", ["auth enable", "shutdown"])
def test_a_quiet_watch_can_resume_past_a_compaction(cause):
    with Cluster(1, FLAGS) as cluster, Client(cluster.start().endpoints) as client, Stream(client) as stream:
        stream.create(key=b"quiet")
        revision = [client.put(b"other", b"").header.revision for _ in range(3)][-1]
        client.kv.Compact(pb.CompactionRequest(revision=revision))
        if cause == "shutdown":
            cluster.nodes[0].stop()
        else:
            create_users(cluster.endpoints).channel.close()
        progress = stream.next()
        assert (progress.watch_id, progress.canceled) == (0, False) and progress.header.revision >= revision
        assert stream.status()[0] == "UNAVAILABLE"


def test_a_watch_is_retried_if_the_member_does_not_know_the_token_key_yet():
    """A cluster without a login stands in for a member that has not applied the first one."""
    with Cluster(1, FLAGS) as ahead, Cluster(1, FLAGS) as behind:
        create_users(ahead.start().endpoints).channel.close()
        with User(ahead.endpoints, "ann", "ann's") as ann, create_users(behind.start().endpoints) as client, \
                Stream(client, ann.metadata) as stream:
            stream.requests.put(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"r")))
            assert stream.status() == LOG_IN_AGAIN


def test_a_stream_keeps_its_login_when_its_token_is_outdated():
    jwt = "jwt,sign-method=RS256,priv-key=tests/fixtures/jwt/rsa.pem,ttl=10m"
    with Cluster(1, [*FLAGS, "--auth-token", jwt]) as cluster:
        create_users(cluster.start().endpoints).channel.close()
        with User(cluster.endpoints, "root", "root's") as root, User(cluster.endpoints, "ann", "ann's") as ann, \
                Stream(ann, ann.metadata) as stream:
            stream.create(key=b"r1")
            root.call(root.auth.RoleAdd, pb.AuthRoleAddRequest(name="new"))
            with Stream(ann, ann.metadata) as later:
                assert DENIED[1] in later.try_create(key=b"w").cancel_reason
                later.create(key=b"r2")
            stream.create(key=b"r2")
            assert DENIED[1] in stream.try_create(key=b"w").cancel_reason
