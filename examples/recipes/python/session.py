"""A lease that renews itself, and a lock on top of it that is compatible with etcd's Go client.

etcd3gw's own Lock neither waits nor has a fencing token.
"""
import contextlib
import threading
import time

from etcd3gw.exceptions import Etcd3Exception

from client import encode

LEASE_SECONDS = 10  # must outlast a Raft election


class Lost(Exception):
    """The lock's key is gone, usually because its lease has expired."""


class Session:
    """Keeps a lease alive for the duration of a `with` block, and then revokes it."""

    def __init__(self, client):
        self.client = client
        self.ended = threading.Event()
        self.deadline = time.monotonic() + LEASE_SECONDS
        self.lease = client.lease(LEASE_SECONDS)

    def __enter__(self):
        threading.Thread(target=self._renew, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        with contextlib.suppress(Etcd3Exception):  # the lease expires anyway
            self.lease.revoke()

    def _renew(self):
        while not self.ended.wait(LEASE_SECONDS / 5):
            sent = time.monotonic()  # the cluster starts counting later, so this errs on the safe side
            with contextlib.suppress(Etcd3Exception):
                if self.lease.refresh() > 0:
                    self.deadline = sent + LEASE_SECONDS
                else:
                    self.ended.set()

    def _watch(self, key):
        try:
            for keys in self.client.mirror(key):
                if key not in keys or self.ended.is_set():
                    break
        finally:
            self.ended.set()

    def wait_until_lost(self, key):
        """Returns when the key is deleted, or as soon as the lease may have expired, even if no member is reachable
        to confirm it."""
        threading.Thread(target=self._watch, args=(key,), daemon=True).start()
        while not self.ended.is_set() and time.monotonic() < self.deadline:
            self.ended.wait(self.deadline - time.monotonic())


class Lock:
    """Each contender creates a key under NAME/, and the oldest key holds the lock."""

    def __init__(self, session, name):
        self.client = session.client
        self.lease = session.lease
        self.prefix = name + "/"
        self.key = f"{self.prefix}{self.lease.id:x}"
        self.token = None

    def acquire(self, value=""):
        """Waits for the lock and returns its fencing token, or raises Lost."""
        self.client.create(self.key, value, self.lease)
        for contenders in self.client.mirror(self.prefix):
            if self.key not in contenders:
                raise Lost(self.key)
            oldest = min(contenders.values(), key=lambda kv: kv.create_revision)
            if oldest.key == self.key:
                self.token = oldest.create_revision
                return self.token

    def commit(self, *operations):
        """Applies the operations if the lock is still held, or raises Lost."""
        is_held = {"key": encode(self.key), "target": "CREATE", "result": "EQUAL", "create_revision": self.token}
        if not self.client.transaction({"compare": [is_held], "success": operations}).get("succeeded"):
            raise Lost(self.key)

    def release(self):
        with contextlib.suppress(Lost):  # a retry finds the key already deleted
            self.commit({"request_delete_range": {"key": encode(self.key)}})
