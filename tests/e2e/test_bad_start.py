"""A failed start prints one line with the problem and the remedy, and exits with a specific code
(base/exit_code.h). It never dies of a signal, whatever is on the disk."""

import os
import re
import shutil
import socket
import subprocess

import pytest

from harness.cluster import HOLDFASTD, READY, WAIT_S, Cluster, status
from harness.disks import damage_store, flip, reads_everything
from harness.faults import FAST, Rpc, Writers, fill, flush, small_disk, text_lines

USAGE, ADDRESS, FOREIGN_DATA, LOCKED_DATA, NO_SPACE, CORRUPT, IO = 2, 3, 4, 5, 6, 7, 8


def expect_exit(node, code, *texts):
    """Asserts that the node exits with `code` and prints one plain-text line that contains all the texts."""
    assert node.wait_exit() == code, node.log
    lines = text_lines(node)
    assert len(lines) == 1 and lines[0].startswith("holdfastd: "), node.log
    for text in texts:
        assert text in lines[0], lines[0]


# ---- flags, environment, configuration file ----

def start_with(arguments, directory, env=None):
    """Returns the exit code and message of a start that fails before logging is set up."""
    result = subprocess.run(
        [HOLDFASTD, *arguments], cwd=directory, stdin=subprocess.DEVNULL, capture_output=True,
        timeout=WAIT_S, env={**os.environ, **(env or {})})
    lines = [line for line in result.stderr.decode().splitlines() if not line.startswith("{")]
    assert len(lines) == 1, result.stderr.decode()
    assert result.stdout == b""
    return result.returncode, lines[0]


def test_an_etcd_data_directory_is_not_treated_as_empty(tmp_path):
    (tmp_path / "old/member/snap").mkdir(parents=True)
    (tmp_path / "old/member/snap/db").touch()
    code, line = start_with(["--data-dir", "old"], tmp_path)
    assert code == FOREIGN_DATA and "holdfastctl snapshot restore" in line
    assert os.listdir(tmp_path / "old") == ["member"]


PEER = "http://127.0.0.1:1"

BAD_FLAGS = {
    "unknown flag": (["--dta-dir", "x"], "unknown flag --dta-dir; did you mean --data-dir?"),
    "not a flag": (["serve"], '"serve" is not a flag'),
    "no value": (["--name"], "--name requires a value"),
    "no scheme": (["--listen-client-urls", "127.0.0.1:2379"],
                  "--listen-client-urls: \"127.0.0.1:2379\""),
    "no port": (["--listen-peer-urls", "http://127.0.0.1"], "must include a port"),
    "port too large": (["--listen-peer-urls", "http://127.0.0.1:70000"], "must be a number from 0 to 65535"),
    "path": (["--listen-client-urls", "http://127.0.0.1:2379/x"], "must not contain a path"),
    "https": (["--listen-client-urls", "https://127.0.0.1:2379"], "required for https"),
    "https peer": (["--listen-peer-urls", "https://127.0.0.1:2380"],
                   "--peer-cert-file, --peer-key-file: required for"),
    "not a number": (["--election-timeout", "fast"], "\"fast\" is not a non-negative integer"),
    "negative": (["--heartbeat-interval", "-5"], "\"-5\" is not a non-negative integer"),
    "too large": (["--heartbeat-interval", "99999999999999999999999"], "--heartbeat-interval"),
    "out of range": (["--heartbeat-interval", "0"], "is not between 1 and 10000"),
    "timeout below heartbeats": (["--heartbeat-interval", "500", "--election-timeout", "1000"],
                                 "--election-timeout"),
    "not a boolean": (["--pre-vote=perhaps"], "is neither true nor false"),
    "not a duration": (["--grpc-keepalive-min-time", "5"], "is not a duration"),
    "log level": (["--log-level", "loud"], "--log-level"),
    "own name missing": (["--name", "n9", "--initial-cluster", f"n1={PEER}",
                          "--initial-advertise-peer-urls", PEER],
                         'couldn\'t find local name "n9"'),
    "own URL differs": (["--name", "n1", "--initial-cluster", "n1=http://127.0.0.1:2",
                         "--initial-advertise-peer-urls", PEER], "--initial-advertise-peer-urls"),
    "name twice with one URL": (["--name", "n1", "--initial-cluster", f"n1={PEER},n2={PEER}",
                                 "--initial-advertise-peer-urls", PEER], "duplicate url"),
    "no URL in the cluster": (["--name", "n1", "--initial-cluster", "n1="], "--initial-cluster"),
    "TLS flag": (["--cert-file", "c.pem"], "certificate and key must be given together"),
    "no certificate": (["--cert-file", "absent.crt", "--key-file", "absent.key"], "absent.crt"),
    "file missing": (["--config-file", "absent.yaml"], "absent.yaml: No such file"),
}


@pytest.mark.parametrize("name", BAD_FLAGS)
def test_bad_flags(name, tmp_path):
    arguments, text = BAD_FLAGS[name]
    code, line = start_with(arguments, tmp_path)
    assert code == USAGE, line
    assert line.startswith("holdfastd: ") and text in line, line
    assert os.listdir(tmp_path) == [], "a rejected start left files behind"


def test_bad_environment(tmp_path):
    code, line = start_with([], tmp_path, {"ETCD_ELECTION_TIMEOUT": "soon"})
    assert code == USAGE and "environment's election-timeout: \"soon\"" in line, line


BAD_FILES = {
    "section": ("name:\n  cert-file: c\n", "file.yaml:2: expected a value"),
    "not a pair": ("# fine\n\nname\n", "file.yaml:3: expected a"),
    "bad value": ("election-timeout: soon\n", "election-timeout: \"soon\" is not a non-negative integer"),
    "binary": ("\x00\x01\x02\n", "file.yaml:1:"),
}


@pytest.mark.parametrize("name", BAD_FILES)
def test_bad_configuration_file(name, tmp_path):
    content, text = BAD_FILES[name]
    (tmp_path / "file.yaml").write_text(content)
    code, line = start_with(["--config-file", "file.yaml"], tmp_path)
    assert code == USAGE and text in line, line


def serves(node, command, env):
    """Runs `command` in place of the node's own, and checks that it serves."""
    node.command = lambda: command
    saved = dict(os.environ)
    os.environ.update(env)
    try:
        node.start()
    finally:
        os.environ.clear()
        os.environ.update(saved)
    node.wait_ready()
    with Rpc(node) as rpc:
        rpc.put(b"k", b"v")
    node.stop()


def test_configuration_file_and_environment_are_read():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        flags = dict(zip([f[2:] for f in node.command()[1::2]], node.command()[2::2]))
        path = os.path.join(cluster.directory, "node.yaml")
        with open(path, "w", encoding="ascii") as file:
            file.write("# a node\n---\n")
            for name, value in flags.items():
                file.write(f"{name}: '{value}'  # comment\n" if name == "name"
                           else f"{name}: \"{value}\"\n")
        # A configuration file overrides everything else.
        serves(node, [HOLDFASTD, "--config-file", path], {"ETCD_NAME": "other"})
        env = {"ETCD_" + name.upper().replace("-", "_"): value for name, value in flags.items()}
        serves(node, [HOLDFASTD], env)
        serves(node, [HOLDFASTD, "--name", node.name], {**env, "ETCD_NAME": "other"})


# ---- addresses and directories that are taken ----

@pytest.fixture
def single():
    with Cluster(1, FAST) as cluster:
        yield cluster.nodes[0]


@pytest.mark.parametrize("port", ["client_port", "peer_port"])
def test_port_in_use(single, port):
    with socket.socket() as other:
        other.bind(("127.0.0.1", getattr(single, port)))
        other.listen()
        single.start()
        expect_exit(single, ADDRESS, f"127.0.0.1:{getattr(single, port)}", "Address already in use",
                    "--listen-client-urls" if port == "client_port" else "--listen-peer-urls")
    single.start().wait_ready()


def test_locked_data_directory(single):
    single.start().wait_ready()
    with Cluster(1, FAST) as cluster:
        second = cluster.nodes[0]
        second.data_dir = single.data_dir
        second.start()
        expect_exit(second, LOCKED_DATA, single.data_dir, "in use by another process")
    single.stop()


def test_data_directory_of_another_member():
    with Cluster(3, FAST) as cluster:
        cluster.start()
        first, second, _ = cluster.nodes
        first.stop()
        second.stop()
        first.data_dir, second.data_dir = second.data_dir, first.data_dir
        first.start()
        expect_exit(first, FOREIGN_DATA, "belongs to member")


def test_wiped_disk_under_its_old_name():
    """I7a: the member must not vote again under its old ID. The rest of the cluster keeps serving."""
    with Cluster(3, FAST) as cluster:
        cluster.start()
        node, *others = cluster.nodes
        with Writers(others, timeout_ms=10000) as writers:
            writers.run().wait(100)
            old_id = status(node)["header"]["member_id"]
            node.kill()
            shutil.rmtree(node.data_dir)
            assert status(node.start().wait_ready())["header"]["member_id"] != old_id
            writers.wait(100)
            writers.stop()
            for other in others:
                writers.verify(other)


def test_unusable_data_directory(single):
    with open(single.data_dir, "w", encoding="ascii") as file:
        file.write("a file\n")
    single.start()
    expect_exit(single, IO, single.data_dir, "Not a directory")


def test_data_directory_without_permission(single):
    if os.geteuid() != 0:
        os.mkdir(single.data_dir, 0)
        single.start()
    else:
        os.chmod(single.directory, 0o755)
        os.mkdir(single.data_dir, 0o700)
        command = single.command()
        as_nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        if subprocess.run([*as_nobody, HOLDFASTD, "--version"], capture_output=True).returncode != 0:
            pytest.skip("another user cannot run the binary where it is")
        single.command = lambda: [*as_nobody, *command]
        single.start()
    expect_exit(single, IO, single.data_dir, "Permission denied")


# ---- full disks ----

def test_full_disk_at_the_start():
    with small_disk(4) as path, Cluster(1, FAST) as cluster:
        node = cluster.nodes[0]
        node.data_dir = os.path.join(path, "n1")
        node.start()
        expect_exit(node, NO_SPACE, path)


def test_no_space_to_create_the_data_directory():
    with small_disk(1) as path, Cluster(1, FAST) as cluster:
        fill(path)
        node = cluster.nodes[0]
        node.data_dir = os.path.join(path, "n1")
        node.start()
        expect_exit(node, NO_SPACE, path)


# ---- damage ----


def written_segment(node):
    """Returns the first segment that holds enough batches, and their offsets."""
    journal = os.path.join(node.member_dir, "journal")
    for name in sorted(os.listdir(journal)):
        path = os.path.join(journal, name)
        with open(path, "rb") as file:
            content = file.read()
        starts = [m.start() for m in re.finditer(b"HFJBATCH", content) if m.start() % 4096 == 16]
        if len(starts) >= 8:
            return path, [s - 16 for s in starts]
    raise AssertionError("no segment holds batches")


def loaded(cluster, writes=300):
    cluster.start()
    writers = Writers(cluster.nodes)
    writers.run().wait(writes)
    writers.stop()
    return writers


def test_journal_damaged_below_the_durable_watermark():
    with Cluster(1, FAST) as cluster:
        node = cluster.nodes[0]
        with loaded(cluster):
            node.kill()
            path, batches = written_segment(node)
            flip(path, batches[len(batches) // 2] + 200)
            before = open(path, "rb").read()
            for _ in range(2):
                node.start()
                expect_exit(node, CORRUPT, os.path.basename(path))
            assert open(path, "rb").read() == before, "a rejected start modified the damaged segment"


def test_torn_journal_tail_is_dropped():
    with Cluster(1, FAST) as cluster:
        node = cluster.nodes[0]
        with loaded(cluster) as writers:
            node.kill()
            path, batches = written_segment(node)
            with open(path, "rb") as file:  # append a partly written batch
                content = file.read()
            torn = content[batches[-1]:batches[-1] + 4096]
            end = batches[-1] + 4096
            while content[end:end + 4096].strip(b"\0"):  # after a slow write the last batch is longer
                end += 4096
            with open(path, "r+b") as file:
                file.seek(end)
                file.write(torn[:100] + bytes(b ^ 0xFF for b in torn[100:]))
            node.start().wait_ready()
            writers.verify(node)


STORE_PLACES = ["meta pages", "first half", "second half", "everything", "truncated", "empty"]


@pytest.mark.parametrize("place", STORE_PLACES)
def test_store_damaged(place):
    """The node serves only verified data, or exits with a message. It never dies of a signal."""
    with Cluster(1, FAST) as cluster:
        node = cluster.nodes[0]
        cluster.start()
        with Writers(cluster.nodes, count=16, value_bytes=16384) as writers:
            writers.run().wait(600)
            flush(node)
            writers.wait(100)  # these stay in the journal
            writers.stop()
            node.kill()
            damage_store(os.path.join(node.member_dir, "snap", "db"), place)
            node.start()
            with node.log_grew:
                node.log_grew.wait_for(lambda: READY in node.log or node.log_ended, WAIT_S)
            if not node.log_ended and reads_everything(node):
                verify_unless_it_exits(writers, node)
            try:
                node.process.wait(timeout=1)
            except subprocess.TimeoutExpired:
                node.kill()
                return
            assert node.wait_exit() == CORRUPT, node.log
            assert len(text_lines(node)) == 1, node.log


def verify_unless_it_exits(writers, node):
    """Verifies what the node serves. Its first flush may hit damage that no read has, and stop it."""
    found = writers.execute(f"verify {node.endpoint}")
    if found.get("failed"):
        node.process.wait(timeout=WAIT_S)
    else:
        assert (found["missing"], found["unexpected"], found["rewritten"]) == (0, 0, 0), found
