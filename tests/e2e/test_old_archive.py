"""Recovery from an archive with a day of segments and heartbeats, in a bucket with the latency of S3 (A1).

The tests limit requests, as docs/internals/benchmarks.md#the-cost-of-the-archive says, and only print times, which
`pytest -s` shows. With ENCRYPTED=1, the archive has keys, and the tests take over ten minutes.
"""

import contextlib
import os
import shutil
import struct
import subprocess
import time
import types

import pytest

from harness import layout, s3
from harness.backup import Backup, restore_member, wait_archived
from harness.bench import Bench
from harness.cluster import BUILD, IS_SANITIZED, Cluster, Node, ctl, holdfastctl, run, shut_down, wait_until
from harness.fake_s3 import Bucket
from harness.faults import Rpc
from harness.membership import get, put
from harness.standby import ALLOW, accepts_writes, has_value, standby_of

pytestmark = pytest.mark.native("takes too long for a day of log")

HOURS = 2 if IS_SANITIZED else 23  # since the base backup
HEARTBEATS = 24 * 3600 // 5
HEARTBEAT_TIMEOUT_S = 4
MERGE_FANOUT = 64
REQUESTS_MAX = 500
ROLE_CHANGE_REQUESTS_MAX = 250


@pytest.fixture(scope="module", autouse=True)
def credentials():
    with pytest.MonkeyPatch.context() as patch:
        for name, value in s3.KEYS.items():
            patch.setenv(name, value)
        yield


class PastNode(Node):
    """A member whose wall clock can be set back."""

    def set_back(self, hours):
        with open(os.open(f"{self.directory}/clock", os.O_WRONLY | os.O_CREAT, 0o600), "wb") as clock:
            clock.write(struct.pack("qq", -hours * 3600_000, 0))

    def command(self):
        if IS_SANITIZED:  # ASan must be the first library
            return super().command()
        return ["env", f"LD_PRELOAD={BUILD}/jepsen/clock.so", f"HOLDFAST_CLOCK={self.directory}/clock",
                *super().command()]


def copy_directory(source, target):
    run(["cp", "-a", "--sparse=always", source, target])


def live_through_a_day(cluster, copies):
    """Leaves copies of the data directory as it was in the `morning` and in the `evening`."""
    [node] = cluster.nodes
    node.set_back(HOURS)
    cluster.start()
    node.wait_for("base backup complete").stop()
    copy_directory(node.data_dir, copies / "morning")
    cluster.start()
    for hours in reversed(range(HOURS)):
        Bench(node.endpoint, "put", "--total", 2 * 3600, "--warm-up=0", "--keys=50", "--value-bytes=64",
              "--in-flight=32").result()
        node.set_back(hours)
    put(cluster, "last", "write")
    wait_archived(cluster)
    node.stop()
    shutil.move(node.data_dir, copies / "evening")


def in_slow_motion(bucket, scratch, keys):
    objects = {name: content for name, content in bucket.objects.items()
               if "/log/" not in name and "/bundles/" not in name}
    command = [f"{BUILD}/tests/e2e/slow_motion", bucket.url, scratch, str(HEARTBEATS), *keys]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        while line := process.stdout.readline():
            size, name = line.decode().split()
            objects[name] = process.stdout.read(int(size))
    assert process.returncode == 0
    return objects


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    directory, keys = tmp_path_factory.mktemp("day"), []
    if os.environ.get("ENCRYPTED"):
        keys = [directory / "standby.keys"]
        assert Backup(directory).init(flags=["--standby-keys", *keys])[0] == 0
    with Bucket() as bucket, Cluster(1, node_class=PastNode) as cluster:
        [node] = cluster.nodes
        node.flags += ["--backup-repository", bucket.url, f"--backup-heartbeat-timeout={HEARTBEAT_TIMEOUT_S}s",
                       "--backup-shutdown-timeout=1m", *(f"--backup-keys={path}" for path in keys)]
        node.flags.append("--backup-base-interval=300h")  # a twelfth of it is over a day, so none comes early
        if keys:
            node.flags.append("--if-empty=restore")  # or it would refuse a key that decrypts
        ctl("backup", "init", "--repository", bucket.url)
        live_through_a_day(cluster, directory)
        bucket.load(objects := in_slow_motion(bucket, directory, keys))
        assert len(bucket.find("/log/")) > HOURS * 3600 and len(bucket.find("/manifest")) == 1
        bucket.request_s, bucket.page_s = 0.02, 0.1
        yield types.SimpleNamespace(bucket=bucket, objects=objects, cluster=cluster, node=node, copies=directory,
                                    keys=keys)
        objects.clear()
        bucket.load({})
    shutil.rmtree(directory)


@pytest.fixture
def day(recorded):
    """The archive at the end of the day, with a member and a standby that are both blank and stopped."""
    recorded.bucket.load(recorded.objects)
    recorded.standby = standby_of(recorded.cluster, recorded.bucket.url, "standby")
    for path in recorded.keys:
        recorded.standby.flags += [f"--backup-keys={path}", ALLOW]
    flags = list(recorded.node.flags)
    yield recorded
    for node in recorded.node, recorded.standby:
        shut_down(node)
        shutil.rmtree(node.data_dir, ignore_errors=True)
    recorded.node.flags = flags


@contextlib.contextmanager
def measured(day, what, requests_max):
    """A node that polls repeats its requests for as long as the machine takes, so the limit is on distinct ones."""
    requests, started = day.bucket.requests, time.monotonic()
    requests.clear()
    yield
    print(f"\n{what}: {len(requests)} requests, {len(set(requests))} distinct, {time.monotonic() - started:.1f} s")
    assert len(set(requests)) <= requests_max, "\n".join(requests)


def catch_up(standby):
    standby.start().wait_ready()
    wait_until(lambda: has_value(standby, "last", "write"), "the standby did not catch up")


def wait_serving(node):
    wait_until(lambda: accepts_writes(node.endpoint), "writes are not accepted")
    assert get(node, "last") == "write"


def test_restore(day):
    with measured(day, "restore", REQUESTS_MAX):
        print(restore_member(day.node, day.bucket.url, *(f"--keys={path}" for path in day.keys)))
    assert len(day.bucket.requests) <= REQUESTS_MAX
    day.node.flags = day.node.flags[:4]
    wait_serving(day.node.start().wait_ready())


def test_new_standby_and_failover(day):
    with measured(day, "new standby", REQUESTS_MAX):
        catch_up(day.standby)
    assert len(day.bucket.requests) <= REQUESTS_MAX
    with measured(day, "failover", ROLE_CHANGE_REQUESTS_MAX):
        holdfastctl(day.standby.endpoint, "standby", "promote", "--force")
        wait_serving(day.standby)


def test_switchover(day):
    copy_directory(day.copies / "evening", day.node.data_dir)
    day.node.start()
    catch_up(day.standby)
    wait_serving(day.node.wait_ready())
    wait_archived(day.cluster)
    assert len(day.bucket.find("/manifest")) == 1, "the member did not continue the archive"
    with measured(day, "switchover", ROLE_CHANGE_REQUESTS_MAX):
        print(holdfastctl(day.standby.endpoint, "standby", "switch", "--from", day.node.endpoint).stdout.decode())
        wait_serving(day.standby)


def test_forced_restart_of_a_member_that_missed_the_day(day):
    copy_directory(day.copies / "morning", day.node.data_dir)
    day.node.flags.append("--force-new-cluster")
    with measured(day, "forced restart", REQUESTS_MAX):
        wait_serving(day.node.start().wait_ready())


def test_automatic_restore(day):
    day.node.flags.append("--if-empty=restore")
    with measured(day, f"automatic restore, with a heartbeat timeout of {HEARTBEAT_TIMEOUT_S} s", REQUESTS_MAX):
        wait_serving(day.node.start().wait_ready())


@pytest.mark.skipif(IS_SANITIZED, reason="its clock cannot be set back")
def test_a_log_that_is_slow_to_replay_gets_an_early_base_backup(tmp_path):
    with Cluster(1, ["--backup-repository", f"file://{tmp_path}"], node_class=PastNode) as cluster:
        [node] = cluster.nodes
        node.set_back(3)
        wait_archived(cluster.start())
        node.stop()
        node.set_back(0)
        put(cluster.start(), "key", "value")
        wait_archived(cluster)
        assert len(layout.manifests(tmp_path)) == 1
        with Rpc(node) as rpc:
            for _ in range(130):
                rpc.put(b"large", os.urandom(1 << 20))
        wait_until(lambda: len(layout.manifests(tmp_path)) == 2, "no early base backup")


def test_the_leader_bundles_its_segments():
    with Bucket() as bucket, Cluster(1, ["--backup-repository", bucket.url]) as cluster, Cluster(1) as restored:
        wait_archived(cluster.start())
        for value in "123":
            put(cluster, "small", value)
            wait_archived(cluster)
        with Rpc(cluster.nodes[0]) as rpc:
            while (count := len(bucket.find("/log/"))) <= MERGE_FANOUT:
                rpc.put(b"large", os.urandom(1 << 20))  # a full segment does not wait for a second
                wait_until(lambda: len(bucket.find("/log/")) > count, "no segment")
        wait_until(lambda: bucket.find("/bundles/"), "no bundle")
        put(cluster, "last", "write")
        wait_archived(cluster)
        cluster.nodes[0].stop()
        bucket.requests.clear()
        restore_member(restored.nodes[0], bucket.url)
        assert f"GET {bucket.find('/bundles/')[0]}" in bucket.requests  # the newest, which may contain another
        assert get(restored.start().nodes[0], "last") == "write"


def test_a_cold_base_backup_matters_only_to_a_restore_that_needs_it():
    with Bucket() as bucket, Cluster(1, ["--backup-repository", bucket.url]) as cluster, Cluster(1) as restored:
        wait_archived(cluster.start())
        old = bucket.find("/base/")
        for value in "12":
            put(cluster, "key", value)
        holdfastctl(cluster.endpoints, "backup", "now")
        bucket.cold.update(old)
        put(cluster, "last", "write")
        wait_archived(cluster)
        [node] = restored.nodes
        assert "InvalidObjectState" in restore_member(node, bucket.url, "--revision=2", check=False)
        restore_member(node, bucket.url)
        assert get(node.start().wait_ready(), "last") == "write"
