"""`holdfastctl undo` against a model: random incidents, interleaved with good writes."""

import base64
import contextlib
import json
import math
import random
import re
import subprocess

import pytest

from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, free_ports, holdfastctl, run, wait_until
from harness.faults import FAST, SlowLink
from harness.rpc import Client, pb, prefix_end, txn

WORDS = "the quorum of members will elect a new leader when this one is lost and every write survives".split()
DAMAGE = {
    "random": lambda r: r.randbytes(r.randint(16, 200)),
    "base64": lambda r: base64.b64encode(r.randbytes(r.randint(32, 200))),
    "empty": lambda r: b"",
    "constant": lambda r: b"undefined",
    "deleted": lambda r: None,
}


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
        login = self.client.channel.unary_unary("/etcdserverpb.Auth/Authenticate", pb.AuthenticateRequest.SerializeToString,
                                                pb.AuthenticateResponse.FromString)
        for name in self.tokens:
            self.tokens[name] = [("token", login(pb.AuthenticateRequest(name=name, password="secret")).token)]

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

    def revision(self):
        return self.send(txn()).header.revision

    def command(self, *words):
        return ["undo", *self.flags, f"--repository={self.url}", *map(str, words)]

    def undo(self, *words):
        return json.loads(holdfastctl(self.cluster.endpoints, *self.command(*words), "-w", "json").stdout)

    def error(self, *words):
        result = holdfastctl(self.cluster.endpoints, *self.command(*words), check=False)
        assert result.returncode != 0
        return result.stderr.decode()

    def check(self, prefix):
        found = self.send(pb.RangeRequest(key=prefix, range_end=prefix_end(prefix))).kvs
        assert {kv.key: kv.value for kv in found} == \
            {key: value for key, value in self.expected.items() if key.startswith(prefix) and value is not None}


@contextlib.contextmanager
def world_of(url):
    with Cluster(1, [*FAST, "--bcrypt-cost=4", *([f"--backup-repository={url}"] if url else [])]) as cluster:
        cluster.start()
        if url:
            wait_archived(cluster)
        with Client(cluster.endpoints) as client:
            yield World(cluster, client, url)


@pytest.fixture
def world():
    with world_of("") as running:
        yield running


def test_random_changes_of_one_user(tmp_path):
    with world_of(f"file://{tmp_path}") as world:
        world.enable_auth()
        r = world.random
        for round_number in range(12):
            prefix = b"round-%d/" % round_number
            keys = world.fill(prefix, r.choice([3, 40, 250]))
            first = world.write("job", {keys[0]: None})
            for _ in range(r.choice([5, 200])):
                existing = [key for key in keys if world.expected[key] is not None]  # the job may recreate its victims
                victims = r.sample(existing, min(len(existing), r.choice([1, 1, 1, 30])))
                world.write("job", {key: r.choice([*DAMAGE.values(), lambda _: world.text()])(r) for key in victims})
                world.write("app", {r.choice(keys): r.choice([None, world.text(), world.text()])})
            if r.random() < 0.5:
                world.send(pb.CompactionRequest(revision=world.revision()))
            words = "--prefix", prefix.decode(), "--since", first, "--by=job", "--yes"
            world.undo(*words)
            world.check(prefix)
            assert round_number % 4 or world.undo(*words)["keys_restored"] == 0
        world.check(b"round-")


@pytest.mark.parametrize("damage", DAMAGE)
def test_an_incident_among_edits_by_the_same_user(world, damage):
    r = world.random
    keys, others = world.fill(b"forum/a/"), world.fill(b"forum/b/")
    for key in r.sample(keys, len(keys)):
        world.write("job", {key: DAMAGE[damage](r)})
        if r.random() < 0.2:
            world.write("app", {r.choice(keys + others + [b"forum/a/new"]): world.text()})
    wait_until(lambda: world.undo()["incidents"])
    world.write("app", {keys[0]: b"written since"})
    result = world.undo(1, "--yes")
    world.check(b"forum/")
    assert {"key": base64.b64encode(keys[0]).decode(), "reason": "changed since"} in result["left_alone"]
    assert world.undo(1, "--yes")["keys_restored"] == 0
    assert [incident["state"] for incident in world.undo()["incidents"]] == ["resolved"]


def test_tokens_and_locks_among_an_incident_are_left_alone(world):
    r = world.random
    keys = world.fill(b"users/")
    world.write("app", {b"users/token": base64.b64encode(r.randbytes(60))})
    for i, key in enumerate(keys):
        world.write("job", {key: DAMAGE["base64"](r) if i % 2 else None})
        if i == 50:
            world.write("app", {b"users/token": base64.b64encode(r.randbytes(60)), b"users/lock": b"held"})
            world.write("app", {b"users/lock": None})
    wait_until(lambda: world.undo()["incidents"])
    result = world.undo(1, "--yes")
    assert (result["keys_edited"], result["keys_temporary"]) == (1, 1)
    world.check(b"users/")


@pytest.mark.parametrize("has_users", [False, True])
def test_losses_beside_an_incident_are_reported_with_their_remedy(tmp_path, has_users):
    with world_of(f"file://{tmp_path}") as world:
        if has_users:
            world.enable_auth()
        orders, others = world.fill(b"shop/orders/"), world.fill(b"shop/it's $(false)/", 1000)
        for changes in {others[0]: None}, *({key: None} for key in orders), {others[500]: b""}:
            world.write("job", changes)
        wait_until(lambda: world.undo()["incidents"])
        done = holdfastctl(world.cluster.endpoints, *world.command(1, "--yes", *["--by=job"] * has_users), check=False)
        assert done.returncode == has_users and b" 2 more keys" in done.stderr
        remedy = re.search("too: holdfastctl undo (.*)", done.stdout.decode())[1]
        run(["bash", "-c", f'"$@" {remedy}', "-", HOLDFASTCTL, "--endpoints", world.cluster.endpoints, *world.command("--yes")])
        world.check(b"shop/")
        assert world.undo(1, "--yes")["keys_nearby"] == 0


def test_a_job_that_strikes_again_is_reported_again(world):
    keys = world.fill(b"board/")
    for number in 1, 2, 3:
        for key in reversed(keys):
            world.write("job", {key: None})
        wait_until(lambda: len(world.undo()["incidents"]) == number)
        assert world.undo(number, "--yes")["keys_restored"] == len(keys)
        world.live.update(world.expected)
    world.check(b"board/")


def test_writes_during_the_question_are_kept(world):
    keys = world.fill(b"k/", 3)
    words = "--prefix=k/", "--since", world.write("job", dict.fromkeys(keys))
    assert "--yes" in world.error(*words) and world.undo(*words, "--dry-run")["keys_missing"] == 3
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", world.cluster.endpoints, *world.command(*words)],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        while process.stdout.read(1) not in b"?":
            pass
        world.write("app", {keys[0]: b"new", keys[1]: b"brief"})
        world.write("app", {keys[1]: None})
        assert b"Restored  1 of 3 keys" in process.communicate(b"y\n")[0] and process.returncode == 0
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
    since = world.write("job", {recreated: None, rewritten: b"", deleted: b"", untouched: None})
    port, = free_ports(1)
    proxy = Tripwire(port, world.cluster.nodes[0].client_port, world.expected[recreated],
                     lambda: world.write("app", {recreated: b"new", rewritten: b"new", deleted: None}))
    with contextlib.closing(proxy):
        done = holdfastctl(f"127.0.0.1:{port}", *world.command("--prefix=k/", "--since", since, "--yes"))
    world.check(b"k/")
    assert b"Restored  1 of 4 keys" in done.stdout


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
        world.client.put(b"k/lock", lease=int(lease, 16))
        deleted = world.send(pb.DeleteRangeRequest(key=b"k/", range_end=b"k0")).header.revision
        world.client.compact(deleted, physical=True)
        words = "--prefix=k/", "--since", deleted, "--yes"
        assert "compacted" in world.error(*words, "--repository=")
        assert world.undo("--prefix=k/", "--since=1h ago", "--dry-run")["keys_missing"] == 2
        assert world.undo(*words)["keys_leased"] == 1
        world.check(b"k/")


def test_mistakes(world):
    world.fill(b"k/", 1)
    for words, message in [("--prefix=k/ --since=1", "no key was deleted"), ("--since=1", "both --prefix and --since"),
                           ("--prefix=k/ --since=1 --by=job", "--by needs --repository"), ("7", "no incident 7"),
                           ("k/", "ID of an incident"), ("7 --prefix=k/", "name one incident"),
                           ("--prefix=k/ --since=2020-01-01T00:00", "or a revision"),
                           ("--prefix=k/ --since=1405", "in the future"), ("--prefix=k/ --since=2099-01-01T00:00", "future")]:
        assert message in world.error(*words.split())
