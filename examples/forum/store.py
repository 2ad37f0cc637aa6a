"""The forum's data access layer: JSON values and transactions. client.py handles failover and retries."""
import json

from etcd3gw import Lease

from client import Compacted, connect, encode, end_of


class Store:
    """A thread-safe client. etcdctl's environment variables name the members and the credentials."""

    def __init__(self):
        self.client = connect()

    def get(self, key):
        """Returns (value, mod revision), or (None, 0) if the key does not exist."""
        found, _ = self.client.range(key, key + "\0")
        return (json.loads(found[0].value), found[0].mod_revision) if found else (None, 0)

    def snapshot(self, prefix, limit=0, after=""):
        """Returns [(key suffix, value)] for up to `limit` keys under a prefix, starting after `after`, and the
        revision from which watch() can continue without a gap."""
        found, revision = self.client.range(prefix + after + "\0" if after else prefix, end_of(prefix), limit)
        return [(kv.key.removeprefix(prefix), json.loads(kv.value)) for kv in found], revision

    def list(self, prefix, limit=0, after=""):
        return self.snapshot(prefix, limit, after)[0]

    def count(self, prefix):
        request = {"key": encode(prefix), "range_end": encode(end_of(prefix)), "count_only": True}
        return int(self.client.post("/kv/range", json=request).get("count", 0))

    def commit(self, when, then):
        """Applies `then` atomically if all comparisons in `when` hold. Returns whether they did.

        The request is retried if its response is lost, so `when` must include a comparison that `then` makes
        false. On False, the caller must check whether an earlier attempt succeeded.
        """
        return self.client.transaction({"compare": when, "success": then}).get("succeeded", False)

    # Comparisons and operations for commit().

    def unchanged(self, key, revision):
        return {"key": encode(key), "target": "MOD", "result": "EQUAL", "mod_revision": revision}

    def absent(self, key):
        return self.unchanged(key, 0)

    def put(self, key, value, lease=0):
        return {"request_put": {"key": encode(key), "value": encode(value), "lease": lease}}

    def delete(self, key):
        return {"request_delete_range": {"key": encode(key)}}

    def lease(self, seconds):
        """Grants a lease. Its keys are deleted if it is not renewed within `seconds`."""
        return self.client.lease(seconds).id

    def renew(self, lease):
        """Renews a lease. Returns False if it has expired."""
        return Lease(lease, self.client).refresh() > 0

    def revoke(self, lease):
        Lease(lease, self.client).revoke()

    def watch(self, prefix, revision):
        """Yields (key suffix, value) for each change after `revision`, exactly once and in order. The value
        is None for a delete. Also yields None when idle, so that the caller can detect a disconnected client."""
        while True:
            try:
                for changed in self.client.changes(prefix, revision):
                    for kv in changed:
                        yield kv.key.removeprefix(prefix), json.loads(kv.value) if kv.create_revision else None
                    if not changed:
                        yield None
            except Compacted as compacted:
                # Compaction retains the last few minutes, so the skipped revisions changed nothing here. A failover
                # or a restore skips revisions too.
                revision = compacted.args[0] - 1
