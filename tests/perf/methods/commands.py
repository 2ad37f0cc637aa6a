"""The rows of holdfastctl, beside etcdctl or etcdutl. Each includes the start of the process."""

import shutil
import subprocess
from collections.abc import Callable, Iterator, Sequence

import etcd_benchmark
from methods.data import LARGE_BYTES, large_key, small_key, text
from methods.requests import FEW, new_key, new_keys, new_lease
from methods.row import Call, Row, Script, Stage
from methods.target import TIMEOUT_S, Target

ROWS: list[Row] = []
RUNS = 5


def each(name: str, count: int, words: Callable[[Target, int], Sequence[object]], is_on_etcd: bool = True) -> None:
    ROWS.append(Row(f"ctl/{name}", lambda t: iter([[t.control(*words(t, i)) for i in range(count)]]),
                    is_on_etcd=is_on_etcd))


def same(name: str, count: int, line: str, is_on_etcd: bool = True) -> None:
    each(name, count, lambda t, i: line.split(), is_on_etcd)


def with_input(name: str, words: Callable[[Target], Sequence[object]], stdin: Callable[[Target], bytes]) -> None:
    ROWS.append(Row(f"ctl/{name}", lambda t: iter([[t.control(*words(t), stdin=stdin(t)) for _ in range(RUNS)]])))


each("get", RUNS, lambda t, i: ["get", small_key(i).decode()])
each("get-1mb", RUNS, lambda t, i: ["get", large_key(i).decode()])
same("list-12000", FEW, "get --prefix /small/a")
same("list-12000-json", FEW, "get --prefix /small/a -w json")
same("list-200000-keys", FEW, "get --prefix /small/ --keys-only")
same("list-10mb-json", FEW, "get --prefix /large/000 -w json")
each("put", RUNS, lambda t, i: ["put", new_key(t).decode(), "value"])
with_input("put-1mb", lambda t: ["put", new_key(t).decode()], lambda t: text(LARGE_BYTES, t.serial))
with_input("txn-100", lambda t: ["txn"],
           lambda t: b"\n%s\n\n" % b"".join(b"put %s v\n" % new_key(t) for _ in range(100)))
each("delete-5000", FEW, lambda t, i: ["del", "--prefix", "--prev-kv", new_keys(t, 5000).decode()])
same("lease-grant", RUNS, "lease grant 3600")
same("lease-list", RUNS, "lease list")
each("lease-ttl-5000", FEW, lambda t, i: ["lease", "timetolive", "--keys", f"{new_lease(t, 5000):x}"])
each("lock", RUNS, lambda t, i: ["lock", new_key(t).decode(), "true"])
same("user-list", RUNS, "user list")
same("member-list", RUNS, "member list")
same("endpoint-status", RUNS, "endpoint status --cluster")
same("endpoint-health", RUNS, "endpoint health --cluster")
same("du", FEW, "du /", is_on_etcd=False)


# ---- snapshots and backups, at two sizes ----

def sized(name: str, is_on_etcd: bool = True, is_offline: bool = True) -> Callable[[Script], Script]:
    def add(script: Script) -> Script:
        ROWS.extend(Row(f"ctl/{name}{suffix}", script, stage, is_on_etcd, is_offline)
                    for suffix, stage in (("", Stage.ARCHIVE), ("-x10", Stage.ARCHIVE_X10)))
        return script
    return add


def repository(t: Target) -> str:
    return next(str(flag).partition("=")[2] for flag in t.node.flags if flag.startswith("--backup-repository="))


def snapshot(t: Target) -> object:
    t.control("snapshot", "save", path := t.directory / "snapshot.db")()
    return path


def restores(t: Target, *words: object) -> Iterator[Sequence[Call]]:
    directories = [t.directory / f"restored-{i}" for i in range(FEW)]
    yield [t.command(t.utl, *words, "--data-dir", directory) for directory in directories]
    for directory in directories:
        shutil.rmtree(directory)


@sized("snapshot-save", is_offline=False)
def snapshot_save(t: Target) -> Iterator[Sequence[Call]]:
    yield [t.control("snapshot", "save", t.directory / "snapshot.db")] * FEW


@sized("snapshot-status")
def snapshot_status(t: Target) -> Iterator[Sequence[Call]]:
    yield [t.command(t.utl, "snapshot", "status", snapshot(t))] * FEW


@sized("snapshot-restore")
def snapshot_restore(t: Target) -> Iterator[Sequence[Call]]:
    return restores(t, "snapshot", "restore", snapshot(t))


@sized("backup-now", is_offline=False)
def backup_now(t: Target) -> Iterator[Sequence[Call]]:
    """Here and in the next row, etcd does the same job with a snapshot."""
    yield [t.control("snapshot", "save", t.directory / "snapshot.db") if t.is_etcd else t.control("backup", "now")]


@sized("restore")
def restore(t: Target) -> Iterator[Sequence[Call]]:
    if t.is_etcd:
        return snapshot_restore(t)
    t.control("backup", "now")()
    return restores(t, "restore", "--repository", repository(t), "--name", "n1", "--initial-cluster",
                    f"n1={t.node.peer_url}", "--initial-advertise-peer-urls", t.node.peer_url)


def on_archive(name: str, *words: str) -> None:
    @sized(name, is_on_etcd=False)
    def script(t: Target) -> Iterator[Sequence[Call]]:
        t.control("backup", "now")()  # also waits until the log is archived
        yield [t.control(*words, "--repository", repository(t))]


on_archive("history", "history", small_key(0).decode())
on_archive("backup-verify", "backup", "verify")


# ---- new connections ----

def connections(*words: str) -> Script:
    """Its wall time is the p99 of 10,000 requests, whose first thousand wait for 100 TLS handshakes."""
    def script(t: Target) -> Iterator[Sequence[Call]]:
        def call() -> float:
            report = subprocess.run(
                [t.benchmark, f"--endpoints={t.node.client_url}", *t.cluster.system.transport.client_flags, "--precise",
                 "--conns=100", "--clients=1000", "--total=10000", *words],
                capture_output=True, text=True, timeout=TIMEOUT_S, check=True).stdout
            return float(etcd_benchmark.parse(report)["latency_us"]["p99"]) / 1e6
        yield [call] * FEW
    return script


ROWS += [Row("tls/p99-get", connections("range", "key"), Stage.DEPLOYED),
         Row("tls/p99-put", connections("put", "--key-space-size=10000", "--val-size=256"), Stage.DEPLOYED)]
