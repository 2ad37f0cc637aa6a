"""The service framework: JSON over HTTP, with service discovery through Holdfast.

Each instance registers its address under a lease. If the process exits or hangs, the lease expires and
the address disappears. No configuration lists the instances, so adding one requires no restart.
"""
import contextlib
import http.client
import json
import random
import secrets
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote

LEASE_SECONDS = 5
BODY_BYTES_MAX = 64 * 1024
REGISTRY_PREFIX = "forum/services/"


class Refused(Exception):
    """A rejected request: a message key from static/words.js, and the HTTP status."""

    def __init__(self, word, status=400):
        super().__init__(word)
        self.word = word
        self.status = status


class Service:
    def __init__(self, store, name):
        self.store = store
        self.name = name
        self.routes = {}  # (method, first path segment): function(request)
        self.registry = Registry(store)

    def route(self, method, path):
        def add(function):
            self.routes[method, path] = function
            return function
        return add

    def run(self, port=0):
        server = ThreadingHTTPServer(("127.0.0.1", port), self._handler())
        server.daemon_threads = True
        threading.Thread(target=self._register, args=(server.server_port,), daemon=True).start()
        print(f"{self.name} listening on http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()

    def _register(self, port):
        """Keeps this instance's address registered for as long as the process runs."""
        key = f"{REGISTRY_PREFIX}{self.name}/{secrets.token_hex(4)}"
        lease = 0
        while True:
            try:
                if not lease or not self.store.renew(lease):
                    lease = self.store.lease(LEASE_SECONDS)
                    self.store.commit([], [self.store.put(key, json.dumps(port), lease)])
            except Exception as error:  # retried in the next iteration
                print(f"{self.name}: registration failed: {error}", flush=True)
            time.sleep(LEASE_SECONDS / 3)

    def _handler(self):
        service = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            timeout = 60

            def do_GET(self):
                service._dispatch(self, "GET")

            def do_POST(self):
                service._dispatch(self, "POST")

            def log_message(self, *_):
                pass

        return Handler

    def _dispatch(self, handler, method):
        request = Request(handler)
        function = self.routes.get((method, request.parts[0])) or self.routes.get((method, "*"))
        try:
            if function is None:
                raise Refused("not found", 404)
            request.read_body()
            response, status = function(request), 200
        except Refused as error:
            response, status = {"error": error.word}, error.status
        except (BrokenPipeError, ConnectionResetError):
            handler.close_connection = True
            return
        except Exception as error:
            print(f"{self.name}: {method} {handler.path}: {error!r}", flush=True)
            response, status = {"error": "try again"}, 503
        if not request.has_responded:
            request.send(status, "application/json", json.dumps(response).encode())


class Request:
    def __init__(self, handler):
        self.handler = handler
        self.path, _, query = handler.path.partition("?")
        self.parts = [unquote(part) for part in self.path.strip("/").split("/")]
        self.user = unquote(handler.headers.get("X-Forum-User", ""))
        self.query = dict(part.partition("=")[::2] for part in query.split("&") if part)
        self.body = {}
        self.has_responded = False

    def read_body(self):
        try:
            size = int(self.handler.headers.get("Content-Length", 0))
        except ValueError:
            raise Refused("bad request") from None
        if not 0 <= size <= BODY_BYTES_MAX:
            self.handler.close_connection = True
            raise Refused("too long", 413)
        data = self.handler.rfile.read(size)
        try:
            self.body = json.loads(data) if data else {}
        except ValueError:
            raise Refused("bad request") from None
        if not isinstance(self.body, dict):
            raise Refused("bad request")

    def text(self, name, max_length):
        """Returns a validated text field of the request body."""
        value = self.body.get(name)
        if not isinstance(value, str) or not value.strip():
            raise Refused("missing field")
        if len(value) > max_length:
            raise Refused("too long")
        return value.strip()

    def part(self, i):
        """Returns a path segment for use in a key. Rejects "/", which would give access to other keys."""
        part = self.parts[i] if i < len(self.parts) else ""
        if not part or len(part) > 64 or "/" in part or "\0" in part:
            raise Refused("not found", 404)
        return part

    def signed_in(self):
        """Returns the user name, which web.py has looked up from the session."""
        if not self.user:
            raise Refused("sign in first", 401)
        return self.user

    def send(self, status, kind, data, headers=()):
        self.has_responded = True
        self.handler.send_response(status)
        self.handler.send_header("Content-Type", kind)
        self.handler.send_header("Content-Length", str(len(data)))
        for name, value in headers:
            self.handler.send_header(name, value)
        self.handler.end_headers()
        self.handler.wfile.write(data)

    def send_events(self, events):
        """Sends the generator's items as server-sent events until the client disconnects."""
        self.has_responded = True
        self.handler.close_connection = True
        self.handler.send_response(200)
        self.handler.send_header("Content-Type", "text/event-stream")
        self.handler.send_header("Cache-Control", "no-store")
        self.handler.end_headers()
        for event in events:
            line = ": keepalive\n\n" if event is None else f"data: {json.dumps(event)}\n\n"
            self.handler.wfile.write(line.encode())


class Registry:
    """The addresses of all service instances, kept up to date by a watch."""

    def __init__(self, store):
        states = store.client.mirror(REGISTRY_PREFIX)
        self.instances = next(states)
        threading.Thread(target=self._follow, args=(states,), daemon=True).start()

    def _follow(self, states: Iterator[dict]) -> None:
        for instances in states:
            self.instances = instances

    def open(self, service, method, path, body=None, user=None):
        """Sends a request to a random instance of the service, trying another if the connection fails.
        Returns the response and the connection."""
        ports = [int(kv.value) for key, kv in self.instances.items() if key.startswith(f"{REGISTRY_PREFIX}{service}/")]
        for port in random.sample(ports, len(ports)):
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
            try:
                connection.connect()
            except OSError:
                continue  # it has exited, but its lease has not expired yet
            headers = {"X-Forum-User": quote(user)} if user else {}
            connection.request(method, path, body, headers)
            return connection.getresponse(), connection
        raise Refused("try again", 503)

    def call(self, service, method, path, body=None, user=None):
        response, connection = self.open(service, method, path,
                                       None if body is None else json.dumps(body), user)
        with contextlib.closing(connection):
            value = json.loads(response.read())
        if response.status != 200:
            raise Refused(value["error"], response.status)
        return value
