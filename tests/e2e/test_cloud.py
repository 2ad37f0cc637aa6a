"""Backups on a cloud that throttles, fails and expires its tokens (docs/backup.md#object-stores)."""

import json
import subprocess

import pytest

from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, Cluster, ctl, run, wait_until
from harness.fake_cloud import IDENTITIES, TROUBLES, Cloud
from harness.membership import put

SCHEMES = "s3", "gs", "azblob"


@pytest.fixture(scope="module")
def archived(tmp_path_factory):
    """Returns the objects of an archive with several log segments. A member has written it through every kind of
    trouble, and across the renewal of its token."""
    with Cloud(tmp_path_factory.mktemp("cloud"), trouble_one_in=5, token_s=4) as cloud:
        cloud.bucket("backup")
        ctl("backup", "init", "--repository", cloud.url("backup", "prod"))
        issued = cloud.counts["tokens"]
        with Cluster(1, ["--backup-repository", cloud.url("backup", "prod")]) as cluster:
            cluster.start()
            wait_until(lambda: any(name.endswith("manifest") for _, name in list(cloud.objects)))
            while cloud.counts["tokens"] < issued + 3:
                put(cluster, "key", "value")
                wait_archived(cluster)
        assert all(cloud.counts[trouble] for trouble in TROUBLES)
        return cloud.objects


@pytest.fixture
def cloud(tmp_path, archived):
    with Cloud(tmp_path) as cloud:
        cloud.bucket("backup")
        cloud.objects, cloud.names = dict(archived), sorted(archived)
        yield cloud


def restore(cloud, url):
    return [HOLDFASTCTL, "restore", "--repository", url, "--name=n", f"--data-dir={cloud.directory}/data",
            "--initial-advertise-peer-urls=http://127.0.0.1:1", "--initial-cluster=n=http://127.0.0.1:1"]


def reads_log(request):
    return request.method == "GET" and request.name.endswith(".seg")


@pytest.mark.parametrize("identity", IDENTITIES)
def test_a_restore_takes_one_token_although_the_service_fails(cloud, identity):
    cloud.token_failures = 2
    run(restore(cloud, cloud.bare_url("backup", "prod", IDENTITIES[identity][0])), env=cloud.environment(identity))
    assert (cloud.token_failures, cloud.counts["tokens"]) == (0, 1)


def test_a_revoked_token_is_replaced_once_for_all_handles(cloud):
    def revoke(request):
        if reads_log(request):
            cloud.expiries.pop("token-1", None)
    cloud.is_throttled = revoke
    run([HOLDFASTCTL, "backup", "verify", "--repository", cloud.url("backup", "prod", "gs")])
    assert cloud.counts["rejected tokens"] > 0 and cloud.counts["tokens"] == 2


def test_heartbeats_do_not_wait_for_the_token_service_after_a_denied_removal(tmp_path):
    requests = []
    with Cloud(tmp_path) as cloud:
        cloud.bucket("backup")
        url = cloud.url("backup", "prod")
        ctl("backup", "init", "--repository", url)
        cloud.may_delete = False
        cloud.is_throttled = lambda request: "/heartbeats/" in request.name and requests.append(request.method)
        with Cluster(1, ["--backup-repository", url, "--backup-heartbeat-timeout=1s"]) as cluster:
            cluster.start()
            wait_until(lambda: "PUT" in requests)
            cloud.token_failures = 1_000_000
            wait_until(lambda: "DELETE" in requests and requests[requests.index("DELETE"):].count("PUT") >= 2)
    assert requests.count("DELETE") == 1


@pytest.mark.parametrize("scheme", SCHEMES)
def test_a_restore_says_what_it_waits_for_and_goes_on(cloud, scheme):
    cloud.is_throttled = reads_log
    with subprocess.Popen(restore(cloud, cloud.url("backup", "prod", scheme)), stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True) as process:
        waiting = next(line for line in process.stderr if not line.startswith("Warning"))
        cloud.is_throttled, cloud.trouble_one_in = lambda request: False, 4
        rest = process.stderr.read()
    assert waiting.startswith("Waiting up to 5m0s for the repository: cannot read ")
    assert process.returncode == 0, rest


def test_patience_has_a_limit_and_status_has_none(cloud):
    url = cloud.url("backup", "prod")
    cloud.is_throttled = lambda request: True
    assert "SlowDown (still failing after 1ms)" in ctl("backup", "prune", "--repository", url,
                                                       "--repository-timeout=1ms", check=False)
    status = ctl("backup", "status", "--repository", url, check=False)
    assert "SlowDown" in status and "Waiting" not in status


@pytest.mark.parametrize("identity", ["EC2 instance role", "GCE service account", "Azure managed identity"])
def test_a_machine_without_an_identity_does_not_wait_for_one(cloud, identity):
    closed = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:1", "GCE_METADATA_HOST": "127.0.0.1:1",
              "AZURE_POD_IDENTITY_AUTHORITY_HOST": "http://127.0.0.1:1"}
    errors = run(restore(cloud, cloud.bare_url("backup", "prod", IDENTITIES[identity][0])), check=False,
                 env={**cloud.environment(identity), **closed}).stderr.decode()
    assert "credentials=FILE" in errors and "Waiting" not in errors


def test_unsuitable_stores_are_refused_when_they_are_set_up(cloud):
    cloud.has_hierarchy = True
    assert "hierarchical namespace" in ctl("backup", "init", "--repository", cloud.url("backup", "new", "azblob"),
                                           check=False)
    cloud.has_hierarchy = cloud.has_conditions = False
    for command in "init", "test-repository":
        output = ctl("backup", command, "--repository", cloud.url("backup", "new"), check=False)
        assert "does not support conditional writes" in output
    assert not any(name.startswith("new/") for _, name in cloud.objects)


def report_of(url):
    result = run([HOLDFASTCTL, "backup", "test-repository", "--repository", url, "-w", "json"], check=False)
    report = json.loads(result.stdout)
    return result.returncode, report, {c["name"]: c["result"] for c in report["checks"] if c["result"] != "passed"}


@pytest.mark.parametrize("scheme", SCHEMES)
def test_the_contract_holds_in_trouble_and_leaves_the_backup_alone(cloud, archived, scheme):
    cloud.trouble_one_in = 13
    status, report, others = report_of(cloud.url("backup", "prod", scheme))
    assert (status, others, report["leftovers"]) == (0, {}, None), report
    assert cloud.objects == archived


def test_the_contract_needs_only_the_rights_of_a_member(cloud, archived):
    cloud.may_delete = False
    status, report, others = report_of(cloud.url("backup", "prod"))
    assert (status, others) == (0, dict.fromkeys(["replace", "remove", "reuse"], "denied"))
    assert all(name.startswith(f"prod/{report['leftovers']}/") for _, name in cloud.objects.keys() - archived.keys())
