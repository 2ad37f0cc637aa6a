"""The data that is saved for each release (tests/e2e/save_data.py), and a record of what that release served.

A site is the data directories and repositories of several nodes, in one tarball."""

import json
import os
import pathlib
import shutil
import tarfile
import tempfile

from google.protobuf.json_format import MessageToDict

from harness import crashes
from harness import etcdrpc as pb
from harness.backup import restore_member
from harness.cluster import HOLDFASTCTL, WAIT_S, Cluster, Node, free_ports, holdfastctl, run, shut_down, wait_until
from harness.faults import flush
from harness.rpc import Client, Put, txn

DATA = pathlib.Path(__file__).parents[1] / "e2e/data"
RELEASES = ["1.0"]  # the names under which their data is saved
PEER_URL = "http://127.0.0.1:2380"  # unused: a single member dials no peers
KEY = "b5" * 32  # of the encrypted data directory
LEASE, LEASE_TTL_S = 0x7e57, 3_000_000_000
COMPRESSIBLE = b"a value that is compressed where it arrives " * 200
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
HERE = "file:///proc/self/cwd"  # the site, since the URL of a repository must be absolute


class SavedNode(Node):
    """A single-member cluster. The peer URL is stored in its data, so it must be the same on every
    machine."""

    def __init__(self, name, directory, *flags):
        super().__init__(name, directory, *free_ports(2), ["--initial-cluster", f"{name}={PEER_URL}", *flags])

    def command(self):
        command = super().command()
        command[command.index("--initial-advertise-peer-urls") + 1] = PEER_URL
        return command


def key_flags(directory):
    path = os.path.join(directory, "key")
    with open(path, "w", opener=lambda *given: os.open(*given, 0o600), encoding="ascii") as file:
        file.write(KEY + "\n")
    return ["--encryption-key", f"file:{path}"]


def fill_keys(node):
    """Writes key history, repeated writes of one key, a long key and a transaction, and compacts."""
    with Client(node.endpoint) as client:
        for i in range(200):
            client.put(b"key/%03d" % i, b"value %d" % i)
        for i in range(0, 200, 2):
            client.put(b"key/%03d" % i, b"second %d" % i)
        for i in range(50):
            client.put(b"counter", b"%d" % i)
        client.put(b"long" + b"x" * 600, b"y" * 9000)
        client.send(txn(success=[Put(key=b"both/a", value=b"1"), Put(key=b"both/b", value=b"2")]))
        client.delete(b"key/010", range_end=b"key/020")
        client.compact(150)


def fill_tables(node):
    """Writes a lease, users and a role."""
    with Client(node.endpoint) as client:
        pb.LeaseStub(client.channel).LeaseGrant(pb.LeaseGrantRequest(TTL=LEASE_TTL_S, ID=LEASE), timeout=WAIT_S)
        client.put(b"leased", b"1", lease=LEASE)
    for command in ("user add root:secret", "user grant-role root root", "user add ann:pass", "role add reader",
                    "role grant-permission reader read key/ --prefix", "user grant-role ann reader"):
        holdfastctl(node.endpoint, *command.split())


def fill_store(node):
    """Writes every kind of row, including an incident, and flushes them."""
    fill_keys(node)
    fill_tables(node)
    with Client(node.endpoint) as client:
        client.send(txn(success=[Put(key=b"board/%d" % i, value=b"post") for i in range(100)]))
        client.delete(b"board/", range_end=b"board0")
    wait_until(lambda: b'deleted under "board/"' in holdfastctl(node.endpoint, "undo").stdout)
    flush(node)


def fill_journal(node):
    with Client(node.endpoint) as client:
        for i in range(20):
            client.put(b"journal/%d" % i, b"value %d" % i)
        client.put(b"compressed", COMPRESSIBLE)
        client.put(b"leased/late", b"1", lease=LEASE)


def changes(client, first, last):
    """Returns the events of those revisions."""
    create = pb.WatchRequest(create_request=pb.WatchCreateRequest(**ALL_KEYS, start_revision=first))
    stream = pb.WatchStub(client.channel).Watch(iter([create]), timeout=WAIT_S)
    events = []
    while first <= last and not (events and events[-1].kv.mod_revision >= last):
        response = next(stream)
        assert not response.canceled, response
        events += response.events
    stream.cancel()
    return [MessageToDict(event) for event in events]


def served(node):
    """Returns the replicated state, as far as etcd's API shows it. Authentication must be disabled."""
    with Client(node.endpoint) as client:
        leases, auth = pb.LeaseStub(client.channel), pb.AuthStub(client.channel)

        def call(method, request):
            return method(request, timeout=WAIT_S)

        def lease(number):
            found = call(leases.LeaseTimeToLive, pb.LeaseTimeToLiveRequest(ID=number, keys=True))
            return [found.grantedTTL, sorted(key.decode() for key in found.keys)]

        keys = client.range(**ALL_KEYS)
        digest = call(client.maintenance.HashKV, pb.HashKVRequest(revision=keys.header.revision))
        return {
            "cluster": keys.header.cluster_id,
            "revision": keys.header.revision,
            "compacted": digest.compact_revision,
            "hash": digest.hash,
            "keys": [MessageToDict(kv) for kv in keys.kvs],
            "history": changes(client, max(digest.compact_revision, 1) + 1, keys.header.revision),
            "leases": {f"{one.ID:x}": lease(one.ID)
                       for one in call(leases.LeaseLeases, pb.LeaseLeasesRequest()).leases},
            "users": {name: list(call(auth.UserGet, pb.AuthUserGetRequest(name=name)).roles)
                      for name in call(auth.UserList, pb.AuthUserListRequest()).users},
            "roles": {name: [MessageToDict(p) for p in call(auth.RoleGet, pb.AuthRoleGetRequest(role=name)).perm]
                      for name in call(auth.RoleList, pb.AuthRoleListRequest()).roles},
            "alarms": [MessageToDict(alarm) for alarm in call(client.maintenance.Alarm, pb.AlarmRequest()).alarms],
            "members": {m.name: [m.ID, m.isLearner]
                        for m in call(client.cluster.MemberList, pb.MemberListRequest(linearizable=True)).members},
        }


def without(state, *fields):
    return {field: value for field, value in state.items() if field not in fields}


class PortableNode(Node):
    """Its data names its peer URL, so that is a Unix socket in the working directory, and not a port."""

    @property
    def peer_url(self):
        return f"unix://{self.name}:2380"

    def command(self):
        return ["env", "-C", self.directory, *super().command()]


class SavedSite:
    """A temporary directory, which is empty or has the contents of a saved site."""

    def __init__(self, name=None):
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-"))
        self.nodes = []
        self.record = {}  # what the version that wrote the site served and printed
        if name:
            with tarfile.open(DATA / f"{name}.tar.xz") as archive:
                archive.extractall(self.path)
            self.record = json.loads((self.path / "record.json").read_text())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shut_down(*self.nodes)
        shutil.rmtree(self.path)
        crashes.check()

    def group(self, names, *flags):
        """Returns the initial members of one cluster, or the standbys of one region, without starting them."""
        nodes = [PortableNode(name, str(self.path), *free_ports(2), []) for name in names]
        for node in nodes:
            node.flags = ["--initial-cluster", ",".join(f"{n.name}={n.peer_url}" for n in nodes), *flags]
        self.nodes += nodes
        return nodes

    def ctl(self, *words, check=True):
        return run(["env", "-C", self.path, HOLDFASTCTL, *words], check=check)

    def archive(self, *words, check=True):
        """Runs a command on the site's repository, with the recovery key."""
        return self.ctl(*words, f"--repository={HERE}/repository", "--keys=recovery.key", check=check)

    def restored(self, *target):
        """Returns what a cluster serves that is restored to this recovery target."""
        with Cluster(1) as cluster:
            restore_member(cluster.nodes[0], f"file://{self.path}/repository", f"--keys={self.path}/recovery.key",
                           *target)
            return without(served(cluster.start().nodes[0]), "members")

    def save(self, path):
        def is_needed(entry):
            """Skips `reserve`, which has no content and is recreated. tarfile itself skips sockets."""
            return None if entry.name.endswith("/reserve") else entry
        assert not any(node.process for node in self.nodes)
        (self.path / "record.json").write_text(json.dumps(self.record, indent=1))
        with tarfile.open(path, "w:xz", preset=9) as archive:
            archive.add(self.path, ".", filter=is_needed)
