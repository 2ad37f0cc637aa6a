"""One system's running cluster, and the ways to call it."""

import base64
import contextlib
import functools
import http.client
import json
import pathlib
import re
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, json_format, message_factory

from machine import Aborted

type Fields = dict[str, Any]

TIMEOUT_S = 120
METHOD_TABLE = pathlib.Path(__file__).resolve().parents[3] / "server/services/methods.c"
TXN_OPS = 100
PACKAGES = {"ETCD": "etcdserverpb", "HEALTH": "grpc.health.v1", "LOCK": "v3lockpb", "ELECTION": "v3electionpb",
            "REFLECTION": "grpc.reflection.v1", "HOLDFAST": "holdfastpb"}


@dataclass(frozen=True)
class Route:
    path: str
    json_path: str  # empty: none
    messages: str  # their full name without Request or Response, in lower case
    streams: bool


@functools.cache
def routes() -> dict[str, Route]:
    """Reads the server's table of methods, which are named like KV/Put here."""
    found = {}
    for path, name, json_path, rest in re.findall(r'\{ "(/[\w.]+\.(\w+/\w+))",\s+(?:"([^"]+)"|NULL)([^}]+)',
                                                  METHOD_TABLE.read_text()):
        macro = re.search(r"(\w+)\((\w+)\)", rest)
        messages = f"{PACKAGES[macro[1]]}.{macro[2].replace('_', '')}" if macro else "etcdserverpb.range"
        found[name] = Route(path, json_path, messages, "API_SERVER_STREAMS" in rest)
    return found


@functools.cache
def message_classes(build: pathlib.Path) -> dict[str, Any]:
    """Maps full names in lower case to the classes."""
    files = descriptor_pb2.FileDescriptorSet.FromString((build / "gen/api.binpb").read_bytes()).file
    return {name.lower(): found for name, found in message_factory.GetMessages(files).items()}


class Target:
    """Requests go to the leader. They are encoded before they are timed, and the responses are not decoded."""

    def __init__(self, cluster: Any, build: str, is_etcd: bool, etcd_tools: pathlib.Path) -> None:
        self.cluster = cluster
        self.build = pathlib.Path(build)
        self.is_etcd = is_etcd
        self.ctl = etcd_tools / "etcdctl" if is_etcd else self.build / "holdfastctl"
        self.utl = etcd_tools / "etcdutl" if is_etcd else self.ctl
        self.benchmark = etcd_tools / "benchmark"
        self.directory = pathlib.Path(cluster.directory).absolute()
        self.node = cluster.leader()
        self.started = time.monotonic()
        self.token = ""
        self.serial = 0
        self.channel = grpc.insecure_channel(self.node.endpoint, [("grpc.max_receive_message_length", -1)])
        self.http: http.client.HTTPConnection | None = None

    def close(self) -> None:
        self.channel.close()
        if self.http:
            self.http.close()

    def unique(self) -> int:
        """Returns a number that no other row has used in a key, a name or a lease ID."""
        self.serial += 1
        return self.serial

    def message_types(self, method: str) -> tuple[Any, Any]:
        classes, messages = message_classes(self.build), routes()[method].messages
        return classes[f"{messages}request"], classes[f"{messages}response"]

    def responses(self, method: str, request: bytes) -> Any:
        """On the wire, every method looks like one that streams its responses."""
        metadata = [("token", self.token)] if self.token else None
        return self.channel.unary_stream(routes()[method].path)(request, timeout=TIMEOUT_S, metadata=metadata)

    def call(self, method: str, **fields: Any) -> Any:
        """For setup, with a method that has one response."""
        request_type, response_type = self.message_types(method)
        [response] = self.responses(method, request_type(**fields).SerializeToString())
        return response_type.FromString(response)

    def put_all(self, puts: Iterable[Fields]) -> int:
        """Returns the revision afterwards."""
        ops = [{"request_put": put} for put in puts]
        return max(self.call("KV/Txn", success=ops[i:i + TXN_OPS]).header.revision for i in range(0, len(ops), TXN_OPS))

    # A stream that never ends is read until a response contains `until`.

    def grpc_call(self, method: str, fields: Fields, until: bytes | None) -> Callable[[], None]:
        request_type, _ = self.message_types(method)
        request = request_type(**fields).SerializeToString()
        unary = self.channel.unary_unary(routes()[method].path)
        metadata = [("token", self.token)] if self.token else None

        def call() -> None:
            if not routes()[method].streams:
                unary(request, timeout=TIMEOUT_S, metadata=metadata)
                return
            responses = self.responses(method, request)
            read_until(responses, until, method)
            responses.cancel()
        return call

    def json_call(self, method: str, fields: Fields, until: bytes | None) -> Callable[[], None]:
        request_type, _ = self.message_types(method)
        body = json.dumps(json_format.MessageToDict(request_type(**fields), preserving_proto_field_name=True)).encode()
        if self.http is None:
            url = self.node.flags[self.node.flags.index("--listen-client-http-urls") + 1]
            self.http = http.client.HTTPConnection(url.removeprefix("http://"), timeout=TIMEOUT_S)
        connection = self.http
        connection.close()  # the server may have closed it while it was idle
        headers = {"Authorization": self.token} if self.token else {}

        def call() -> None:
            connection.request("POST", routes()[method].json_path, body, headers)
            with contextlib.closing(connection.getresponse()) as response:
                if response.status != 200:
                    raise Aborted(f"{method} failed: {response.read()!r}")
                if until is None:
                    response.read()
                else:
                    read_until(iter(response), base64.b64encode(until), method)
                    connection.close()
        return call

    def command(self, *words: object, stdin: bytes = b"") -> Callable[[], None]:
        def call() -> None:
            done = subprocess.run([str(word) for word in words], input=stdin, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.PIPE, timeout=TIMEOUT_S, check=False)
            if done.returncode != 0:
                raise Aborted(f"{' '.join(map(str, words))} exited with {done.returncode}: {done.stderr.decode()}")
        return call

    def control(self, *words: object, stdin: bytes = b"") -> Callable[[], None]:
        return self.command(self.ctl, f"--endpoints={self.node.endpoint}", f"--command-timeout={TIMEOUT_S}s", *words,
                            stdin=stdin)


def read_until(responses: Iterator[bytes], until: bytes | None, method: str) -> None:
    if not any(until is not None and until in response for response in responses) and until is not None:
        raise Aborted(f"{method} ended without {until!r}")
