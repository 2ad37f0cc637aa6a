"""What the stand-ins for Kubernetes components share: API requests, watches and control loops."""

import contextlib
import http.client
import json
import threading

TICK_S = 0.1
UNREACHABLE = (OSError, http.client.HTTPException)


class Api:
    """A client for any thread. `connect` returns a new harness.kubernetes.Connection."""

    def __init__(self, connect):
        self.connect = connect

    def call(self, method, path, body=None):
        """Returns the status and the response. The status is 0 if the API server is unreachable."""
        try:
            connection = self.connect()
            with contextlib.closing(connection.http):
                return connection.call(method, path, body)
        except UNREACHABLE as error:
            return 0, str(error)

    def get(self, path):
        """Returns the object, or None."""
        status, reply = self.call("GET", path)
        return reply if status == 200 else None

    def must(self, method, path, body=None):
        status, reply = self.call(method, path, body)
        assert status in (200, 201, 202), f"{method} {path}: {status}: {reply}"
        return reply


class Loop:
    """Calls `step` in a thread, again and again, until it is closed."""

    def __init__(self, step, period_s=TICK_S):
        self.closed = threading.Event()
        self.thread = threading.Thread(target=self.run, args=(step, period_s), daemon=True)
        self.thread.start()

    def run(self, step, period_s):
        while not self.closed.is_set():
            step()
            self.closed.wait(period_s)

    def close(self):
        self.closed.set()
        self.thread.join()


class Watch:
    """Keeps a copy of a collection, such as /api/v1/pods."""

    def __init__(self, api, path, selector=""):
        self.api = api
        self.path = f"{path}?fieldSelector={selector}"
        self.by_uid = {}  # replaced, never modified, so that other threads can iterate over it
        self.loop = Loop(self.follow, 1)

    def __iter__(self):
        return iter(self.by_uid.values())

    def follow(self):
        listed = self.api.get(self.path)
        if not listed:
            return
        self.by_uid = {item["metadata"]["uid"]: item for item in listed["items"]}
        with contextlib.suppress(*UNREACHABLE):
            connection = self.api.connect()
            with contextlib.closing(connection.http):
                version = listed["metadata"]["resourceVersion"]
                for line in connection.open("GET", f"{self.path}&watch=1&resourceVersion={version}"):
                    event = json.loads(line) if line.endswith(b"\n") else {}
                    if event.get("type") not in ("ADDED", "MODIFIED", "DELETED"):
                        return
                    uid = event["object"]["metadata"]["uid"]
                    others = {key: item for key, item in self.by_uid.items() if key != uid}
                    self.by_uid = others if event["type"] == "DELETED" else {**others, uid: event["object"]}

    def close(self):
        """The thread ends when the API server closes the watch."""
        self.loop.closed.set()
