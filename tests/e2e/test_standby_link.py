"""A standby that knows the members of its cluster reads the log from them, ahead of the archive."""

from harness import layout
from harness.certs import Authority
from harness.cluster import Cluster, ctl, holdfastctl, leader_of, wait_until
from harness.faults import Writers
from harness.metrics import metric
from harness.standby import accepts_writes, standbys_of, state, unreachable, wait_replicating, wait_value
from harness.tls import TlsMember


def test_the_last_writes_survive_without_the_archive(archived, repository, tmp_path):
    """The repository becomes unreachable, then a member, then the whole region."""
    wait_until(lambda: layout.segments(tmp_path), "no log segment for the standbys to continue")
    with standbys_of(archived.nodes[0].peer_url, repository, size=3) as group:
        wait_replicating(group.start())
        assert metric(group.nodes[0], "holdfast_standby_follows_member") == 1
        with unreachable(next(tmp_path.iterdir())):
            holdfastctl(archived.endpoints, "put", "key", "from the first")
            wait_value(group, "from the first")
            assert metric(archived.nodes[0], "holdfast_standby_sent_bytes_total") > 0
            archived.nodes[0].kill()
            holdfastctl(leader_of(archived).endpoint, "put", "key", "from another")
            wait_value(group, "from another")
            for node in archived.nodes:
                node.kill()
        holdfastctl(group.nodes[0].endpoint, "standby", "promote", "--force")
        wait_until(lambda: accepts_writes(group.endpoints), "the promoted standbys do not accept writes")
        wait_value(group, "from another")
        assert "version 2" in ctl("history", "key", "--repository", repository, "--timeline", "1")


def test_switchover_and_switchback(archived, repository):
    with standbys_of(archived.peer_urls, repository, size=3) as group:
        for node in archived.nodes:
            node.stop()
            node.flags += ["--standby-of", group.peer_urls]
            node.start().wait_ready()
        group.start()
        for old, new in (archived, group), (group, archived):
            wait_replicating(new)
            holdfastctl(old.endpoints, "del", "", "--from-key")  # the new writers must find only their own keys
            with Writers(old.nodes, count=2) as writers:
                writers.run()
                writers.wait(200)
                holdfastctl(new.nodes[0].endpoint, "standby", "switch", "--from", old.endpoints)
                writers.stop()
                writers.verify(new.nodes[0])
        wait_replicating(group)
        for node in archived.nodes + group.nodes:
            assert "with a new copy" not in node.log


def test_a_wrong_url_is_reported(archived, repository, tmp_path_factory):
    """The log contains the correct URLs, so the standby still finds its cluster."""
    with Cluster(1, ["--backup-repository", f"file://{tmp_path_factory.mktemp('other')}"], token="other") as other:
        wrong = [other.start().nodes[0].peer_url, archived.nodes[0].client_url]
        with standbys_of(",".join(wrong), repository) as group:
            wait_replicating(group.start())
            assert not any(url in state(group.nodes[0]) for url in wrong)
            for node in archived.nodes:
                node.kill()
            group.nodes[0].wait_for("cannot stream the log from any member")
            assert f"{wrong[0]}: it belongs to another cluster" in state(group.nodes[0])


def test_a_standby_that_was_given_https_does_not_fall_back_to_plaintext(archived, repository, tmp_path):
    """The log contains http URLs, as a base backup from before a switch to TLS would."""
    authority = Authority(str(tmp_path))
    cert, key = authority.sign("standby")
    flags = ["--standby-of", "https://127.0.0.1:1", "--backup-repository", repository, "--peer-cert-file", cert,
             "--peer-key-file", key, "--peer-trusted-ca-file", authority.cert]
    with Cluster(1, flags, token="standbys") as group:
        standby = group.nodes[0].start()
        gave_up, follows = "cannot stream the log from any member", "streaming the log from a member"
        wait_until(lambda: gave_up in standby.log or follows in standby.log, "the standby contacted no member")
        holdfastctl(archived.endpoints, "put", "key", "through the archive")
        local = f"unix://{standby.member_dir}/control.sock"  # no member has confirmed its copy
        wait_until(lambda: b"through the archive" in holdfastctl(local, "get", "key", "--consistency=s").stdout)
        assert follows not in standby.log


def test_the_streamed_log_is_protected_like_the_archive(backup, tmp_path):
    """Streaming requires a member's certificate, and the log is encrypted to the standby's key."""
    keys = tmp_path / "standby.keys"
    assert backup.init(flags=["--standby-keys", keys])[0] == 0
    authority, untrusted = (Authority(str(tmp_path), name) for name in ("members", "untrusted"))

    def flags(issuer, key_file, name="member", hosts="IP:127.0.0.1"):
        cert, key = issuer.sign(name, hosts=hosts)
        return ["--backup-repository", backup.url, "--backup-keys", str(key_file), "--cert-file", cert,
                "--key-file", key, "--peer-cert-file", cert, "--peer-key-file", key,
                "--peer-client-cert-auth", "--peer-trusted-ca-file", authority.cert]

    with Cluster(1, flags(authority, backup.members), node_class=TlsMember) as first:
        of_first = ["--standby-of", first.start().peer_urls, "--standby-allow-no-auth"]
        with Cluster(1, flags(untrusted, keys, "unknown") + of_first, token="a", node_class=TlsMember) as refused:
            refused.nodes[0].start().wait_for("cannot stream the log from any member")
        of_a_client = flags(authority, keys, "client", "DNS:elsewhere")
        with Cluster(1, of_a_client + of_first, token="c", node_class=TlsMember) as client:
            client.nodes[0].start().wait_for("is not valid for the host of its peer URL")
        with Cluster(1, flags(authority, keys, "standby") + of_first, token="b", node_class=TlsMember) as second:
            [standby] = second.start().nodes
            standby.wait_for("streaming the log from a member")
            holdfastctl(f"unix://{first.nodes[0].member_dir}/control.sock", "put", "key", "a secret")
            local = f"unix://{standby.member_dir}/control.sock"
            wait_until(lambda: b"a secret" in holdfastctl(local, "get", "key", "--consistency=s").stdout)
            assert "cannot stream the log" not in standby.log
