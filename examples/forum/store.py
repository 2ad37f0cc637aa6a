"""The forum's data access layer: a thin wrapper around Debian's python3-etcd3.

Any etcd client works. This file adds what an application needs to use a cluster: multiple endpoints, retries
when a member fails, and watches that resume on another member.
"""
import json
import random
import threading
import time

import etcd3
import grpc
from etcd3 import etcdrpc as rpc

CALL_SECONDS = 2
RETRY_SECONDS = 10
WATCH_SECONDS = 5
RETRYABLE = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


class Unavailable(Exception):
    """Holdfast did not respond for RETRY_SECONDS: no quorum is reachable."""


class Store:
    """A thread-safe client. `endpoints` lists the members as "IP:PORT"."""

    def __init__(self, endpoints):
        # gRPC takes the whole list, balances requests round-robin and skips unreachable members.
        host, _, port = ("ipv4:" + ",".join(endpoints)).rpartition(":")
        self.client = etcd3.client(host, port, timeout=CALL_SECONDS, grpc_options=[
            ("grpc.lb_policy_name", "round_robin"),
            ("grpc.keepalive_time_ms", 10000),  # detects members that fail silently
            ("grpc.keepalive_timeout_ms", 3000),
            ("grpc.max_reconnect_backoff_ms", 1000),
        ])
        self.put = self.client.transactions.put
        self.delete = self.client.transactions.delete
        self.created = self.client.transactions.create  # 0: the key does not exist
        self.changed = self.client.transactions.mod     # the revision of the last modification

    def call(self, function, *arguments):
        """Retries until there is a response. Use it only for idempotent operations."""
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            try:
                return function(*arguments)
            except (etcd3.exceptions.ConnectionFailedError,
                    etcd3.exceptions.ConnectionTimeoutError) as error:
                last_error = error
            except grpc.RpcError as error:
                if error.code() not in RETRYABLE:
                    raise
                last_error = error
            if time.monotonic() > deadline:
                raise Unavailable("no quorum of Holdfast members is reachable") from last_error
            time.sleep(random.uniform(0.02, 0.1))

    def range(self, start, end, limit=0, keys_only=False, revision=0):
        """Reads the keys in [start, end), in order. The result has `kvs`, and `header.revision`, from which
        watch() can continue without a gap."""
        request = rpc.RangeRequest(key=start.encode(), range_end=end.encode(), limit=limit,
                                   keys_only=keys_only, revision=revision)
        return self.call(lambda: self.client.kvstub.Range(request, CALL_SECONDS))

    def list(self, prefix, limit=0, after=""):
        """Returns [(key suffix, value)] for up to `limit` keys under a prefix, starting after `after`."""
        start = prefix + after + "\0" if after else prefix
        found = self.range(start, end_of(prefix), limit)
        return [(kv.key.decode()[len(prefix):], json.loads(kv.value)) for kv in found.kvs]

    def get(self, key):
        """Returns (value, mod revision), or (None, 0) if the key does not exist."""
        found = self.range(key, key + "\0").kvs
        return (json.loads(found[0].value), found[0].mod_revision) if found else (None, 0)

    def commit(self, when, then):
        """Applies `then` atomically if all comparisons in `when` hold. Returns whether they did.

        The request is retried if its response is lost, so `when` must include a comparison that `then` makes
        false. On False, the caller must check whether an earlier attempt succeeded.
        """
        return self.call(lambda: self.client.transaction(when, then, []))[0]

    def lease(self, seconds):
        """Grants a lease. Its keys are deleted if it is not renewed within `seconds`."""
        return self.call(self.client.lease, seconds).id

    def renew(self, lease):
        """Renews a lease. Returns False if it has expired."""
        return any(response.TTL > 0 for response in self.call(
            lambda: list(self.client.refresh_lease(lease))))

    def watch(self, prefix, revision):
        """Yields (key suffix, value) for each change after `revision`, exactly once and in order. The value
        is None for a delete. Also yields None at least every WATCH_SECONDS, so that the caller can detect a
        disconnected client.

        Each stream lasts at most that long, and the next resumes after the last change, on any member. A
        member that hangs or has no leader therefore causes a short delay, but no lost changes.
        """
        while True:
            ended = threading.Event()
            stream = rpc.WatchStub(self.client.channel).Watch(
                watch_request(prefix, revision + 1, ended), WATCH_SECONDS,
                metadata=(("hasleader", "true"),))
            try:
                for response in stream:
                    # Compaction retains the last few minutes, so the skipped revisions changed nothing here.
                    revision = max(revision, response.compact_revision - 1)
                    for event in response.events:
                        is_delete = event.type == event.DELETE
                        yield (event.kv.key.decode()[len(prefix):],
                               None if is_delete else json.loads(event.kv.value))
                        revision = event.kv.mod_revision
                    if response.canceled:
                        break
            except grpc.RpcError as error:
                if error.code() not in RETRYABLE:
                    raise
            finally:
                ended.set()
                stream.cancel()
            yield None
            time.sleep(random.uniform(0.02, 0.1))


def watch_request(prefix, revision, ended):
    """Yields the stream's only request, then blocks: closing the stream would cancel the watch."""
    yield rpc.WatchRequest(create_request=rpc.WatchCreateRequest(
        key=prefix.encode(), range_end=end_of(prefix).encode(), start_revision=revision))
    ended.wait()


def end_of(prefix):
    """Returns the first key after all keys with this prefix."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)
