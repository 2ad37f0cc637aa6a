"""A connection keeps a user's budget only while the current auth state entitles it to one. Each test fills the
users' share of connections from many addresses, changes the state, and expects the share to be free again."""

import contextlib
import http.client
import json
import ssl

from harness.certs import Authority
from harness.cluster import WAIT_S, Cluster, wait_until
from harness.tls import MixedNode, server_flags

USERS = ["root", "ann"] + [f"gone{i}" for i in range(12)]


class SmallNode(MixedNode):
    def command(self):
        return ["prlimit", "--nofile=400"] + super().command()


class Clients(contextlib.ExitStack):
    def __init__(self, authority, node):
        super().__init__()
        self.authority, self.node, self.contexts = authority, node, {}

    def post(self, name, path, body, source="127.0.0.1"):
        """Returns the status. The connection stays open unless the request is rejected."""
        if name not in self.contexts:
            self.contexts[name] = ssl.create_default_context(cafile=self.authority.cert)
            self.contexts[name].load_cert_chain(*self.authority.sign(name))
        connection = http.client.HTTPSConnection("127.0.0.1", self.node.client_port, timeout=WAIT_S,
                                                 source_address=(source, 0), context=self.contexts[name])
        self.callback(connection.close)
        connection.request("POST", "/v3/" + path, json.dumps(body))
        response = connection.getresponse()
        response.read()
        if response.status == 429:
            connection.close()
        return response.status

    def admin(self, path, **body):
        assert self.post("root", "auth/" + path, body) == 200

    def is_refused(self, name, source="127.0.0.1"):
        """Uses a malformed request, which still identifies the caller but never waits."""
        return self.post(name, "kv/range", "malformed", source) == 429

    def fill(self, names):
        for i in range(200):
            self.is_refused(names[i * len(names) // 200], f"127.0.1.{1 + i}")
        assert self.is_refused("ann")

    def add_users(self):
        for name in USERS:
            self.admin("user/add", name=name, options={"no_password": True})
        self.admin("role/add", name="root")
        self.admin("user/grant", user="root", role="root")


@contextlib.contextmanager
def cluster_with_users(tmp_path, size):
    authority = Authority(str(tmp_path))
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", authority.cert)
    with Cluster(size, flags, node_class=SmallNode) as cluster:
        nodes = cluster.start().nodes
        with Clients(authority, nodes[0]) as clients:
            clients.add_users()
            yield nodes, clients


def test_the_budget_is_released_when_authentication_is_enabled(tmp_path):
    with cluster_with_users(tmp_path, 2) as (nodes, clients):
        clients.fill(["nobody"])
        with Clients(clients.authority, nodes[1]) as elsewhere:
            elsewhere.admin("enable")
        wait_until(lambda: not clients.is_refused("ann"))


def test_the_budget_is_released_when_the_user_of_a_certificate_is_deleted(tmp_path):
    with cluster_with_users(tmp_path, 1) as (_, clients):
        clients.admin("enable")
        clients.close()
        clients.fill(USERS[2:])
        for name in USERS[2:]:
            clients.admin("user/delete", name=name)
        wait_until(lambda: not clients.is_refused("ann"))
