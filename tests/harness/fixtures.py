"""The fixtures that several test modules use. tests/e2e/conftest.py loads them as a plugin.

The tests of a module share `cluster`, so a test that breaks a member starts its own.
"""

import pytest

from harness import layout
from harness.backup import RECIPIENT, Backup, fill, wait_archived
from harness.cluster import Cluster, ctl, holdfastctl, shut_down, wait_until
from harness.deployment import Deployment, is_supported
from harness.rpc import Client
from harness.standby import Site, standby_of


@pytest.fixture(scope="module", params=[1, 3], ids=["one", "three"])
def cluster(request):
    with Cluster(request.param) as cluster:
        yield cluster.start()


@pytest.fixture(scope="module")
def client(cluster):
    """Connects to the last node, which in a cluster is not necessarily the leader."""
    with Client(cluster.nodes[-1].endpoint) as client:
        yield client


@pytest.fixture
def prefix(request):
    """A key prefix unique to this test, so that tests can share a cluster."""
    return request.node.name.encode() + b"/"


@pytest.fixture
def repository(tmp_path):
    return f"file://{tmp_path}"


@pytest.fixture
def archived(repository):
    """Three members whose log is archived."""
    with Cluster(3, flags=["--backup-repository", repository]) as cluster:
        yield cluster.start()


@pytest.fixture
def backup(tmp_path):
    return Backup(tmp_path)


@pytest.fixture
def saved(backup):
    """A cluster whose archive is encrypted and signed."""
    assert backup.init()[0] == 0
    with Cluster(1, flags=["--backup-repository", backup.url, "--backup-keys",
                           str(backup.members)]) as cluster:
        cluster.start()
        holdfastctl(cluster.endpoints, "put", "app/name", "a secret")
        wait_archived(cluster)
        yield cluster


@pytest.fixture
def standby(archived, repository):
    """A standby, not yet started, of the archived cluster, which holds some keys."""
    fill(archived.nodes[0], "key", 20)
    node = standby_of(archived, repository, "standby")
    yield node
    shut_down(node)


@pytest.fixture
def site(tmp_path):
    root, members, standbys = tmp_path / "repository", tmp_path / "members", tmp_path / "standbys"
    root.mkdir()
    ctl("backup", "init", "--repository", f"file://{root}", "--keys", members,
        "--standby-keys", standbys, "--recipient", RECIPIENT)
    with Cluster(1, flags=["--backup-repository", f"file://{root}",
                           "--backup-keys", str(members)]) as cluster:
        site = Site(cluster.start(), root, standbys)
        site.put("old")
        wait_until(lambda: layout.manifests(root), "no base backup")
        yield site
        shut_down(site.standby)


@pytest.fixture
def machines():
    if not is_supported():
        pytest.skip("needs network namespaces")
    with Deployment() as deployment:
        yield deployment
