"""Archives to versitygw and restores from it. Unlike the repository tests, this needs only the programs, so
`make test-musl` can run it."""

import shutil
import socket
import subprocess

import pytest

from harness import s3
from harness.backup import restore_member, wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, free_ports, run, wait_until
from harness.membership import get, put


@pytest.fixture
def url(tmp_path, monkeypatch):
    if not s3.PROGRAM.exists():
        if not shutil.which("go"):
            pytest.skip("needs Go to build versitygw")
        s3.build()
    for name, value in s3.KEYS.items():
        monkeypatch.setenv(name, value)
    port, = free_ports(1)

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(s3.command(tmp_path, f"127.0.0.1:{port}"), stdout=subprocess.DEVNULL) as server:
        try:
            wait_until(is_listening, "the server is not listening")
            yield f"s3://bucket/cluster?endpoint=http://localhost:{port}"
        finally:
            server.terminate()


def test_a_cluster_is_restored_from_a_bucket(url):
    run([HOLDFASTCTL, "backup", "init", "--repository", url])
    with Cluster(1, ["--backup-repository", url]) as cluster:
        put(cluster.start(), "key", "value")
        wait_archived(cluster)
        cluster.nodes[0].stop()
    run([HOLDFASTCTL, "backup", "verify", "--repository", url])
    with Cluster(1) as cluster:
        restore_member(cluster.nodes[0], url)
        assert get(cluster.start().nodes[0], "key") == "value"
