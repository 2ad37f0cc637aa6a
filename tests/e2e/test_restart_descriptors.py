"""A node that restarts itself keeps none of its connections to a bucket."""

import pathlib

from harness import s3
from harness.backup import wait_archived
from harness.cluster import Cluster, ctl, holdfastctl
from harness.fake_s3 import Bucket
from harness.standby import standbys_of


def sockets_of(node):
    links = set()
    for path in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
        try:
            links |= {str(path.readlink())} if int(path.name) > 2 else set()
        except FileNotFoundError:
            continue
    return {link for link in links if link.startswith("socket:")}


def test_a_promoted_standby_has_closed_its_sockets(monkeypatch):
    for name, value in s3.KEYS.items():
        monkeypatch.setenv(name, value)
    with Bucket() as bucket:
        ctl("backup", "init", "--repository", bucket.url)
        with Cluster(1, ["--backup-repository", bucket.url]) as primary, standbys_of(bucket.url, bucket.url) as group:
            wait_archived(primary.start())
            standby, = group.start().nodes
            standby.wait_for("this standby has passed the promotion check")
            before = sockets_of(standby)
            primary.nodes[0].kill()
            holdfastctl(standby.endpoint, "standby", "promote", "--force")
            assert not before & sockets_of(standby)
