"""What `standby switch` and `standby promote` check, and what they tell the operator about the old region."""

import concurrent.futures
import contextlib
import os
import json
import pty
import shutil
import subprocess

import grpc
import pytest

from harness import layout
from harness.backup import BUMP, wait_archived
from harness.certs import Authority
from harness.cluster import HOLDFASTCTL, WAIT_S, Cluster, control, free_ports, holdfastctl, revision_of, wait_until
from harness.faults import small_disk
from harness.metrics import metric
from harness.standby import accepts_writes, gate, has_value, standby_of, standbys_of, state
from harness.tls import TlsNode, server_flags


@pytest.mark.smoke
def test_a_promoted_standby_has_the_archived_keys_and_accepts_writes(site):
    """The old cluster stays up, because the command would probe a dead one for five seconds."""
    standby = site.standby.start().wait_ready()
    holdfastctl(standby.endpoint, "standby", "promote", "--force")
    assert holdfastctl(standby.endpoint, "put", "key", "new", "--prev-kv").stdout == b"OK\nkey\nold\n"
    assert revision_of(standby.endpoint) == BUMP + 3
    standby.wait_for("base backup complete").stop()


def test_a_switch_needs_a_majority_of_the_group(archived, repository):
    with standbys_of(archived.peer_urls, repository, size=3) as group:
        first, second, third = group.start().nodes
        second.kill()
        third.kill()
        refused = holdfastctl(first.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
        assert refused.returncode == 1 and b"not started" in refused.stderr and b"n2 is unreachable" in refused.stderr
        assert b"Stopping writes" not in refused.stdout and accepts_writes(archived.endpoints)
        second.start().wait_ready()
        holdfastctl(f"{third.endpoint},{first.endpoint}", "--command-timeout=3s", "standby", "switch",
                    "--from", archived.endpoints)
        assert accepts_writes(first.endpoint)


@pytest.mark.parametrize(("position", "text"), [(0, "its data fills its quota"), (2, "fills the quota of n3")])
def test_a_switch_needs_every_quota_to_hold_the_data(archived, repository, position, text):
    holdfastctl(archived.endpoints, "put", "key", stdin=os.urandom(100_000).hex().encode())
    with standbys_of(archived.peer_urls, repository, size=3) as group:
        small = group.nodes[position]
        small.flags = [*small.flags, "--quota-backend-bytes=65536"]
        first = group.start().nodes[0]
        wait_until(lambda: "would reject writes once promoted" in state(small), "the standby is still ready")
        refused = holdfastctl(first.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
        assert refused.returncode == 1 and text.encode() in refused.stderr
        assert b"Stopping writes" not in refused.stdout and accepts_writes(archived.endpoints)


def test_a_switch_needs_disk_space(archived, standby):
    with small_disk(150) as disk:
        standby.data_dir = f"{disk}/standby"
        standby.start().wait_ready()
        refused = holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints, check=False)
        standby.kill()
    assert b"not started" in refused.stderr and b"its disk is nearly full" in refused.stderr


def promote_at_a_terminal(node, answer):
    master, terminal = pty.openpty()
    try:
        os.write(master, answer)
        return subprocess.run([HOLDFASTCTL, "--endpoints", node.endpoint, "standby", "promote"], check=False,
                              stdin=terminal, stderr=terminal, stdout=subprocess.PIPE, timeout=WAIT_S)
    finally:
        os.close(master)
        os.close(terminal)


def test_a_promotion_needs_a_confirmation(repository):
    with Cluster(1, flags=["--backup-repository", repository, "--backup-heartbeat-timeout=1s"]) as old, \
            standbys_of(repository, repository) as group:
        wait_archived(old.start())
        [standby] = group.start().nodes
        old.nodes[0].kill()
        unattended = holdfastctl(standby.endpoint, "standby", "promote", check=False, stdin=b"y\n")
        assert unattended.returncode == 1 and b"--old-members-stopped" in unattended.stderr
        assert b"all that it acknowledges is lost" in unattended.stdout
        assert promote_at_a_terminal(standby, b"n\n").returncode == 1
        assert promote_at_a_terminal(standby, b"y\n").returncode == 0
        assert accepts_writes(standby.endpoint)


def test_a_member_that_demands_a_user_is_alive(archived, standby):
    standby.start().wait_ready()
    for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
        holdfastctl(archived.endpoints, *words.split())
    refused = control(standby, "standby", "promote", "--old-members-stopped", "--without-archive", check=False)
    assert refused.returncode == 1 and b"still responds" in refused.stderr


def test_a_member_with_an_unknown_certificate_is_alive(repository, tmp_path_factory):
    flags = server_flags(Authority(tmp_path_factory.mktemp("certs")), "--backup-repository", repository)
    with Cluster(1, flags, node_class=TlsNode) as old, standbys_of(repository, repository) as group:
        old.start()
        [standby] = group.start().nodes
        wait_until(lambda: b"https://" in holdfastctl(standby.endpoint, "member", "list", "--consistency=s").stdout)
        refused = control(standby, "standby", "promote", "--old-members-stopped", "--without-archive", check=False)
        assert refused.returncode == 1 and b"still responds" in refused.stderr


@pytest.mark.parametrize("flags", [[], ["--without-archive"]])
def test_a_primary_that_serves_another_standby_is_alive(repository, flags):
    """The primary is cut off from the operator, the repository and the first standby."""
    hidden = f"--advertise-client-urls=http://127.0.0.1:{free_ports(1)[0]}"
    with Cluster(1, ["--backup-repository", repository, "--backup-heartbeat-timeout=1s", hidden]) as old, \
            standbys_of(old.peer_urls, repository, size=2) as group:
        cut = gate(old.nodes[0], repository)
        first, second = group.nodes
        first.flags[first.flags.index("--standby-of") + 1] = repository
        wait_archived(old.start())
        group.start()
        wait_until(lambda: "replicating from the member" in state(second), "the second standby does not stream")
        cut.touch()
        wait_until(lambda: "has not written to this repository" in state(first), "no silence")
        for endpoints, sign in [(group.endpoints, f"at {old.peer_urls}"), (first.endpoint, second.name)]:
            refused = holdfastctl(endpoints, "standby", "promote", "--old-members-stopped", *flags, check=False)
            assert refused.returncode == 1 and f"still serves the standby {sign}".encode() in refused.stderr


def test_a_promotion_warns_of_the_old_region(archived, standby):
    standby.start().wait_ready()
    for node in archived.nodes:
        node.kill()
    assert b"may still be taking writes" in holdfastctl(standby.endpoint, "standby", "promote", "--force").stderr


def test_a_promotion_shows_its_wait_for_the_lease(repository):
    with Cluster(1, flags=["--backup-repository", repository, "--backup-lease", "--backup-heartbeat-timeout=5s"]) as old, \
            standbys_of(repository, repository) as group:
        wait_archived(old.start())
        group.start()
        old.nodes[0].kill()
        result = holdfastctl(group.endpoints, "standby", "promote")
        assert b"for the lease of the old cluster to expire" in result.stdout and b"has expired" in result.stdout
        assert b"may still be taking writes" not in result.stderr


def test_a_silent_repository_is_reported(repository):
    """The standby cannot tell a cluster that is down from one that has moved to another repository."""
    with Cluster(1, flags=["--backup-repository", repository, "--backup-heartbeat-timeout=1s"]) as old:
        wait_archived(old.start())
        wait_until(lambda: layout.heartbeats(repository), "no heartbeat")
        standby = standby_of(old, repository, "standby")
        cut = gate(standby, repository, "*/heartbeats*")
        try:
            standby.start().wait_ready()
            cut.touch()
            standby.wait_for("cannot read the cluster's heartbeat")
            holdfastctl(old.endpoints, "put", "key", "value")
            wait_until(lambda: has_value(standby, "key", "value"), "an unreadable heartbeat stops replication")
            cut.unlink()

            old.nodes[0].kill()
            standby.wait_for("has stopped writing to this standby's repository")
            old.start()
            wait_until(lambda: "caught up with the archive" in state(standby), "the silence does not end")

            old.nodes[0].kill()
            wait_until(lambda: metric(standby, "holdfast_standby_archive_silent_seconds") >= 2, "no silence")
            text = state(standby)
            assert "has not written to this repository for" in text and "caught up with" not in text
            status = json.loads(holdfastctl(standby.endpoint, "standby", "status", "-w", "json").stdout)
            assert status["endpoint"] == standby.endpoint and status["status"]["archive_silent_ms"] >= 2000
            assert b"has seen no write to its repository" in holdfastctl(standby.endpoint, "standby", "promote",
                                                                         "--old-members-stopped").stderr
            assert accepts_writes(standby.endpoint)
        finally:
            standby.kill()


def test_a_promotion_leaves_a_hung_repository_behind(archived, standby, repository):
    hang = gate(standby, repository, action="sleep 0.2")
    standby.start().wait_ready()
    hang.touch()
    try:
        for node in archived.nodes:
            node.kill()
        assert b"nothing could be fenced" in holdfastctl(standby.endpoint, "standby", "promote",
                                                         "--old-members-stopped",
                                                         "--without-archive").stderr
        assert accepts_writes(standby.endpoint)
    finally:
        hang.unlink()


@contextlib.contextmanager
def proxy(route):
    """Yields the endpoint of a proxy. route(method, request) returns a response, or the node to forward to."""
    class Handler(grpc.GenericRpcHandler):
        def service(self, details):
            def forward(request, context):
                if isinstance(target := route(details.method, request), bytes):
                    return target
                with grpc.insecure_channel(target.endpoint, [("grpc.use_local_subchannel_pool", 1)]) as channel:
                    try:
                        return channel.unary_unary(details.method)(request, WAIT_S)
                    except grpc.RpcError as error:
                        context.abort(error.code(), error.details())
            return grpc.unary_unary_rpc_method_handler(forward)

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [Handler()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None).wait()


@contextlib.contextmanager
def late_fence(node):
    """Yields an endpoint through which the fence seems to come just after the second poll."""
    # FenceStatusResponse: only is_fenced, which starts the wait for the cluster to form, and then no fence.
    responses = [b"\x10\x01", b""]

    def route(method, _):
        if not method.endswith("/FenceStatus") or not responses:
            return node
        wait_until(lambda: b"MOVED" in holdfastctl(node.endpoint, "alarm", "list").stdout)
        return responses.pop(0)

    with proxy(route) as endpoint:
        yield endpoint
    assert not responses


@pytest.mark.parametrize("flags", [[], ["--keep-revisions"]])
def test_a_promotion_fails_if_a_standby_with_less_data_has_won(archived, standby, repository, flags):
    """The proxy makes the standby seem to join the winner's cluster, whose own writes have made up for the gap."""
    winner = standby_of(archived, repository, "winner")
    try:
        for node in standby, winner:
            node.start().wait_ready()
        holdfastctl(archived.endpoints, "put", "key", "kept")
        wait_until(lambda: has_value(winner, "key", "kept"), "the winner has not caught up")
        winner.stop()
        holdfastctl(archived.endpoints, "put", "key", "lost")
        lost_revision = revision_of(archived.endpoints)
        wait_until(lambda: has_value(standby, "key", "lost"), "the write was not replicated")
        for node in archived.nodes:
            node.kill()
        shutil.rmtree(repository[7:])
        winner.start().wait_for("cannot follow the archive")
        holdfastctl(winner.endpoint, "standby", "promote", "--old-members-stopped", "--without-archive")
        holdfastctl(winner.endpoint, "put", "key", "new")
        assert revision_of(winner.endpoint) % BUMP == lost_revision
        targets = [standby, winner]

        def route(method, request):
            promotes = method.endswith("/Standby") and request.startswith(b"\x08\x01")
            return targets.pop(0) if promotes else targets[0]

        with proxy(route) as endpoint:
            result = holdfastctl(endpoint, "standby", "promote",
                                 "--old-members-stopped", "--without-archive", *flags, check=False)
        assert result.returncode == 1 and b"check the data before you send clients" in result.stderr
    finally:
        winner.kill()


@pytest.mark.parametrize("is_late", [False, True])
def test_a_promotion_fails_if_the_new_cluster_is_fenced(archived, standby, repository, is_late):
    """As a standby it cannot see the other promotion, but as a cluster it can. After a late fence, the
    command retries a read until its wait is over."""
    cut = gate(standby, repository)
    standby.flags[3] = repository
    other = standby_of(archived, repository, "other")
    try:
        for node in standby, other:
            node.start().wait_ready()
        for node in archived.nodes:
            node.kill()
        cut.touch()
        holdfastctl(other.endpoint, "standby", "promote", "--force")
        with late_fence(standby) if is_late else contextlib.nullcontext(standby.endpoint) as endpoint:
            result = holdfastctl(endpoint, "standby", "promote",
                                 "--old-members-stopped", "--without-archive", check=False)
        assert result.returncode == 1 and b"the new cluster is fenced: timeline 2" in result.stderr
    finally:
        other.kill()


def test_a_promoted_member_can_be_forced(repository):
    with Cluster(1, ["--backup-repository", repository]) as old, standbys_of(repository, repository) as group:
        old.start()
        [node] = group.start().nodes
        old.nodes[0].kill()
        holdfastctl(node.endpoint, "standby", "promote", "--force")
        wait_until(lambda: node.record["state"] == "member", "the promotion did not end")
        node.kill()
        node.flags = [*node.flags[:4], "--backup-repository", repository, "--force-new-cluster"]
        node.start().wait_for("this member is now the only member")


def test_a_standby_with_another_list_is_not_promoted_with_the_group(repository):
    with Cluster(1, ["--backup-repository", repository]) as old, standbys_of(repository, repository, 3) as group:
        old.start()
        odd = group.nodes[2]
        odd.flags = [*odd.flags, "--initial-cluster", f"{odd.name}={odd.peer_url},n1={group.nodes[0].peer_url}"]
        group.start()
        old.nodes[0].kill()
        holdfastctl(group.nodes[0].endpoint, "standby", "promote", "--force")
        odd.wait_for("ignoring a standby whose --initial-cluster differs")
        assert "this standby was promoted" not in odd.log
