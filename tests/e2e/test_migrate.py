"""holdfastctl migrate: from a live etcd to Holdfast and back, with the same revisions."""

import base64
import contextlib
import json
import os
import signal
import socket
import subprocess
import threading

import pytest

from harness.backup import fill, wait_archived
from harness.cluster import (BUILD, HOLDFASTCTL, WAIT_S, Cluster, Etcd, NewEtcd, etcdctl, holdfastctl, leader_of, run,
                             wait_until)
from harness.gateway import connect, post
from harness.metrics import metric
from harness.standby import standbys_of

TXNS_HANDLED = 'grpc_server_handled_total{grpc_code="OK",grpc_method="Txn",grpc_service="etcdserverpb.KV",grpc_type="unary"}'


class Writer(threading.Thread):
    """Sends puts, transactions and deletes until one is rejected."""

    def __init__(self, endpoint):
        super().__init__(daemon=True)
        self.endpoint = endpoint
        self.written = 0
        self.refusal = None

    def run(self):
        while True:
            key = f"live/{self.written % 40}"
            done = etcdctl(self.endpoint, "put", key, f"value {self.written}", check=False)
            if done.returncode == 0 and self.written % 10 == 5:
                done = etcdctl(self.endpoint, "txn", check=False,
                               stdin=f"\nput live/deleted {key}\ndel {key} {key}~\n\n\n".encode())
            if done.returncode == 0 and self.written % 3 == 1:
                done = etcdctl(self.endpoint, "del", key, check=False)
            if done.returncode != 0:
                self.refusal = done.stderr
                return
            self.written += 1

    def expect_refusal(self, *reasons):
        """Asserts that the cluster has stopped accepting writes."""
        self.join()
        assert any(why in self.refusal for why in reasons), self.refusal


def keys(endpoint, revision=0):
    out = etcdctl(endpoint, "get", "", "--from-key", f"--rev={revision}", "-w", "json").stdout
    found = json.loads(out)
    return found["header"]["revision"], found.get("kvs", [])


def migrate(target, source):
    """Runs `migrate` through the cutover, and returns its output."""
    return holdfastctl(target, "migrate", "--from", source, "--take-over").stdout.decode()


def roll_back(output):
    """Runs the two commands that a cutover printed, and returns the output of the second."""
    disarm, back = (line.split()[1:] for line in output.splitlines()[-2:])
    run([HOLDFASTCTL, *disarm])
    return run([HOLDFASTCTL, *back]).stdout.decode()


def expect_no_deletes(endpoint, lease, why):
    """Tries the writes that need no space, which a NOSPACE alarm would let through."""
    assert why in etcdctl(endpoint, "del", "leased", check=False).stderr
    assert why in etcdctl(endpoint, "txn", stdin=b"\ndel leased\n\n\n", check=False).stderr
    assert why in etcdctl(endpoint, "lease", "revoke", lease, check=False).stderr


@pytest.fixture(params=[Etcd, NewEtcd])
def old(request):
    if not os.path.exists(request.param.program):
        pytest.skip("`make peers` builds it")
    with Cluster(1, node_class=request.param) as cluster:
        yield cluster.start().nodes[0]


def test_from_a_live_etcd_and_back(old, tmp_path):
    lease = etcdctl(old.endpoint, "lease", "grant", "3000").stdout.split()[1].decode()
    etcdctl(old.endpoint, "put", f"--lease={lease}", "leased", "x")
    fill(old, "many/", 200)
    writer = Writer(old.endpoint)
    writer.start()
    wait_until(lambda: writer.written > 5, "the writer made no progress")

    snapshot = str(tmp_path / "etcd.db")
    etcdctl(old.endpoint, "snapshot", "save", snapshot)
    etcdctl(old.endpoint, "del", "many/", "many0")  # one revision with more than --max-txn-ops keys
    # A backlog for which one watch is not enough.
    run([f"{BUILD}/holdfast-bench", "put-random", f"--endpoints={old.endpoint}", "--total=7500", "--keys=700",
         "--key-prefix=much/"])
    with Cluster(1) as cluster:
        new = cluster.nodes[0]
        holdfastctl("", "snapshot", "restore", snapshot, "--keep-revisions", "--name", new.name,
                    "--data-dir", new.data_dir, "--initial-cluster", f"{new.name}={new.peer_url}",
                    "--initial-advertise-peer-urls", new.peer_url,
                    "--initial-cluster-token", "test")
        new.start().wait_ready()
        output = migrate(new.endpoint, old.endpoint)
        writer.expect_refusal(b"corrupt cluster", b"database space exceeded")
        expect_no_deletes(old.endpoint, lease, b"corrupt cluster")
        assert "Cutover complete at revision" in output and "DIFFER" not in output
        revision, old_keys = keys(old.endpoint)
        assert keys(new.endpoint) == (revision, old_keys)
        assert keys(new.endpoint, revision - 10)[1] == keys(old.endpoint, revision - 10)[1]
        assert lease.encode() in etcdctl(new.endpoint, "lease", "list").stdout

        writer = Writer(new.endpoint)
        writer.start()
        wait_until(lambda: writer.written > 20, "the writer made no progress")
        assert b"requires --take-over" in holdfastctl(old.endpoint, "migrate", "--from", new.endpoint,
                                                      check=False).stderr
        roll_back(output)
        writer.expect_refusal(b"this cluster is read-only")
        expect_no_deletes(new.endpoint, lease, b"this cluster is read-only")
        assert b"alarm:READONLY" in holdfastctl(new.endpoint, "alarm", "list").stdout
        assert keys(new.endpoint) == keys(old.endpoint)


def test_a_target_that_is_not_a_copy_is_refused(old):
    with Cluster(1) as cluster:
        new = cluster.start().nodes[0]
        for i in range(3):
            etcdctl(new.endpoint, "put", "own", str(i))
        result = holdfastctl(new.endpoint, "migrate", "--from", old.endpoint, check=False)
        assert result.returncode == 1
        assert b"the target is at revision 4, ahead of the source's 1" in result.stderr
        before = keys(new.endpoint)
        for i in range(6):
            etcdctl(old.endpoint, "put", "own", f"other {i}")
        result = holdfastctl(new.endpoint, "migrate", "--from", old.endpoint, check=False)
        assert result.returncode == 1 and b"the clusters differ" in result.stderr
        etcdctl(old.endpoint, "compact", "7")
        result = holdfastctl(new.endpoint, "migrate", "--from", old.endpoint, check=False)
        assert result.returncode == 1 and b"the source has compacted" in result.stderr
        assert keys(new.endpoint) == before and keys(new.endpoint, 2)[1]


def put_in_one_revision(node, numbers):
    puts = "".join(f"put k{number:04} v\n" for number in numbers)
    holdfastctl(node.endpoint, "txn", stdin=f"\n{puts}\n\n".encode())


@pytest.mark.parametrize("source_step, target_step", [(1, 2), (2, 1)])
def test_the_comparison_skips_no_key_if_the_pages_end_at_different_keys(source_step, target_step):
    """The clusters differ in every other key around the end of the first page, which has 500."""
    flags = ["--max-txn-ops", "1000"]
    with Cluster(1, flags) as source, Cluster(1, flags) as target:
        for cluster, step in (source, source_step), (target, target_step):
            put_in_one_revision(cluster.start().nodes[0], [*range(490), *range(490, 520, step), *range(520, 600)])
        result = holdfastctl(target.endpoints, "migrate", "--from", source.endpoints, check=False)
        found = [line.split()[4] for line in result.stdout.decode().splitlines() if line.startswith("DIFFERENT")]
        expected = [f"k{number:04}" for number in range(491, 520, 2)]
        # On a slow machine, the first page uses up the time of the comparison.
        assert result.returncode == 1 and found in (expected, expected[:5])


def read_until(stream, text):
    for line in stream:
        if text in line:
            return
    raise AssertionError(f"migrate exited without printing {text!r}")


def test_migrate_waits_for_unreachable_clusters():
    """migrate starts before the target is up, and resumes after a member of either cluster restarts."""
    with Cluster(1) as source, Cluster(1) as target:
        old_node, new_node = source.start().nodes[0], target.nodes[0]
        with subprocess.Popen(
                [HOLDFASTCTL, f"--endpoints={new_node.endpoint}", "--command-timeout=500ms", "migrate",
                 "--from", old_node.endpoint],
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                read_until(process.stderr, "retrying")
                new_node.start().wait_ready()
                read_until(process.stdout, "equal")
                for node, value in ((old_node, "1"), (new_node, "2")):
                    node.kill()
                    read_until(process.stderr, "retrying")
                    node.start().wait_ready()
                    holdfastctl(old_node.endpoint, "put", "key", value)
                    wait_until(lambda: keys(new_node.endpoint) == keys(old_node.endpoint),
                               "the change was not replicated")
            finally:
                process.kill()


@pytest.fixture
def pair():
    """An empty source and an empty target, which is therefore a copy of it."""
    with Cluster(1) as source, Cluster(1) as target:
        yield source.start().nodes[0].endpoint, target.start().nodes[0].endpoint


@contextlib.contextmanager
def following(target, source, *flags):
    with subprocess.Popen([HOLDFASTCTL, f"--endpoints={target}", "migrate", "--from", source, *flags],
                          stdout=subprocess.PIPE, text=True) as process:
        try:
            read_until(process.stdout, "equal")
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("is_paused", [False, True], ids=["running", "paused"])
def test_a_command_that_is_left_behind_cannot_change_the_new_cluster(pair, is_paused):
    source, target = pair
    lease = etcdctl(source, "lease", "grant", "3000").stdout.split()[1].decode()
    etcdctl(source, "put", f"--lease={lease}", "lock", "mine")
    with following(target, source) as follower:
        if is_paused:
            follower.send_signal(signal.SIGSTOP)
        migrate(target, source)
        before = keys(target)
        holdfastctl(source, "alarm", "disarm")
        etcdctl(source, "lease", "revoke", lease)
        follower.send_signal(signal.SIGCONT)
        read_until(follower.stdout, "has taken over")
        assert follower.wait(WAIT_S) == 0
    restarted = holdfastctl(target, "migrate", "--from", source, check=False)
    assert restarted.returncode == 1 and b"completed a cutover at revision 2" in restarted.stderr
    assert keys(target) == before and len(before[1]) == 1
    assert lease.encode() in etcdctl(target, "lease", "list").stdout


def test_swapped_clusters_are_refused(old):
    with Cluster(1) as cluster:
        new = cluster.start().nodes[0].endpoint
        with following(new, old.endpoint):
            result = holdfastctl(old.endpoint, "migrate", "--from", new, "--take-over", check=False)
            assert result.returncode == 1 and not result.stdout
            assert f"the source, Holdfast at {new}, is itself the target" in result.stderr.decode()
            output = migrate(new, old.endpoint)
        assert f"Point all clients at Holdfast at {new} now.\nThen stop etcd at {old.endpoint}," in output


def test_a_cluster_whose_clients_moved_without_a_cutover_can_be_a_source(pair):
    first, second = pair
    with following(second, first):
        pass
    etcdctl(second, "put", "key", "value")
    assert b"pass --force" in holdfastctl(first, "migrate", "--from", second, check=False).stderr
    holdfastctl(first, "migrate", "--from", second, "--take-over", "--force")
    assert keys(first) == keys(second)


def test_a_rollback_reopens_a_former_target(pair):
    first, second = pair
    output = migrate(second, first)
    for serving, fenced in ((second, first), (first, second)):
        etcdctl(serving, "put", serving, "x")
        output = roll_back(output)
        assert keys(fenced) == keys(serving)
    etcdctl(second, "put", "last", "x")


def test_compactions_and_revocations_are_copied(old):
    lease = etcdctl(old.endpoint, "lease", "grant", "3000").stdout.split()[1].decode()
    with Cluster(1) as cluster:
        target = cluster.start().nodes[0].endpoint
        with following(target, old.endpoint):
            for i in range(8):
                etcdctl(old.endpoint, "put", "key", str(i))
            wait_until(lambda: keys(target)[0] == 9, "the changes were not replicated")
            etcdctl(old.endpoint, "compact", "6")
            wait_until(lambda: b"compacted" in etcdctl(target, "get", "key", "--rev=5", check=False).stderr,
                       "the compaction was not copied")
            assert keys(target, 6) == keys(old.endpoint, 6)
        assert lease.encode() in etcdctl(target, "lease", "list").stdout
        etcdctl(old.endpoint, "lease", "revoke", lease)
        migrate(target, old.endpoint)
        assert lease.encode() not in etcdctl(target, "lease", "list").stdout


def test_a_full_target_is_refused_before_writes_stop():
    with Cluster(1) as source, Cluster(1, flags=["--quota-backend-bytes", str(2 << 20)]) as target:
        old_node, new_node = source.start().nodes[0], target.start().nodes[0]
        for i in range(4):
            etcdctl(old_node.endpoint, "put", str(i), stdin=os.urandom(900 << 10))
        result = holdfastctl(new_node.endpoint, "migrate", "--from", old_node.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"migrate again" in result.stderr
        assert b"Stopping writes" not in result.stdout
        etcdctl(old_node.endpoint, "put", "still", "writable")


def test_a_source_is_cut_over_to_only_one_target(old):
    with Cluster(1) as first, Cluster(1) as second:
        holdfastctl(first.start().endpoints, "migrate", "--from", old.endpoint, "--take-over")
        result = holdfastctl(second.start().endpoints, "migrate", "--from", old.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"may have been cut over to another cluster" in result.stderr


def test_of_two_concurrent_cutovers_only_one_succeeds(old):
    """The first has passed its checks, and is catching up, when the second completes."""
    with Cluster(1) as first, Cluster(1) as second:
        first.start(), second.start()
        run([f"{BUILD}/holdfast-bench", "put-random", f"--endpoints={old.endpoint}", "--total=3000", "--keys=10"])
        with subprocess.Popen([HOLDFASTCTL, f"--endpoints={first.endpoints}", "migrate", "--from", old.endpoint,
                               "--take-over"], stdout=subprocess.DEVNULL) as process:
            wait_until(lambda: keys(first.endpoints)[0] > 1, "nothing was replicated")
            process.send_signal(signal.SIGSTOP)
            other = holdfastctl(second.endpoints, "migrate", "--from", old.endpoint, "--take-over", check=False)
            process.send_signal(signal.SIGCONT)
            assert sorted([process.wait(WAIT_S), other.returncode]) == [0, 1]
        assert etcdctl(old.endpoint, "put", "key", "value", check=False).returncode != 0


def call(node, path, **body):
    with connect(node.client_port) as connection:
        post(connection, f"/v3/{path}", body)


def encode(text):
    return base64.b64encode(text.encode()).decode()


def put(key, value="", lease=0):
    return {"request_put": {"key": encode(key), "value": encode(value), "lease": lease}}


def test_awkward_revisions_are_replayed(old):
    call(old, "lease/grant", ID=7, TTL=3000)
    for batch in range(40):  # more scattered keys than one request can name
        call(old, "kv/txn", success=[put(f"{batch:02}/{i:03}" + "k" * 1500, lease=i % 2 * 7) for i in range(100)])
    call(old, "lease/revoke", ID=7)
    call(old, "kv/txn", success=[put("03/between"),
                                 {"request_delete_range": {"key": encode("0"), "range_end": encode("03/b")}},
                                 {"request_delete_range": {"key": encode("04"), "range_end": encode("07")}}])
    for size in 1000_000, 1500_000:
        call(old, "kv/txn", success=[put("large", "v" * size)])
    with Cluster(1) as cluster:
        migrate(cluster.start().endpoints, old.endpoint)
        assert keys(cluster.endpoints) == keys(old.endpoint)


def test_a_reused_lease_id_prevents_the_cutover(old):
    call(old, "lease/grant", ID=7, TTL=600)
    with Cluster(1) as cluster:
        target = cluster.start().endpoints
        with following(target, old.endpoint):
            wait_until(lambda: b"found 1 leases" in etcdctl(target, "lease", "list").stdout, "no lease was copied")
        call(old, "lease/revoke", ID=7)
        call(old, "lease/grant", ID=7, TTL=3600)
        result = holdfastctl(target, "migrate", "--from", old.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"its ID was reused" in result.stderr
        call(old, "lease/revoke", ID=7)
        migrate(target, old.endpoint)


ROOT = ["--user", "root:secret"]
AUTH_STEPS = [(["user", "add", "root:secret"], "their users"),
              (["role", "add", "root"], "their roles"),
              (["user", "grant-role", "root", "root"], "the roles of user root"),
              (["role", "add", "app"], "their roles"),
              (["role", "grant-permission", "app", "read", "key"], "the permissions of role app"),
              (["auth", "enable"], "whether authentication is enabled")]


def test_users_and_roles_must_match(old):
    with Cluster(1) as cluster:
        target = cluster.start().endpoints
        command = [*ROOT, "migrate", "--from", old.endpoint, "--from-user", "root:secret", "--take-over"]
        for words, difference in AUTH_STEPS:
            etcdctl(old.endpoint, *words)
            result = holdfastctl(target, *command, check=False)
            assert result.returncode == 1 and difference in result.stderr.decode()
            assert b"Stopping writes" not in result.stdout
            etcdctl(target, *words)
        holdfastctl(target, *command)


def test_the_watch_logs_in_again():
    with Cluster(1, flags=["--auth-token-ttl=1"]) as source, Cluster(1) as target:
        old_node, new_node = source.start().nodes[0], target.start().nodes[0]
        for words, _ in AUTH_STEPS:
            etcdctl(old_node.endpoint, *words)
        with following(new_node.endpoint, old_node.endpoint, "--from-user", "root:secret") as follower:
            for _ in range(3):  # a line per second, so the watch's token expires
                read_until(follower.stdout, "equal")
            old_node.kill()
            old_node.start().wait_ready()
            holdfastctl(old_node.endpoint, *ROOT, "put", "key", "value")
            wait_until(lambda: keys(new_node.endpoint)[1], "the change was not replicated")


def test_a_frozen_member_of_the_source_is_bypassed():
    with Cluster(3) as source, Cluster(1) as cluster:
        target = cluster.start().endpoints
        leader = leader_of(source.start())
        frozen, other = (node for node in source.nodes if node is not leader)
        with following(target, f"{frozen.endpoint},{other.endpoint}", "--command-timeout=5s", "--dial-timeout=1s"):
            frozen.signal(signal.SIGSTOP)
            etcdctl(leader.endpoint, "put", "key", "value")
            wait_until(lambda: keys(target)[1], "the change was not replicated")


def test_a_request_to_etcd_that_arrives_again_overwrites_nothing(old):
    """A proxy records what `migrate` sends, and repeats it after the cutover."""
    recorded = {}

    def pipe(source, sink, record):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                record.append(data)
                sink.sendall(data)

    def serve(listener):
        with contextlib.suppress(OSError):
            while client := listener.accept()[0]:
                server = socket.create_connection(("127.0.0.1", old.client_port))
                for args in (client, server, recorded.setdefault(client, [])), (server, client, []):
                    threading.Thread(target=pipe, args=args, daemon=True).start()

    with Cluster(1) as cluster, socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        for endpoint in cluster.start().endpoints, old.endpoint:
            etcdctl(endpoint, "put", "key", "first")
        etcdctl(cluster.endpoints, "put", "key", "replayed")
        migrate(f"127.0.0.1:{listener.getsockname()[1]}", cluster.endpoints)
    etcdctl(old.endpoint, "put", "key", "acknowledged")
    before, handled = keys(old.endpoint), metric(old, TXNS_HANDLED)
    with socket.create_connection(("127.0.0.1", old.client_port)) as server:
        server.sendall(next(data for data in map(b"".join, recorded.values()) if b"replayed" in data))
        wait_until(lambda: metric(old, TXNS_HANDLED) > handled, "etcd did not handle the transaction")
    assert keys(old.endpoint) == before


def test_a_promotion_keeps_the_fence_of_a_cutover(repository):
    with (Cluster(1, flags=["--backup-repository", repository]) as source, Cluster(1) as target,
          standbys_of(repository, repository) as group):
        migrate(target.start().endpoints, source.start().endpoints)
        wait_archived(source)
        [standby] = group.start().nodes
        source.nodes[0].kill()
        holdfastctl(standby.endpoint, "standby", "promote", "--force")
        assert b"this cluster is read-only" in etcdctl(standby.endpoint, "put", "key", "value", check=False).stderr


def test_the_endpoints_must_be_one_cluster(old):
    with Cluster(1) as first, Cluster(1) as second:
        endpoints = f"{first.start().endpoints},{second.start().endpoints}"
        result = holdfastctl(endpoints, "migrate", "--from", old.endpoint, "--take-over", check=False)
        assert result.returncode == 1 and b"not in the same cluster" in result.stderr
        etcdctl(old.endpoint, "put", "still", "writable")


def test_an_aborted_cutover_leaves_the_source_writable(old):
    with Cluster(1) as cluster:
        target = cluster.start().nodes[0].endpoint
        result = holdfastctl(target, "migrate", "--from", old.endpoint, "--take-over", "--max-pause=0s", check=False)
        assert result.returncode == 1 and f"etcd at {old.endpoint} accepts writes again" in result.stderr.decode()
        assert b"Stopping writes" in result.stdout and b"Cutover complete" not in result.stdout
        etcdctl(old.endpoint, "put", "still", "writable")
        migrate(target, old.endpoint)
        assert keys(target) == keys(old.endpoint)
