"""Members that use TLS."""

from harness.cluster import Node


class TlsNode(Node):
    """Its clients speak TLS."""

    @property
    def client_url(self):
        return f"https://127.0.0.1:{self.client_port}"


class TlsMember(TlsNode):
    """So do the other members."""

    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"


class MixedNode(TlsNode):
    """One address for both schemes."""

    def command(self):
        urls = f"http://{self.endpoint},{self.client_url}"
        return [*super().command(), "--listen-client-urls", urls]


def server_flags(authority, *more):
    cert, key = authority.sign("server")
    return ["--cert-file", cert, "--key-file", key, *more]
