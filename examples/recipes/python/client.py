"""Adds to etcd3gw what a service needs: failover, password login, and watches that resume.

etcd3gw's own watch() goes silent when its member fails. Use changes() or mirror() instead.
"""
import base64
import contextlib
import itertools
import json
import os
import time
import warnings
from typing import NamedTuple

import requests
from etcd3gw import Etcd3Client
from etcd3gw.exceptions import ConnectionFailedError, Etcd3Exception

REQUEST_SECONDS = 3  # after which another member is tried
RETRY_SECONDS = 30
RETRY_DELAY_SECONDS = 0.1
WATCH_IDLE_SECONDS = 10
RETRYABLE = (408, 429, 503, 504)


class Compacted(Exception):
    """The changes that a watch needs have been discarded. The argument is the oldest remaining revision."""


class KeyValue(NamedTuple):
    key: str
    value: str
    create_revision: int  # 0: the key was deleted
    mod_revision: int


def encode(text):
    return base64.b64encode(text.encode()).decode()


def parse(kv):
    key, value = (base64.b64decode(kv.get(field, "")).decode() for field in ("key", "value"))
    return KeyValue(key, value, int(kv.get("create_revision", 0)), int(kv["mod_revision"]))


def end_of(prefix):
    """Returns the first key after all keys with this prefix."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)


def connect():
    """Returns a client that is configured by etcdctl's environment variables."""
    return Client(os.getenv("ETCDCTL_ENDPOINTS", "127.0.0.1:2379").split(","), os.getenv("ETCDCTL_USER"),
                  ca_cert=os.getenv("ETCDCTL_CACERT"), cert_cert=os.getenv("ETCDCTL_CERT"),
                  cert_key=os.getenv("ETCDCTL_KEY"))


class Client(Etcd3Client):
    """Retries every request on the next member, and raises ConnectionFailedError after RETRY_SECONDS. A failed
    attempt may have been applied, so writes must be idempotent. Threads may share a client."""

    def __init__(self, endpoints, user=None, **tls):
        super().__init__(**tls)
        scheme = "https" if tls.get("ca_cert") else "http"
        self.urls = itertools.cycle([url if "://" in url else f"{scheme}://{url}" for url in endpoints])
        self.url = next(self.urls)
        self.user = user
        self.token = None
        self.session.trust_env = False  # REQUESTS_CA_BUNDLE would override ca_cert
        # A member that is cut off from the leader must end a watch rather than stay silent.
        self.session.headers["Grpc-Metadata-Hasleader"] = "true"

    def get_url(self, path):
        return path  # _send() chooses the member

    def post(self, path, **request):
        return self._send(path, timeout=REQUEST_SECONDS, **request).json()

    def _send(self, path, **request):
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            url = self.url
            try:
                response = self._attempt(url, path, request)
                if response.ok:
                    return response
                error = response.text
                if response.status_code == 401:
                    self.token = None  # it has expired
                elif response.status_code not in RETRYABLE:
                    raise Etcd3Exception(error, error)
            except requests.RequestException as failure:
                error = str(failure)
                if "CERTIFICATE" in error:  # rarely transient, but another member's may be valid
                    warnings.warn(error)
            if time.monotonic() > deadline:
                raise ConnectionFailedError(error, error)
            if self.url == url:  # unless another thread has already failed over
                self.url = next(self.urls)
            time.sleep(RETRY_DELAY_SECONDS)

    def _attempt(self, url, path, request):
        token = self.token
        if self.user and not token:
            name, _, password = self.user.partition(":")
            response = self.session.post(f"{url}/v3/auth/authenticate", timeout=REQUEST_SECONDS,
                                         json={"name": name, "password": password})
            if not response.ok:
                return response
            token = self.token = response.json()["token"]
        return self.session.post(f"{url}/v3{path}", headers={"Authorization": token}, **request)

    def range(self, start, end, limit=0):
        """Returns the KeyValues in [start, end), and the revision at which they were read."""
        found = self.post("/kv/range", json={"key": encode(start), "range_end": encode(end), "limit": limit})
        return [parse(kv) for kv in found.get("kvs", [])], int(found["header"]["revision"])

    def changes(self, prefix, revision):
        """Yields a list of KeyValues for each later revision that changes the prefix, once and in order, or raises
        Compacted. An idle member cannot be told from a dead one, so it reconnects after WATCH_IDLE_SECONDS, and
        yields an empty list whenever it does."""
        while True:
            watch = {"key": encode(prefix), "range_end": encode(end_of(prefix)), "start_revision": revision + 1}
            with (contextlib.suppress(requests.RequestException, ConnectionFailedError),
                  self._send("/watch", json={"create_request": watch}, stream=True,
                             timeout=(REQUEST_SECONDS, WATCH_IDLE_SECONDS)) as stream):
                for line in stream.iter_lines(chunk_size=None):
                    result = json.loads(line).get("result", {})  # an error has none, and ends the stream
                    if "compact_revision" in result:
                        raise Compacted(int(result["compact_revision"]))
                    if result.get("canceled"):
                        self.range(prefix, end_of(prefix), 1)  # renews the token, or raises a permanent error
                        break
                    events = (parse(event["kv"]) for event in result.get("events", []))
                    for revision, changed in itertools.groupby(events, lambda kv: kv.mod_revision):
                        yield list(changed)
            yield []
            time.sleep(RETRY_DELAY_SECONDS)

    def mirror(self, prefix):
        """Yields {key: KeyValue} for the prefix, and again after each revision that changes it. Waits out an
        outage of any length once the first read has succeeded."""
        keys = None
        while True:
            try:
                found, revision = self.range(prefix, end_of(prefix))
                previous, keys = keys, {kv.key: kv for kv in found}
                if keys != previous:
                    yield dict(keys)
                for changed in filter(None, self.changes(prefix, revision)):
                    for kv in changed:
                        if kv.create_revision:
                            keys[kv.key] = kv
                        else:
                            del keys[kv.key]
                    yield dict(keys)
            except (Compacted, ConnectionFailedError):
                if keys is None:
                    raise
