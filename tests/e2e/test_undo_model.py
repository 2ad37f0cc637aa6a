"""`holdfastctl undo` against a model of whole applications, whose good writes surround an accident.

HOLDFAST_UNDO_SEEDS sets the number of seeds, and HOLDFAST_UNDO_SEED the first. Six in a row cover each kind of
accident, by its incidents and by the explicit command.
"""

import base64
import json
import os
import random
import subprocess

import pytest

from harness.applications import Site
from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, wait_until
from harness.faults import FAST
from harness.rpc import Client, pb, txn

FIRST_SEED = int(os.environ.get("HOLDFAST_UNDO_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("HOLDFAST_UNDO_SEEDS", "6")))
SEEDS_PER_CLUSTER = 6  # they wait for the detector together


class Operator:
    def __init__(self, cluster, client, url):
        self.endpoints, self.client, self.url = cluster.endpoints, client, url
        self.flags, self.metadata = [], None

    def add_users(self, names):
        """Enables authentication, and returns each user's metadata."""
        for name in "root", *names:
            holdfastctl(self.endpoints, "user", "add", f"{name}:secret")
            holdfastctl(self.endpoints, "user", "grant-role", name, "root")
        holdfastctl(self.endpoints, "auth", "enable")
        login = pb.AuthStub(self.client.channel).Authenticate
        users = {name: [("token", login(pb.AuthenticateRequest(name=name, password="secret")).token)] for name in names}
        self.flags, self.metadata = ["--user=root:secret"], users[names[0]]
        return users

    def revision(self):
        return self.client.send(txn(), metadata=self.metadata).header.revision

    def command(self, words):
        return ["undo", *self.flags, f"--repository={self.url}", "-w", "json", *map(str, words)]

    def undo(self, *words):
        done = holdfastctl(self.endpoints, *self.command(words), check=False)
        return {"code": done.returncode, "text": done.stderr.decode(), **json.loads(done.stdout)}

    def interrupt(self, *words):
        """Kills the command after its first write."""
        before = self.revision()
        command = [HOLDFASTCTL, "--endpoints", self.endpoints, *self.command(words)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            while process.poll() is None and self.revision() == before:
                pass
            process.kill()

    def incidents(self, site, user):
        """Returns the IDs of those that overlap the accident, once they have ended."""
        first, last = accident_range(site)
        found = [
            i for i in self.undo()["incidents"]
            if base64.b64decode(i["prefix"]).startswith(site.prefix) and i["user"] == user
            and i["first_revision"] <= last and i["last_revision"] >= first
        ]
        return all(i["state"] == "open" for i in found) and [i["id"] for i in found]


def accident_range(site):
    revisions = [revision for revision, is_accident, _ in site.log if is_accident]
    return revisions[0], revisions[-1]


def explicit(prefix, first, last):
    return [f"--prefix={prefix.decode()}", f"--since={first}", f"--until={last}"]


def keys_of(texts):
    return {base64.b64decode(text) for text in texts}


def check_exact(operator, site, words):
    """With the accident's own user and an archive, the result is the state without it, apart from locks."""
    words = [*words, "--yes", "--short-lived=restore", *["--with-created"] * site.has_strays]
    if site.rng.random() < 0.6:
        operator.interrupt(*words)
    result = operator.undo(*words)
    lost_locks = site.locks & site.damaged
    assert site.read() == {key: state for key, state in site.intended.items() if key not in lost_locks}, result["text"]
    assert result["code"] == site.has_rewrites, result["text"]
    assert keys_of(result["locks"]) == lost_locks & site.intended.keys()
    return words, result


def check_nothing_is_left(site, state, selection, excused):
    """Each key that the accident took within the selection, and that nobody wrote afterwards, is as it was before."""
    prefix, first, last = base64.b64decode(selection["prefix"]), selection["first_revision"], selection["last_revision"]
    earliest, taken = {}, set()
    for revision, is_accident, before in site.log:
        if first <= revision <= last:
            earliest = before | earliest
            taken |= {key for key in before if is_accident and key.startswith(prefix)}
        elif revision > last:
            taken -= before.keys()
    for key in taken - site.locks - excused:
        if old := earliest[key]:
            assert state.get(key) == (old if old[1] in [0, *site.leases] else None), key


def check_honest(operator, site, words):
    """Otherwise it writes only what its plan has shown, and exits 0 only if nothing is left."""
    words = [*words, *site.rng.choice([[], ["--short-lived=leave"]])]
    plan = operator.undo(*words, "--dry-run")
    if site.rng.random() < 0.6:
        operator.interrupt(*words, "--yes")
    result = operator.undo(*words, "--yes")
    if "goes beyond" in result["text"]:
        assert result["code"] == 1 and "Counted " in result["text"] and site.read() == site.live
        command = operator.command(words)
        done = subprocess.run([HOLDFASTCTL, "--endpoints", operator.endpoints, *command], input=b"y\n",
                              capture_output=True, check=False)
        result = {"code": done.returncode, "text": done.stderr.decode(), **json.loads(done.stdout)}
    state = site.read()
    assert {key for key in state if state[key] != site.live.get(key)} <= keys_of(plan["to_restore"]) <= state.keys()
    earlier = {change for _, _, before in site.log for change in before.items()}
    assert state.items() - site.live.items() <= earlier
    assert site.live.keys() - state.keys() <= keys_of(plan["to_delete"])
    assert not keys_of(plan["to_delete"]) & state.keys()
    assert not (state.keys() - site.live.keys()) & site.locks
    assert all(lease != 0 or key in site.live for key, (_, lease) in state.items() if b"/services/" in key)
    first = max(selection["first_revision"] for selection in plan["selections"])
    born = {key for revision, _, before in site.log for key, old in before.items() if revision >= first and old is None}
    assert not {key for key in born - site.damaged - site.live.keys() if b"/queue/" in key} & state.keys()
    assert result["code"] == plan["code"], result["text"]
    if result["code"] == 0 and len(plan["selections"]) == 1:
        chosen = [key for left in plan["left_alone"] if left["reason"] == "short-lived" for key in left["keys"]]
        check_nothing_is_left(site, state, plan["selections"][0], keys_of(chosen))
    return [*words, "--yes"], result


@pytest.mark.parametrize("start", SEEDS[::SEEDS_PER_CLUSTER])
@pytest.mark.parametrize("setting", ["own-user", "archive", "bare"])
def test_applications_survive_an_accident(tmp_path, setting, start):
    url = "" if setting == "bare" else f"file://{tmp_path}"
    seeds = range(start, min(start + SEEDS_PER_CLUSTER, SEEDS.stop))
    flags = [*FAST, "--bcrypt-cost=4", "--max-txn-ops=8", *[f"--backup-repository={url}"] * bool(url)]
    with Cluster(1, flags) as cluster, Client(cluster.start().endpoints) as client:
        if url:
            wait_archived(cluster)
        operator = Operator(cluster, client, url)
        users = operator.add_users(["app", *(f"job{seed}" for seed in seeds)]) if setting == "own-user" else {}
        sites = {
            seed: Site(client, b"s%d/" % seed, random.Random(seed), users.get("app"), users.get(f"job{seed}"))
            for seed in seeds
        }
        for seed, site in sites.items():
            site.start()
            site.have_accident(seed)
        jobs = {seed: f"job{seed}" if users else None for seed in seeds}
        wait_until(lambda: all(operator.incidents(sites[seed], jobs[seed]) for seed in seeds))
        ids = {seed: operator.incidents(sites[seed], jobs[seed]) for seed in seeds}
        for seed, site in sites.items():
            print("seed", seed)
            assert site.read() == site.live
            if url and site.rng.random() < 0.3:
                client.send(pb.PutRequest(key=b"tick"), metadata=operator.metadata)
                client.send(pb.CompactionRequest(revision=operator.revision()), metadata=operator.metadata)
            by = [f"--by={jobs[seed]}"] if users else []
            words = ids[seed] if seed % 2 else [*explicit(site.prefix, *accident_range(site)), *by]
            words, result = (check_exact if users else check_honest)(operator, site, words)
            revision = operator.revision()
            assert operator.undo(*words)["code"] == result["code"] and operator.revision() == revision
