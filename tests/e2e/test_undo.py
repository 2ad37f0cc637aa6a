"""`holdfastctl undo` on a real server. test_undo_model.py and tests/unit/tools/ctl/undo have models of its rules."""

import base64
import contextlib
import json
import math
import random
import re
import shlex
import subprocess

import pytest

from harness.backup import add_base_backup, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, free_ports, holdfastctl, wait_until
from harness.faults import FAST, SlowLink
from harness.rpc import Client, pb, prefix_end, txn
from harness.standby import ALLOW, has_value, standby_of

WORDS = "the quorum of members will elect a new leader when this one is lost and every write survives".split()


class World:
    """Tracks what each key should be after an undo: what it would be had the job never run."""

    def __init__(self, cluster, client, url):
        self.cluster, self.client, self.url = cluster, client, url
        self.tokens = {"app": None, "job": None}
        self.flags = []
        self.random = random.Random(0)
        self.live, self.expected = {}, {}

    def enable_auth(self):
        for name in "root", *self.tokens:
            holdfastctl(self.cluster.endpoints, "user", "add", f"{name}:secret")
            holdfastctl(self.cluster.endpoints, "user", "grant-role", name, "root")
        holdfastctl(self.cluster.endpoints, "auth", "enable")
        self.flags = ["--user=root:secret"]
        self.log_in()

    def log_in(self):
        login = self.client.channel.unary_unary("/etcdserverpb.Auth/Authenticate", pb.AuthenticateRequest.SerializeToString,
                                                pb.AuthenticateResponse.FromString)
        for name in self.tokens:
            self.tokens[name] = [("token", login(pb.AuthenticateRequest(name=name, password="secret"), wait_for_ready=True).token)]

    def send(self, request, user="app"):
        return self.client.send(request, metadata=self.tokens[user])

    def write(self, user, changes):
        """Applies them in one revision; None deletes. Deleting a missing key is no change."""
        changes = {key: value for key, value in changes.items() if value is not None or self.live.get(key) is not None}
        self.live.update(changes)
        if user == "app":
            self.expected.update(changes)
        return self.send(txn(success=[pb.DeleteRangeRequest(key=key) if value is None else pb.PutRequest(key=key, value=value)
                                      for key, value in changes.items()]), user).header.revision

    def text(self):
        return json.dumps({"text": " ".join(self.random.choices(WORDS, k=self.random.randint(5, 20)))}).encode()

    def fill(self, prefix, count=100):
        keys = [prefix + b"%d" % i for i in range(count)]
        for at in range(0, count, 100):
            self.write("app", {key: self.text() for key in keys[at:at + 100]})
        return keys

    def grant(self):
        return pb.LeaseStub(self.client.channel).LeaseGrant(pb.LeaseGrantRequest(TTL=600), metadata=self.tokens["app"]).ID

    def revoke(self, lease):
        pb.LeaseStub(self.client.channel).LeaseRevoke(pb.LeaseRevokeRequest(ID=lease), metadata=self.tokens["app"])

    def revision(self):
        return self.send(txn()).header.revision

    def command(self, *words):
        return ["undo", *self.flags, f"--repository={self.url}", *map(str, words)]

    def undo(self, *words):
        return json.loads(holdfastctl(self.cluster.endpoints, *self.command(*words), "-w", "json").stdout)

    def undo_partly(self, *words, **how):
        """Returns the reason for each revision that is left alone."""
        done = holdfastctl(self.cluster.endpoints, *self.command(*words), "-w", "json", check=False, **how)
        assert done.returncode == 1 and b"not reverted" in done.stderr, done.stderr
        return {left["revision"]: left["reason"] for left in json.loads(done.stdout)["left_alone"]}

    def error(self, *words):
        result = holdfastctl(self.cluster.endpoints, *self.command(*words), check=False)
        assert result.returncode != 0
        return result.stderr.decode()

    def check(self, prefix):
        found = self.send(pb.RangeRequest(key=prefix, range_end=prefix_end(prefix))).kvs
        assert {kv.key: kv.value for kv in found} == \
            {key: value for key, value in self.expected.items() if key.startswith(prefix) and value is not None}


@contextlib.contextmanager
def world_of(url, *flags):
    with Cluster(1, [*FAST, *flags, "--bcrypt-cost=4", *([f"--backup-repository={url}"] if url else [])]) as cluster:
        cluster.start()
        if url:
            wait_archived(cluster)
        with Client(cluster.endpoints) as client:
            yield World(cluster, client, url)


@pytest.fixture
def world():
    with world_of("") as running:
        yield running


def model_undo(history, state):
    """Reverts `state`, given (user, old values) for each atomic write. Returns whether no loss is left."""
    kept, is_complete = set(), True
    for user, old in reversed(history):
        is_loss = user == "job" and any(value is not None and not key.startswith(b"index/") for key, value in old.items())
        if is_loss and not kept & old.keys():
            state.update(old)
        else:
            kept |= old.keys()
            is_complete &= not is_loss
    return is_complete


def test_random_transactions_among_good_writes(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        world.enable_auth()
        r = world.random
        for number in range(8):
            prefix, history = b"round-%d/" % number, []
            rows = sorted(world.fill(prefix, r.choice([10, 250])))
            keys = rows + world.fill(b"index/" + prefix, 20) + [prefix + b"new-%d" % i for i in range(5)]
            first = world.write("job", {rows[0]: None})
            history.append(("job", {rows[0]: world.expected[rows[0]]}))
            for step in range(r.choice([5, 150])):
                user = "app" if r.random() < number % 4 / 8 else "job"
                if r.random() < 0.1:
                    victims = rows[r.randrange(len(rows)):][:8]
                    world.send(pb.DeleteRangeRequest(key=victims[0], range_end=victims[-1] + b"\0"), user)
                    history += [(user, {key: world.live[key]}) for key in victims if world.live[key] is not None]
                    world.live.update(dict.fromkeys(victims))
                    continue
                changes = {key: r.choice([None, b"%d" % step]) for key in r.sample(keys, r.choice([1, 2, 5]))}
                history.append((user, {key: world.live.get(key) for key in changes if changes[key] or world.live.get(key)}))
                world.write(user, changes)
            if r.random() < 0.5:
                world.send(pb.CompactionRequest(revision=world.revision()))
            is_complete = model_undo(history, world.live)
            world.expected = dict(world.live)
            words = world.command("--prefix", prefix.decode(), "--since", first, "--by=job", "--short-lived=restore", "--yes")
            for _ in range(1 + (number < 2)):
                done = holdfastctl(world.cluster.endpoints, *words, check=False)
                assert done.returncode == (not is_complete) and b"Restored" in done.stdout, done
                world.check(b"round-")
                world.check(b"index/")


def test_incidents_are_undone_together_and_resolved_only_if_nothing_is_left(world):
    keys = world.fill(b"a/") + world.fill(b"b/")
    index = world.fill(b"index/", 2000)
    for number, prefix in enumerate([b"a/", b"b/"], 1):
        # Three requests are too few for a change of pace, which would end the incident.
        own = [key for key in keys if key.startswith(prefix)]
        revisions = [world.write("job", dict.fromkeys(batch))
                     for batch in (own[50:], [own[7], index[keys.index(own[7])]], own[:7] + own[8:50])]
        wait_until(lambda: [i["state"] != "ongoing" for i in world.undo()["incidents"]] == [True] * number)
    world.write("job", {index[107]: b"written since"})
    assert world.undo_partly(1, 2, stdin=b"y\n") == {revisions[1]: "changed since"}
    assert "resolved" not in [incident["state"] for incident in world.undo()["incidents"]]
    world.write("app", {b"b/7": world.expected[b"b/7"], index[107]: world.expected[index[107]]})
    assert world.undo(1, 2, "--yes")["keys_same"] == 202
    assert [incident["state"] for incident in world.undo()["incidents"]][:2] == ["resolved"] * 2
    for prefix in b"a/", b"b/", b"index/":
        world.check(prefix)


def test_the_operators_choices():
    with world_of("", "--max-txn-ops=10", "--max-request-bytes=20000") as world:
        lease = int(holdfastctl(world.cluster.endpoints, "lease", "grant", "600").stdout.split()[1], 16)
        for i in range(12):
            world.write("app", {b"k/many/%d" % i: b"old", b"k/some/%d" % i: b"old"})
        for key in b"k/large/1", b"k/large/2":
            world.write("app", {key: world.random.randbytes(15000)})
        world.client.put(b"k/web", b"up", lease=lease)
        world.expected[b"k/web"] = b"up"
        ranges = [pb.DeleteRangeRequest(key=b"k/%s/" % name, range_end=b"k/%s0" % name) for name in (b"some", b"many")]
        many = world.send(txn(success=ranges)).header.revision
        large = world.write("job", {b"k/large/1": b"", b"k/large/2": b""})
        created = world.write("job", {b"k/new": b"new"})
        leased = world.client.delete(b"k/web").header.revision
        holdfastctl(world.cluster.endpoints, "lease", "revoke", f"{lease:x}")
        words = "--prefix=k/", "--since", many, "--yes"
        left = {many: "too large for one transaction", large: "too large for one transaction",
                created: "only created keys"}
        assert world.undo_partly(*words, "--dry-run") == world.undo_partly(*words) == left and world.revision() == leased
        assert [left["revision"] for left in world.undo(*words, "--split")["left_alone"]] == [created]
        assert world.undo(*words, "--split", "--with-created")["keys_restored"] == 1
        assert world.undo(*words, "--split")["keys_expired"] == 1 and world.client.get(b"k/web") is None
        assert world.undo(*words, "--split", "--detach-leases")["keys_restored"] == 1
        world.check(b"k/")
        assert world.client.range(b"k/web").kvs[0].lease == 0


def test_a_range_deletion_is_told_from_a_transaction(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        small, large, rows = world.fill(b"small/", 3), world.fill(b"large/", 200), world.fill(b"rows/", 3)
        revisions = [world.client.delete(prefix, range_end=prefix_end(prefix)).header.revision for prefix in (b"small/", b"large/")]
        world.write("job", dict.fromkeys(rows))
        until = world.revision()
        world.write("app", {small[0]: b"new", large[0]: b"new", rows[0]: b"new"})
        words = "--prefix=", "--since", revisions[0], "--until", until, "--yes"
        world.undo_partly(*words, "--repository=")
        world.check(b"large/")
        assert world.client.keys(b"small/") == [b"0"]
        world.undo_partly(*words)
        world.check(b"small/")
        assert world.client.keys(b"rows/") == [b"0"]
        world.undo_partly(*words, "--repository=", "--split")
        world.check(b"rows/")


def test_keys_outside_the_prefix_need_permission(world):
    world.fill(b"k/", 2)
    world.fill(b"other/", 1)
    since = world.write("job", {b"k/0": None, b"other/0": None})
    world.write("job", {b"k/1": None})
    world.enable_auth()
    for words in "user add ann:secret", "role add k", "user grant-role ann k", "role grant-permission k readwrite k/ --prefix":
        holdfastctl(world.cluster.endpoints, *world.flags, *words.split())
    world.flags = ["--user=ann:secret"]
    assert "must read all keys" in world.error("--prefix=k/", "--since", since, "--yes")
    holdfastctl(world.cluster.endpoints, "--user=root:secret", "role", "grant-permission", "k", "read", "", "--prefix")
    assert world.undo_partly("--prefix=k/", "--since", since, "--yes") == {since: "rejected by the server"}
    world.flags = ["--user=root:secret"]
    assert world.undo("--prefix=k/", "--since", since, "--yes")["keys_restored"] == 2


def test_a_job_that_strikes_again_is_reported_again(world):
    keys = world.fill(b"board/")
    for number in 1, 2, 3:
        for key in reversed(keys):
            world.write("job", {key: None})
        wait_until(lambda: len(world.undo()["incidents"]) == number)
        assert world.undo(number, "--yes")["keys_restored"] == len(keys)
        world.live.update(world.expected)
    world.check(b"board/")


@contextlib.contextmanager
def question(world, *words):
    """Yields the command once it has asked."""
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", world.cluster.endpoints, *world.command(*words)],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        while process.stdout.read(1) not in b"?":
            pass
        yield process


def test_a_compaction_during_the_question_does_not_lose_the_old_values(world):
    keys = world.fill(b"k/", 3)
    with question(world, "--prefix=k/", "--since", min(world.write("job", {key: None}) for key in keys)) as process:
        world.write("app", {keys[0]: b"new"})
        world.client.compact(world.write("app", {b"tick": b""}), physical=True)
        assert b"Restored  2 of 3 keys" in process.communicate(b"y\n")[0] and process.returncode == 1
    world.check(b"k/")


def test_it_asks_again_if_a_restore_has_become_a_deletion(world):
    lease = world.grant()
    world.client.put(b"k/web", b"up", lease=lease)
    with question(world, "--prefix=k/", "--since", world.write("job", {b"k/web": b"null"})) as process:
        world.revoke(lease)
        assert b"delete 1 key" in process.communicate(b"y\nn\n")[0] and process.returncode != 0
    assert world.client.get(b"k/web") == b"null"


def test_writes_during_the_question_are_kept(world):
    keys = world.fill(b"k/", 3)
    words = "--prefix=k/", "--since", min(world.write("job", {key: None}) for key in keys)
    assert "--yes" in world.error(*words) and world.undo(*words, "--dry-run")["keys_pending"] == 3
    with question(world, *words) as process:
        world.write("app", {keys[0]: b"new", keys[1]: b"brief"})
        world.write("app", {keys[1]: None})
        assert b"Restored  1 of 3 keys" in process.communicate(b"y\n")[0] and process.returncode == 1
    world.check(b"k/")


class Tripwire(SlowLink):
    """A proxy that calls `action` once, before it forwards the first request that contains `text`."""

    def __init__(self, port, to_port, text, action):
        self.text, self.action = text, action
        super().__init__(port, to_port, math.inf, 0)

    def carry(self, source, wire, in_flight):
        seen = b""
        with contextlib.suppress(OSError):
            while wire is self.there and self.action and (chunk := source.recv(self.CHUNK_BYTES)):
                seen += chunk
                if self.text in seen:
                    self.action()
                    self.action = None
                in_flight.put((0, chunk))
        super().carry(source, wire, in_flight)


@pytest.mark.smoke
def test_writes_between_the_last_read_and_the_put_are_kept(world):
    recreated, rewritten, deleted, untouched = world.fill(b"k/", 4)
    since = min(world.write("job", {key: value})
                for key, value in [(recreated, None), (rewritten, b""), (deleted, b""), (untouched, None)])
    port, = free_ports(1)
    proxy = Tripwire(port, world.cluster.nodes[0].client_port, world.expected[recreated],
                     lambda: world.write("app", {recreated: b"new", rewritten: b"new", deleted: None}))
    with contextlib.closing(proxy):
        done = holdfastctl(f"127.0.0.1:{port}", *world.command("--prefix=k/", "--since", since, "--yes"), check=False)
    world.check(b"k/")
    assert b"Restored  1 of 4 keys" in done.stdout and done.returncode == 1


def test_an_interrupted_run_is_completed(world):
    keys = world.fill(b"k/", 10000)
    words = "--prefix=k/", "--yes", "--since", world.write("job", {keys[0]: b"garbage"})
    deleted = world.send(pb.DeleteRangeRequest(key=b"k/1", range_end=b"k0")).header.revision
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", world.cluster.endpoints, *world.command(*words)]) as process:
        while world.revision() == deleted and process.poll() is None:
            pass
        process.kill()
    assert world.undo(*words)["keys_same"] > 0
    world.check(b"k/")


def test_compacted_changes_need_the_archive(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        lease = holdfastctl(world.cluster.endpoints, "lease", "grant", "600").stdout.split()[1]
        world.fill(b"k/", 2)
        world.client.put(b"k/web", lease=int(lease, 16))
        world.expected[b"k/web"] = b""
        deleted = world.send(pb.DeleteRangeRequest(key=b"k/", range_end=b"k0")).header.revision
        world.client.compact(deleted, physical=True)
        wait_archived(world.cluster)
        world.client.compact(world.write("app", {b"k/later": b"in another segment"}), physical=True)
        words = "--prefix=k/", "--since", deleted, "--yes"
        assert "compacted" in world.error(*words, "--repository=")
        assert world.undo("--prefix=k/", "--since=1h ago", "--short-lived=restore", "--dry-run")["keys_pending"] == 3
        assert world.undo(*words)["keys_restored"] == 3 and world.client.range(b"k/web").kvs[0].lease == int(lease, 16)
        world.check(b"k/")


def test_a_period_that_begins_too_early_is_refused_with_a_beginning_that_works(world, tmp_path):
    words = "--prefix=k/", "--short-lived=restore", "--dry-run"

    def earliest(pattern):
        return re.search(pattern, world.error(*words, "--since=2h ago"))[1]

    def earliest_time():
        return earliest(r"only from (\S+) on")

    world.fill(b"other/", 2)
    wait_until(lambda: earliest_time() == earliest_time(), "the member has taken no sample")
    world.fill(b"k/", 2)
    world.write("job", {b"k/0": None})
    assert world.undo(*words, "--since", earliest_time())["keys_pending"] == 1

    [node] = world.cluster.nodes
    node.stop()
    world.url = f"file://{tmp_path}"
    node.flags.append(f"--backup-repository={world.url}")
    world.cluster.start()
    wait_archived(world.cluster)
    holdfastctl(node.endpoint, "del", "k/1")
    assert world.undo(*words, "--since", earliest(r"earliest --since is (\d+)"))["keys_pending"] == 1


def test_yes_stops_at_changes_that_an_incident_without_a_user_did_not_count(world):
    keys = world.fill(b"config/", 100)
    for i, key in enumerate(keys):
        world.write("job", {key: None if i % 11 == 0 else b"null"})
    wait_until(lambda: any(i["state"] == "open" for i in world.undo()["incidents"]))
    revision = world.revision()
    done = holdfastctl(world.cluster.endpoints, *world.command(1, "--yes"), check=False)
    assert done.returncode == 1 and b"10 were deleted, not overwritten" in done.stdout and world.revision() == revision
    selected = shlex.split(re.search(r"^Selected +holdfastctl undo (.*)", done.stdout.decode(), re.M)[1])
    assert world.undo(*selected, "--yes")["keys_restored"] == 100
    world.check(b"config/")
    assert world.undo(1, "--yes")["keys_same"] == 100 and world.undo()["incidents"][0]["state"] == "resolved"


def test_an_incident_is_not_widened_if_its_user_was_at_work_before_the_last_base_backup(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        world.enable_auth()
        keys = world.fill(b"k/", 30)
        world.write("job", {b"orders/1": b"new"})
        holdfastctl(world.cluster.endpoints, *world.flags, "auth", "disable")
        add_base_backup(world.cluster, world.url)
        holdfastctl(world.cluster.endpoints, "auth", "enable")
        world.log_in()
        world.write("job", dict.fromkeys(keys))
        world.write("job", {b"orders/1": b"paid"})
        wait_until(lambda: any(i["state"] == "open" for i in world.undo()["incidents"]))
        world.undo(1, "--yes")
        world.expected[b"orders/1"] = b"paid"
        world.check(b"k/")
        world.check(b"orders/")


def test_keys_that_expired_because_the_job_gave_them_a_lease_return(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        keys, lease = world.fill(b"k/", 2), world.grant()
        first, last = (world.client.put(key, b"null", lease=lease).header.revision for key in keys)
        world.revoke(lease)
        world.client.compact(world.write("app", {b"tick": b""}))
        for count in 2, 0:
            assert world.undo("--prefix=k/", "--since", first, "--until", last, "--yes")["keys_restored"] == count
        world.check(b"k/")


def test_restore_puts_a_key_back_on_its_lease_even_if_its_value_is_the_same(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        lease = world.grant()
        before = world.client.put(b"k/web", b"up", lease=lease).header.revision
        world.client.put(b"k/web", b"up")
        wait_archived(world.cluster)
        holdfastctl(world.cluster.endpoints, "restore", "--prefix=k/", f"--repository={world.url}", f"--revision={before}",
                    "--overwrite")
        assert world.client.range(b"k/web").kvs[0].lease == lease


def test_finished_jobs_need_a_choice(world):
    keys = world.fill(b"queue/", 2)
    since = world.write("job", {keys[0]: None})
    world.write("app", {b"queue/job": b"work"})
    finished = world.write("app", {b"queue/job": None})
    words = "--prefix=queue/", "--since", since, "--yes"
    assert world.undo_partly(*words)[finished] == "short-lived"
    world.undo(*words, "--short-lived=leave")
    world.check(b"queue/")
    assert world.undo(*words, "--short-lived=restore")["keys_restored"] == 1


def test_a_repair_is_marked_and_only_undone_on_request(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        keys = world.fill(b"k/", 30)
        accident = world.write("job", dict.fromkeys(keys, b"null"))
        world.undo("--prefix=k/", "--since", accident, "--yes")
        later = "--prefix=k/", "--since", accident + 1, "--yes"
        assert "except by an earlier repair" in world.error(*later)
        world.client.compact(world.write("app", {b"tick": b""}))
        assert "except by an earlier repair" in world.error(*later)
        world.check(b"k/")
        history = holdfastctl(world.cluster.endpoints, "history", "k/1", "--repository", world.url).stdout
        assert [b"(repair)" in line for line in history.splitlines()] == [False, False, True]
        assert world.undo(*later, "--with-repairs")["keys_restored"] == 30 and world.client.get(b"k/1") == b"null"


def test_a_period_that_moves_needs_marked_repairs(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        world.fill(b"k/", 1)
        since = world.write("job", {b"k/0": b"null"})
        world.enable_auth()
        for words in "user add ann:secret", "role add k", "user grant-role ann k", "role grant-permission k readwrite  --prefix":
            holdfastctl(world.cluster.endpoints, *world.flags, *words.split(" "))
        world.flags = ["--user=ann:secret"]
        error = world.error("--prefix=k/", "--since=2 minutes ago", "--yes")
        assert "may include an earlier repair" in error and re.search(r'"2 minutes ago" is 20\d\d-', error)
        assert b"not marked" in holdfastctl(world.cluster.endpoints, *world.command("--prefix=k/", "--since", since, "--yes")).stderr
        world.check(b"k/")


@pytest.mark.parametrize("command", ["undo", "restore"])
def test_a_lease_that_ends_just_before_the_put_takes_only_its_own_key(tmp_path, command):
    with world_of(f"file://{tmp_path}") as world:
        endpoints = world.cluster.endpoints
        keys = world.fill(b"k/", 2)
        ending, staying = (int(holdfastctl(endpoints, "lease", "grant", "600").stdout.split()[1], 16) for _ in range(2))
        for key, lease in (b"k/ending", ending), (b"k/staying", staying), (b"k/lock/%x" % staying, staying):
            world.client.put(key, lease=lease)
        world.expected[b"k/staying"] = b""
        deleted = world.client.delete(b"k/", range_end=b"k0").header.revision
        wait_archived(world.cluster)
        port, = free_ports(1)
        proxy = Tripwire(port, world.cluster.nodes[0].client_port, world.expected[keys[0]],
                         lambda: holdfastctl(endpoints, "lease", "revoke", f"{ending:x}"))
        words = [f"--since={deleted}", "--yes"] if command == "undo" else [f"--revision={deleted - 1}"]
        with contextlib.closing(proxy):
            done = holdfastctl(f"127.0.0.1:{port}", command, "--prefix=k/", f"--repository={world.url}", *words)
        assert b"k/lock/%x" % staying in done.stdout and b"may not know of the loss" in done.stdout
        world.check(b"k/")
        assert world.client.range(b"k/staying").kvs[0].lease == staying


@pytest.mark.parametrize("command", ["undo", "restore"])
def test_compactions_while_the_backup_is_read_do_not_matter(tmp_path, command):
    (tmp_path / "repository").mkdir()
    with world_of(f"file://{tmp_path}/repository") as world:
        world.fill(b"k/", 3)
        deleted = world.client.delete(b"k/", range_end=b"k0").header.revision
        world.client.compact(world.write("app", {b"tick": b""}))
        wait_archived(world.cluster)
        client = f"{HOLDFASTCTL} --endpoints {world.cluster.endpoints}"
        writes = f"mkdir {tmp_path}/once && for i in 1 2 3; do {client} put tick $i; done && {client} compaction {deleted + 4}"
        gated = f'exec:case "$*" in *rows-*) ({writes}) >/dev/null 2>&1;; esac; exec examples/backup/store {tmp_path}/repository'
        words = [f"--since={deleted}", "--yes"] if command == "undo" else [f"--revision={deleted - 1}"]
        holdfastctl(world.cluster.endpoints, command, "--prefix=k/", f"--repository={gated}", *words)
        assert (tmp_path / "once").exists()
        world.check(b"k/")


def test_the_end_of_the_selection_does_not_come_from_a_stale_endpoint(tmp_path):
    with world_of(f"file://{tmp_path}", ALLOW) as world:
        old, new = world.cluster.endpoints, standby_of(world.cluster, world.url, "standby")
        keys = world.fill(b"k/", 2)
        since = world.write("job", {keys[0]: b"null"})
        try:
            new.start().wait_ready()
            wait_until(lambda: has_value(new, "k/0", "null"))
            holdfastctl(new.endpoint, "standby", "switch", "--from", old)
            with Client(new.endpoint) as world.client:
                world.write("job", {keys[1]: b"null"})
                holdfastctl(f"{old},{new.endpoint}", *world.command("--prefix=k/", "--since", since, "--yes"))
                world.check(b"k/")
        finally:
            new.kill()


def test_mistakes(world):
    world.fill(b"k/", 1)
    for words, message in [("--prefix=k/ --since=1", "no key was deleted"), ("--since=1", "both --prefix and --since"),
                           ("--prefix=k/ --since=1 --by=job", "--by needs --repository"), ("7", "no incident 7"),
                           ("--prefix=k/ --since=1 --short-lived=yes", "restore or leave"), ("k/", "ID of an incident"), ("7 --prefix=k/", "name incidents"),
                           ("--prefix=k/ --since=2020-01-01T00:00", "or a revision"),
                           ("--prefix=k/ --since=1405", "in the future"), ("--prefix=k/ --since=2099-01-01T00:00", "future")]:
        assert message in world.error(*words.split())
