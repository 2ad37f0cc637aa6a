"""du, the busy clients in top, doctor's culprit and the warning of snapshot save. The arithmetic has unit tests."""

import base64
import json
import os

from harness.auth import FLAGS, User, create_users
from harness.cluster import Cluster, holdfastctl, wait_until
from harness.http1 import fetch
from harness.rpc import Client, Put, pb, send_all, txn

ROOT = ("--user", "root:root's")
ANN = ("--user", "ann:ann's")


def report(endpoint, *words):
    return json.loads(holdfastctl(endpoint, *words, "-w", "json", check=False).stdout)


def by_prefix(rows):
    return {base64.b64decode(row["prefix"]): row for row in rows}


def test_du_and_the_size_of_a_snapshot(tmp_path):
    with Cluster(1) as cluster:
        node, = cluster.start().nodes
        with Client(node.endpoint) as client:
            many = [txn(success=[Put(key=b"/r/pods/%03d/%03d" % (i, k)) for k in range(125)]) for i in range(560)]
            assert send_all(client.kv.Txn, many) == len(many)  # for more than one slice of the scan
            assert not holdfastctl(node.endpoint, "snapshot", "save", tmp_path / "small").stderr
            for _ in range(20):
                revision = client.put(b"/r/hot\x1b", b"x" * 1_000_000).header.revision
        node.stop()  # the flush compresses the values
        node.flags += ["--quota-backend-bytes", str(16 << 20)]
        node.start().wait_ready()

        found = report(node.endpoint, "du", "/r/")
        assert [(name, row["keys"], row["live_bytes"], row["history_bytes"])
                for name, row in by_prefix(found["children"]).items()] == [
            (b"/r/hot\x1b", 1, 1_000_007, 19 * 1_000_007), (b"/r/pods/", 70_000, 70_000 * 15, 0)]
        assert list(by_prefix(found["most_history"])) == [b"/r/hot\x1b"]
        assert found["store_bytes"] < found["quota_bytes"] < found["uncompressed_bytes"]
        assert b"\n  /r/hot\\x1b " in holdfastctl(node.endpoint, "du").stdout
        assert b"\n(558 more) " in holdfastctl(node.endpoint, "du", "/r/pods/", "--limit=2").stdout
        saved = holdfastctl(node.endpoint, "snapshot", "save", tmp_path / "large")
        assert b"exceeds the quota of 17 MB" in saved.stderr

        holdfastctl(node.endpoint, "compaction", str(revision))
        assert report(node.endpoint, "du")["history_bytes"] == 0


def test_only_root_learns_who_is_busy(tmp_path):
    with Cluster(3, [*FLAGS, "--quota-backend-bytes", str(16 << 20)]) as cluster:
        first, second, third = cluster.start().nodes
        create_users(first.endpoint).channel.close()
        with User(second.endpoint, "ann", "ann's") as writer, User(third.endpoint, "ann", "ann's") as reader:
            watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"both"))
            events = reader.watch.Watch(iter([watch]), metadata=reader.metadata)
            assert next(events).created
            writer.put(b"both", b"x" * 5000)
            assert next(events).events
            for _ in range(20):
                reader.prefix(b"rows/")
            writer.send(txn(success=[Put(key=b"w/batch/1%d" % i, value=b"x" * 60_000) for i in range(10)]))
            for i in range(67):
                writer.send(txn(success=[Put(key=b"w/index"), Put(key=b"w/logs/%d" % i, value=os.urandom(200_000))]))

        top = report(first.endpoint, "top", "--interval=100ms", *ROOT)
        ann, prefixes = top["clients"][0], by_prefix(top["prefixes"])
        assert (ann["user"], ann["address"], ann["requests"], ann["watches"]) == ("ann", "127.0.0.1", 90, 1)
        assert prefixes[b"rows/"]["requests"] == 20 and prefixes[b"both"]["sent_bytes"] > 5000
        assert sum(row["written_bytes"] for name, row in prefixes.items() if name.startswith(b"w/logs/")) > 13_400_000
        assert prefixes[b"w/batch/"]["written_bytes"] > 600_000
        assert b"\nann at 127.0.0.1 " in holdfastctl(first.endpoint, "top", "--interval=100ms", *ROOT).stdout

        culprit = b'Most of the growth is under "w/logs/". Top writer: ann at 127.0.0.1, with 14 MB'
        wait_until(lambda: culprit in holdfastctl(first.endpoint, "doctor", *ROOT, check=False).stdout)
        holdfastctl(first.endpoint, "doctor", "--bundle", tmp_path / "bundle", *ROOT, check=False)

        assert b"needs the root role" in holdfastctl(first.endpoint, "du", *ANN, check=False).stderr
        with User(first.endpoint, "ann", "ann's") as user:
            token = {"Authorization": user.metadata[0][1]}
        seen = [(tmp_path / "bundle").read_bytes(), fetch(first.client_port, "/metrics")[-1].encode(),
                holdfastctl(first.endpoint, "doctor", *ANN, check=False).stdout,
                holdfastctl(first.endpoint, "top", "--interval=100ms", *ANN).stdout]
        assert b"Only root can see" in seen[-1] and b"Only root can see" in seen[-2]
        for request in {}, {"gathers": True}, {"assesses": True}:
            body = json.dumps({"lists_traffic": True, **request})
            seen.append(fetch(first.client_port, "/v3/holdfast/member/stats", "POST", body, token)[-1].encode())
        assert b"permission denied" in seen[-3] and b'"reports"' in seen[-2] and b'"assessment"' in seen[-1]
        for text in seen:
            for name in b"w/logs/", base64.b64encode(b"w/logs"), b"ann at", b'"traffic"':
                assert name not in text
