"""Members that use TLS."""

import contextlib
import ssl

from harness.cluster import Node


class TlsNode(Node):
    """Uses TLS for clients."""

    @property
    def client_url(self):
        return f"https://127.0.0.1:{self.client_port}"


class TlsMember(TlsNode):
    """Uses TLS for peers as well."""

    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"


class MixedNode(TlsNode):
    """Serves HTTP and HTTPS on the same port."""

    def command(self):
        urls = f"http://{self.endpoint},{self.client_url}"
        return [*super().command(), "--listen-client-urls", urls]


def server_flags(authority, *more):
    cert, key = authority.sign("server")
    return ["--cert-file", cert, "--key-file", key, *more]


def client_hello():
    sent = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="a")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return sent.read()
