"""Tests every method in the method table, with every kind of caller, in every lifecycle state of a member.

Only the paths and the streaming kinds are read from server/services/methods.c. Who may call a method is
restated here from docs/security.md, so a wrong row in the table fails this test, and so does a new row until
it has an entry in CASES. Likewise, only the names of the lifecycle states are read from
server/node/auth_state.h, and a new state fails until it has an entry in STATES.
"""

import base64
import collections
import contextlib
import http.client
import json
import pathlib
import re
import shutil

import grpc
import pytest
from google.protobuf import descriptor_pool, json_format, message_factory

from harness import etcdrpc as pb
from harness.auth import EMPTY, User, create_users
from harness.backup import RECIPIENT, copy_archive, wait_archived
from harness.certs import Authority
from harness.cluster import HOLDFASTCTL, WAIT_S, Cluster, Node, free_ports, holdfastctl, run, wait_until
from harness.metrics import metric
from harness.protobuf import bytes_field
from harness.reflection import file_of
from harness.rpc import Client, Range

# ---- expectations ----

ALLOWED, NO_USER, BAD_TOKEN, DENIED = "allowed", "user name is empty", "invalid auth token", "permission denied"
CLOSED, TIMED_OUT = "has not loaded the cluster's authentication state", "request timed out"
STANDBY, NO_AUTH = "this is a standby", "serves no clients, because authentication is disabled"
CORRUPT = "corrupt cluster"

# Access levels: health check, any caller, any caller without an invalid token, any user, root.
PROBE, ANYBODY, NO_BAD_TOKEN, USER, ROOT = range(5)

CALLERS = {  # the result at each level, on a member that enforces RBAC
    "anonymous": (ALLOWED, ALLOWED, ALLOWED, NO_USER, NO_USER),
    "invalid token": (ALLOWED, ALLOWED, BAD_TOKEN, BAD_TOKEN, BAD_TOKEN),
    "limited user": (ALLOWED, ALLOWED, ALLOWED, ALLOWED, DENIED),
    "limited user's certificate": (ALLOWED, ALLOWED, ALLOWED, ALLOWED, DENIED),
    "root": (ALLOWED,) * 5,
    "root's certificate": (ALLOWED,) * 5,
    "control socket": (ALLOWED,) * 5,
}


def b64(text):
    return base64.b64encode(text.encode()).decode()


OWN, SECRET = b64("both"), b64("secret")  # the limited user may read and write the first key only
LEADER = {"name": SECRET, "key": b64("secret/none"), "rev": 1, "lease": 1}
FOR_ROOT, FOR_USERS = [({}, ROOT)], [({}, USER)]


def keyed(request):
    return [(request(OWN), USER), (request(SECRET), ROOT)]


# For each method, requests and who may make them. All are harmless, except AuthDisable.
CASES = {
    "Auth/AuthDisable": FOR_ROOT,
    "Auth/AuthEnable": FOR_ROOT,
    "Auth/AuthStatus": [({}, NO_BAD_TOKEN)],
    "Auth/Authenticate": [({"name": "ann", "password": "ann's"}, ANYBODY)],
    "Auth/RoleAdd": FOR_ROOT,
    "Auth/RoleDelete": FOR_ROOT,
    "Auth/RoleGet": [({"role": "ann"}, USER), ({"role": "root"}, ROOT)],
    "Auth/RoleGrantPermission": FOR_ROOT,
    "Auth/RoleList": FOR_ROOT,
    "Auth/RoleRevokePermission": FOR_ROOT,
    "Auth/UserAdd": [({"name": "ann"}, ROOT)],
    "Auth/UserChangePassword": FOR_ROOT,
    "Auth/UserDelete": FOR_ROOT,
    "Auth/UserGet": [({"name": "ann"}, USER), ({"name": "root"}, ROOT)],
    "Auth/UserGrantRole": FOR_ROOT,
    "Auth/UserList": FOR_ROOT,
    "Auth/UserRevokeRole": FOR_ROOT,
    "Cluster/MemberAdd": FOR_ROOT,
    "Cluster/MemberList": [({}, USER), ({"linearizable": True}, USER)],
    "Cluster/MemberPromote": [({"ID": 1}, ROOT)],
    "Cluster/MemberRemove": [({"ID": 1}, ROOT)],
    "Cluster/MemberUpdate": FOR_ROOT,
    "KV/Compact": FOR_ROOT,
    "KV/DeleteRange": keyed(lambda key: {"key": key}),
    "KV/Put": keyed(lambda key: {"key": key}),
    "KV/Range": keyed(lambda key: {"key": key}) + keyed(lambda key: {"key": key, "serializable": True}),
    "KV/RangeStream": keyed(lambda key: {"key": key, "serializable": True}),
    "KV/Txn": keyed(lambda key: {"failure": [{"request_put": {"key": key}}]}),
    "Lease/LeaseGrant": [({"TTL": 600}, USER)],
    "Lease/LeaseKeepAlive": [({"ID": 1}, USER)],
    "Lease/LeaseLeases": FOR_USERS,
    "Lease/LeaseRevoke": [({"ID": 1}, USER)],
    "Lease/LeaseTimeToLive": [({"ID": 1}, USER)],
    "Maintenance/Alarm": [({}, USER), ({"action": "DEACTIVATE", "alarm": "NOSPACE"}, ROOT)],
    "Maintenance/Defragment": FOR_ROOT,
    "Maintenance/Downgrade": FOR_ROOT,
    "Maintenance/Hash": FOR_ROOT,
    "Maintenance/HashKV": FOR_ROOT,
    "Maintenance/MoveLeader": FOR_ROOT,
    "Maintenance/Snapshot": FOR_ROOT,
    "Maintenance/Status": FOR_USERS,
    "Watch/Watch": keyed(lambda key: {"create_request": {"key": key}}),
    "Health/Check": [({}, PROBE)],
    "Health/Watch": [({}, PROBE)],
    "ServerReflection/ServerReflectionInfo": [({"list_services": "*"}, ANYBODY)],
    "Operations/ClusterState": FOR_ROOT,
    "Operations/BaseBackup": FOR_ROOT,
    "Operations/FenceStatus": FOR_USERS,
    "Operations/FinishUpgrade": FOR_ROOT,
    "Operations/LogPosition": FOR_ROOT,
    "Operations/Maintenance": [({"id": 1}, ROOT)],
    "Operations/MemberStats": FOR_USERS,
    "Operations/MemberReplace": FOR_ROOT,
    "Operations/QuotaSet": FOR_ROOT,
    "Operations/Quotas": FOR_ROOT,
    "Operations/Repair": FOR_ROOT,
    "Operations/Repairs": FOR_USERS,
    "Operations/Replay": FOR_ROOT,
    "Operations/Standby": FOR_ROOT,
    "Operations/Incidents": FOR_ROOT,
    "Operations/Usage": FOR_ROOT,
    "Operations/Switchover": FOR_ROOT,
    "Operations/Unfence": FOR_ROOT,
    "Operations/Witness": FOR_ROOT,
    "Election/Campaign": [({"name": SECRET, "lease": 1}, ROOT)],
    "Election/Leader": [({"name": SECRET}, ROOT)],
    "Election/Observe": [({"name": SECRET}, ROOT)],
    "Election/Proclaim": [({"leader": LEADER}, ROOT)],
    "Election/Resign": [({"leader": LEADER}, ROOT)],
    "Lock/Lock": [({"name": SECRET, "lease": 1}, ROOT)],
    "Lock/Unlock": [({"key": b64("secret/none")}, ROOT)],
}


def enforcing(caller, level):
    return {CALLERS[caller][level]}


def without_quorum(caller, level):
    """A denial must be confirmed with the leader, and most other requests need a leader too."""
    result = CALLERS[caller][level]
    return {result, TIMED_OUT} if result in (ALLOWED, DENIED) else {result}


def following(caller, level):
    """A standby redirects requests that need a leader, whoever sends them, since its users may be out of date."""
    return {CALLERS[caller][level], STANDBY}


def closed(caller, level):
    if caller == "control socket":
        return {ALLOWED, TIMED_OUT, STANDBY}
    return {ALLOWED if level == PROBE else CLOSED}


def without_auth(caller, level):
    if caller == "control socket":
        return {ALLOWED, STANDBY}
    return {ALLOWED if level == PROBE else NO_AUTH}


def corrupt(caller, level):
    if caller == "control socket":
        return {ALLOWED, CORRUPT}
    return {ALLOWED if level == PROBE else CORRUPT}


# ---- the method table ----

Method = collections.namedtuple("Method", "name path json_path client_streams server_streams")


def method_table():
    source = (pathlib.Path(__file__).parents[2] / "server/services/methods.c").read_text()
    rows = re.findall(r'\{ "(/[^"]+)", (?:"([^"]+)"|NULL),(.*?)\},', source, re.S)
    assert len(rows) == source.count(".handle = "), "a row of the table was not recognised"
    return [Method(path.rsplit(".", 1)[1], path, json_path, "API_CLIENT_STREAMS" in rest,
                   "API_SERVER_STREAMS" in rest) for path, json_path, rest in rows]


METHODS = method_table()


def test_every_method_has_expectations():
    assert {m.name for m in METHODS} == set(CASES)


@pytest.fixture(scope="module")
def encode():
    """Serializes a request from CASES, using the descriptors that the server publishes."""
    pool, known = descriptor_pool.DescriptorPool(), set()
    with Cluster(1) as cluster, Client(cluster.start().nodes[0].endpoint) as client:
        def add(file):
            for name in set(file.dependency) - known:
                add(file_of(client, "v1", bytes_field(3, name.encode())))
            if file.name not in known:
                known.add(file.name)
                pool.Add(file)
        for service in {m.path.split("/")[1].replace("v1alpha", "v1") for m in METHODS}:
            add(file_of(client, "v1", bytes_field(4, service.encode())))

    def encoded(method, request):
        _, service, name = method.path.replace("v1alpha", "v1").split("/")
        kind = message_factory.GetMessageClass(pool.FindServiceByName(service).methods_by_name[name].input_type)
        return json_format.ParseDict(request, kind()).SerializeToString()
    return encoded


# ---- lifecycle states: each function returns a node in that state ----

class Environment:
    """A cluster with authentication enabled. Its nodes also listen with TLS, for client certificates."""

    def __init__(self, directory, authority, stack):
        self.authority, self.stack = authority, stack
        self.archive = directory / "archive"
        self.archive.mkdir()
        self.repository = f"file://{self.archive}"
        self.tokens = {"limited user": "none.yet", "root": "none.yet"}
        self.cluster = None

    def configure(self, node):
        node.tls_port, = free_ports(1)
        cert, key = self.authority.paths("server")
        node.flags += ["--listen-client-urls", f"{node.client_url},https://127.0.0.1:{node.tls_port}",
                       "--cert-file", cert, "--key-file", key, "--trusted-ca-file", self.authority.cert,
                       "--client-cert-auth", "--bcrypt-cost", "4", "--auth-token-ttl", "3600"]
        self.stack.callback(node.kill)
        return node

    def make(self, size, *flags):
        self.cluster = self.stack.enter_context(Cluster(size, flags))
        return [self.configure(node) for node in self.cluster.nodes]

    def start(self, size, *flags):
        self.make(size, *flags)
        return self.cluster.start().nodes

    def secure(self):
        endpoint = self.cluster.nodes[0].endpoint
        holdfastctl(endpoint, "put", "secret/leader", "for Election/Observe")
        create_users(endpoint).channel.close()
        self.log_in()

    def log_in(self):
        """On return, every running member has applied the token signing key."""
        for caller, name in ("limited user", "ann"), ("root", "root"):
            with User(self.cluster.nodes[0].endpoint, name, name + "'s") as user:
                self.tokens[caller] = user.metadata[0][1]
        for node in self.cluster.nodes:
            control(node, "get", "secret")

    def another(self, name, *flags):
        node = Node(name, self.cluster.directory, *free_ports(2), list(flags))
        node.flags += ["--initial-cluster", f"{name}={node.peer_url}"] if "--join" not in flags else []
        return self.configure(node)

    def crash(self):
        for node in self.cluster.nodes:
            node.kill()


def control(node, *arguments):
    return run([HOLDFASTCTL, "--socket", node.data_dir, *arguments])


def listening(node):
    return node.start().wait_for("listening for clients", count=2)


def follower_of(cluster):
    running = [n for n in cluster.nodes if n.process]
    wait_until(lambda: sum(metric(n, "etcd_server_is_leader") for n in running) == 1, "no leader")
    return next(n for n in running if not metric(n, "etcd_server_is_leader"))


def leader(env):
    node, = env.start(1)
    env.secure()
    return node


def follower(env):
    env.start(2)
    env.secure()
    return follower_of(env.cluster)


def learner(env):
    first = leader(env)
    node = env.another("learner", "--join", first.peer_url)
    control(first, "member", "add", "learner", "--learner", "--peer-urls", node.peer_url)
    env.cluster.nodes.append(node.start().wait_ready())
    return node


def bootstrapping(env):
    return listening(env.make(2)[0])


def joining(env):
    """The node is a member, but there is no leader to send it the log."""
    first, second = env.start(2)
    env.secure()
    node = env.another("new", "--join", first.peer_url)
    control(first, "member", "add", "new", "--learner", "--peer-urls", node.peer_url)
    second.kill()
    wait_until(lambda: not metric(first, "etcd_server_has_leader"), "the member still has a leader")
    return listening(node)


def restarted_while_joining(env):
    node = joining(env)
    node.kill()
    return listening(node)


def restarted_without_quorum(env):
    node = follower(env)
    control(node, "put", "later", "so that the journal has a newer commit index")
    env.crash()
    return node.start().wait_for("serving with the locally stored users and roles")


def restarted_with_unapplied_enable(env):
    """A journal records the commit index only with its next write."""
    node = env.start(2)[0]
    create_users(node.endpoint).channel.close()
    env.crash()
    return listening(node)


def repairing(env):
    """Both the store and the journal have lost the users."""
    node = follower(env)
    control(node, "defrag")  # flushes
    env.crash()
    pathlib.Path(node.member_dir, "snap", "db").write_bytes(bytes(1 << 16))
    for path in pathlib.Path(node.member_dir, "journal").iterdir():
        content = path.read_bytes()
        if b"HFJBATCH" in content:
            path.write_bytes(content.replace(b"root", b"lost"))  # breaks those batches' checksums
    return listening(node).wait_for("this member's data is damaged")


def archived(env):
    """The base backup is older than the users."""
    node, = env.start(1, "--backup-repository", env.repository)
    node.wait_for("base backup complete")
    env.secure()
    wait_until(lambda: metric(node, "holdfast_archive_behind_seconds") == 0, "the archive did not catch up")
    return node


def standby(env):
    archived(env)
    return env.another("standby", "--standby-of", env.repository).start().wait_ready()


def standby_making_its_initial_copy(env):
    """The standby has the base backup, but cannot read the log."""
    archived(env).kill()
    for path in env.archive.rglob("*"):
        if path.is_file() and "log" in path.relative_to(env.archive).parts:
            path.write_bytes(b"unreadable")
    node = listening(env.another("standby", "--standby-of", env.repository))
    return node.wait_for("cannot follow the archive; retrying")


def fork(env):
    archived(env)
    return env.another("fork", "--stop-at", "latest", "--standby-of", env.repository).start().wait_ready()


def copy_without_auth(env, *flags):
    """The signed repository ends before `auth enable`."""
    members, standbys = (str(env.archive.parent / name) for name in ("members.keys", "standbys.keys"))
    run([HOLDFASTCTL, "backup", "init", "--repository", env.repository, "--keys", members,
         "--standby-keys", standbys, "--recipient", RECIPIENT])
    node, = env.start(1, "--backup-repository", env.repository, "--backup-keys", members)
    control(node, "put", "secret/leader", "for Election/Observe")
    node.wait_for("base backup complete")
    wait_archived(env.cluster)
    return listening(env.another("copy", *flags, env.repository, "--backup-keys", standbys)).wait_for(NO_AUTH)


def standby_without_auth(env):
    return copy_without_auth(env, "--standby-of")


def fork_without_auth(env):
    return copy_without_auth(env, "--stop-at", "latest", "--standby-of")


def enabling_without_quorum(env):
    node = env.start(2)[0]
    control(node, "put", "secret/leader", "for Election/Observe")
    env.crash()
    password = env.archive.parent / "password"
    password.write_text("root's")
    node.flags += ["--initial-root-password-file", str(password)]
    return node.start().wait_for('"enabling"')


def with_corrupt_alarm(env):
    node = leader(env)
    member = json.loads(control(node, "endpoint", "status", "-w", "json").stdout)[0]["Status"]["header"]["member_id"]
    method = next(m for m in METHODS if m.name == "Maintenance/Alarm")
    send_json(node, env.tokens["root"], method, {"action": "ACTIVATE", "memberID": member, "alarm": "CORRUPT"})()
    return node.wait_for('"corrupt"')


def superseded_standby(env):
    """The member continues in a later epoch, which the standby's repository does not contain."""
    member = archived(env)
    node = env.another("standby", "--standby-of", member.peer_url, "--backup-repository", env.repository)
    node.start().wait_ready()
    member.kill()
    elsewhere = copy_archive(env.archive, env.archive.parent / "elsewhere")
    member.flags[member.flags.index(env.repository)] = f"file://{elsewhere}"
    member.flags.append("--force-new-cluster")
    member.start().wait_ready()
    return node.wait_for('"superseded"')


# For each state of AUTH_STATES, the ways to reach it and the expected responses.
STATES = {
    "new": {bootstrapping: closed, joining: closed, restarted_while_joining: closed,
            standby_making_its_initial_copy: closed},
    "repairing": {repairing: closed},
    "restarted": {restarted_with_unapplied_enable: closed},
    "caught-up": {leader: enforcing, follower: enforcing, learner: enforcing, standby: following},
    "local": {restarted_without_quorum: without_quorum},
    "fork": {fork: enforcing},
    "no-auth": {standby_without_auth: without_auth, fork_without_auth: without_auth},
    "enabling": {enabling_without_quorum: closed},
    "corrupt": {with_corrupt_alarm: corrupt},
    "superseded": {superseded_standby: closed},
}


def test_every_state_has_expectations():
    source = (pathlib.Path(__file__).parents[2] / "server/node/auth_state.h").read_text()
    names = re.findall(r'\bX\(\w+,\s*"([^"]+)"', source)
    assert len(names) == len(re.findall(r"\bX\(", source)), "a row of the table was not recognised"
    assert sorted(names) == sorted(name for name, ways in STATES.items() if ways)


def state_of(node):
    return re.findall(r'authentication state changed.*?state\W+([\w-]+)', node.log)[-1]


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    ca = Authority(str(tmp_path_factory.mktemp("certs")))
    for name in "server", "ann", "root":
        ca.sign(name)
    return ca


@pytest.fixture
def env(tmp_path, authority):
    with contextlib.ExitStack() as stack:
        yield Environment(tmp_path, authority, stack)


# ---- calling: each function sends a request, and returns a function that waits for the response ----

def channel_of(env, node, caller):
    if caller == "control socket":
        return grpc.insecure_channel(f"unix:{node.member_dir}/control.sock",
                                     [("grpc.default_authority", "localhost")])
    if "certificate" not in caller:
        return grpc.insecure_channel(node.endpoint)
    cert, key = env.authority.paths("root" if "root" in caller else "ann")
    files = [pathlib.Path(path).read_bytes() for path in (env.authority.cert, key, cert)]
    return grpc.secure_channel(f"127.0.0.1:{node.tls_port}", grpc.ssl_channel_credentials(*files))


def send_grpc(channel, token, method, message):
    kind = "_".join("stream" if s else "unary" for s in (method.client_streams, method.server_streams))
    stub = getattr(channel, kind)(method.path)
    call = (stub if method.server_streams else stub.future)(
        iter([message]) if method.client_streams else message, timeout=WAIT_S,
        metadata=[("token", token)] if token else [])

    def response():
        try:
            first = next(call) if method.server_streams else call.result()
            return pb.WatchResponse.FromString(first).cancel_reason if method.name == "Watch/Watch" else ""
        except grpc.RpcError as error:
            assert re.search("etcdserver|holdfast|grpc: |leader", error.details()), (method.path, error)
            return error.details()
        finally:
            call.cancel()
    return response


def send_json(node, token, method, request):
    connection = http.client.HTTPConnection(node.address, node.client_port, timeout=WAIT_S)
    connection.request("POST", method.json_path, json.dumps(request), {"Authorization": token} if token else {})

    def response():
        with contextlib.closing(connection):
            first = json.loads(connection.getresponse().readline())
        return str(first.get("error") or first.get("message") or first.get("result", {}).get("cancel_reason", ""))
    return response


def result_of(send, response):
    text = response()
    while "too many requests" in text:  # lookups and snapshots have low concurrency limits
        text = send()()
    return next((r for r in (NO_USER, BAD_TOKEN, DENIED, CLOSED, TIMED_OUT, STANDBY, NO_AUTH, CORRUPT)
                 if r in text), ALLOWED)


def calls_of(env, node, encode, caller, channel, methods):
    """Yields (description, access level, send function) for each request and transport."""
    def token():
        return "made.up" if caller == "invalid token" else env.tokens.get(caller)
    for method in methods:
        for request, level in CASES[method.name]:
            message = encode(method, request)
            yield (f"{caller}: {method.path} {request}", level,
                   lambda m=method, b=message: send_grpc(channel, token(), m, b))
            if method.json_path and caller in ("anonymous", "limited user"):
                yield (f"{caller}: {method.json_path} {request}", level,
                       lambda m=method, r=request: send_json(node, token(), m, r))


@pytest.mark.parametrize("state, reach", [pytest.param(state, reach, id=reach.__name__)
                                          for state, ways in STATES.items() for reach in ways])
def test_matrix(env, encode, state, reach):
    node, expected = reach(env), STATES[state][reach]
    channels = {c: env.stack.enter_context(channel_of(env, node, c)) for c in CALLERS}
    wrong = []

    def check(callers, methods):
        """Sends all requests concurrently, since many of them wait for the request timeout."""
        sent = [(caller, what, level, send, send()) for caller in callers
                for what, level, send in calls_of(env, node, encode, caller, channels[caller], methods)]
        for caller, what, level, send, response in sent:
            result = result_of(send, response)
            if result not in expected(caller, level):
                wrong.append(f"{what}: {result}, expected {expected(caller, level)}")

    can_disable = expected is enforcing and node in env.cluster.nodes
    disable = [m for m in METHODS if m.name == "Auth/AuthDisable" and can_disable]
    check(CALLERS, [m for m in METHODS if m not in disable])
    for caller in CALLERS if can_disable else []:
        check([caller], disable)
        control(node, "auth", "enable")
        env.log_in()
    assert not wrong, "\n".join(wrong)
    assert state_of(node) == state
    assert metric(node, "holdfast_auth_state_known") == (expected not in (closed, without_auth, corrupt))


def test_a_member_restarted_without_quorum_serves_local_data(env):
    node = restarted_without_quorum(env)
    with User(node.endpoint) as user:
        request = Range(key=b"secret/leader", serializable=True)
        assert user.refused(request) == EMPTY
        user.metadata = [("token", env.tokens["root"])]
        assert user.send(request).count == 1
        assert user.call(user.maintenance.Status, pb.StatusRequest()).leader == 0


def test_the_control_socket_disarms_a_corrupt_member(env):
    node = with_corrupt_alarm(env)
    control(node, "alarm", "disarm")
    with User(node.endpoint, "root", "root's") as root:
        assert root.send(Range(key=b"secret/leader")).count == 1


def test_a_superseded_standby_stays_closed_after_a_restart(env):
    node = superseded_standby(env)
    node.stop()
    env.crash()
    node.start().wait_for("does not continue this standby's data")
    method = next(m for m in METHODS if m.name == "KV/Range")
    assert CLOSED in send_json(node, env.tokens["root"], method, {"key": SECRET, "serializable": True})()


def test_a_standby_cannot_be_promoted_during_its_initial_copy(env):
    node = standby_making_its_initial_copy(env)
    method = next(m for m in METHODS if m.name == "Operations/Standby")
    assert CLOSED in send_json(node, None, method, {"promotes": True, "without_archive": True})()
    assert node.record["state"] == "standby"
    assert "restarting to form a cluster" not in node.log
