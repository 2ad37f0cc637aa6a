"""Waits until a starting node serves its first serializable Get, without using a gRPC library.

The request is constant, so it is encoded by hand: the HTTP/2 preface, SETTINGS, HEADERS and one DATA frame. A
DATA frame in the response means success. An error arrives as headers only, and is retried.
"""

import socket
import struct
import time

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM, END_HEADERS, ACK = 1, 4, 1
RETRY_S = 0.0005


def frame(kind, flags, stream, payload):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(
        ">I", stream) + payload


def text(value):
    return bytes([len(value)]) + value


def request(authority, key):
    """Returns the client's opening bytes (HPACK literals without indexing or Huffman coding)."""
    headers = b"\x83\x86"  # :method POST, :scheme http
    headers += b"\x04" + text(b"/etcdserverpb.KV/Range")
    headers += b"\x01" + text(authority.encode())
    headers += b"\x0f\x10" + text(b"application/grpc")
    headers += b"\x00" + text(b"te") + text(b"trailers")
    message = b"\x0a" + text(key) + b"\x38\x01"  # RangeRequest: key, serializable
    body = b"\0" + struct.pack(">I", len(message)) + message
    return (PREFACE + frame(SETTINGS, 0, 0, b"") + frame(HEADERS, END_HEADERS, 1, headers) +
            frame(DATA, END_STREAM, 1, body))


def read_exactly(connection, count):
    got = b""
    while len(got) < count:
        chunk = connection.recv(count - len(got))
        if not chunk:
            raise ConnectionError("closed")
        got += chunk
    return got


def has_response(connection):
    """Returns True at the first DATA frame, or False if the stream ends without one."""
    while True:
        head = read_exactly(connection, 9)
        payload = read_exactly(connection, int.from_bytes(head[:3], "big"))
        kind, flags, stream = head[3], head[4], int.from_bytes(head[5:], "big")
        if kind == SETTINGS and not flags & ACK:
            connection.sendall(frame(SETTINGS, ACK, 0, b""))
        elif kind == PING and not flags & ACK:
            connection.sendall(frame(PING, ACK, 0, payload))
        elif kind == DATA and stream == 1 and payload:
            return True
        elif kind not in (HEADERS, DATA, SETTINGS, PING, 8):
            return False  # RST_STREAM, GOAWAY
        elif kind in (HEADERS, DATA) and flags & END_STREAM:
            return False


def wait_for_get(port, key=b"none", timeout_s=300):
    """Returns once the node on this loopback port has served a Get."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
                connection.sendall(request(f"127.0.0.1:{port}", key))
                if has_response(connection):
                    return
        except OSError:
            pass
        time.sleep(RETRY_S)
    raise TimeoutError(f"port {port} did not serve a serializable get within {timeout_s} s")
