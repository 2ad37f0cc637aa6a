"""holdfastctl doctor against running clusters. The thresholds have unit tests.

Disk latency and free space depend on the machine, so no test expects those checks to pass."""

import base64
import json

from harness.certs import Authority
from harness.cluster import Cluster, ctl, holdfastctl, leader_of, run, status, wait_until
from harness.faultfs import FaultFs
from harness.faults import FAST
from harness.rpc import Client, Put, alarm, pb, send_all
from harness.tls import TlsNode, server_flags

EXIT_CODES = {"ok": 0, "warning": 0, "failed": 1, "unknown": 2}
CHECKS = {"quorum", "failure-domains", "alarms", "versions", "clock-skew", "disk-latency", "disk-space", "quota",
          "performance", "certificates", "backups", "security"}


def doctor(endpoint, *flags):
    """Returns the findings as lines of "check status: message"."""
    result = holdfastctl(endpoint, "doctor", "-w", "json", *flags, check=False)
    report = json.loads(result.stdout)
    assert result.returncode == EXIT_CODES[report["status"]]
    assert {f["check"] for f in report["findings"]} == CHECKS
    assert all(bool(f["fix"]) == (f["status"] != "ok") for f in report["findings"])
    return "".join("{check} {status}: {message}\n".format(**f) for f in report["findings"])


def wait_findings(endpoint, *expected, flags=()):
    def has_all():
        found = doctor(endpoint, *flags)
        print(found)
        return all(part in found for part in expected)
    wait_until(has_all, f"doctor did not report {expected}")


def test_from_healthy_to_a_lost_quorum():
    with Cluster(3, FAST) as cluster:
        for node in cluster.nodes:
            node.flags += ["--zone", f"zone-{node.name}", "--host-id", node.name]
        node, second, third = cluster.start().nodes
        wait_findings(node.endpoint, "quorum ok: 3 of 3", "failure-domains ok", "alarms ok", "versions ok",
                      "clock-skew ok", "quota ok: the fullest member", "backups warning: no archive is configured",
                      "certificates warning: n2 has no certificate for clients or peers",
                      "security warning: authentication is disabled")
        wait_until(lambda: " unknown: " not in doctor(node.endpoint), "a check could not be made")

        alarm(node, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, status(node)["header"]["member_id"])
        wait_findings(node.endpoint, "alarms failed: NOSPACE")
        text = holdfastctl(node.endpoint, "doctor", check=False)
        assert text.returncode == 1
        assert b"NOSPACE: the cluster rejects puts\n" + 26 * b" " + b"Fix: Delete keys" in text.stdout

        third.kill()
        wait_findings(node.endpoint, "quorum failed: n3 is down", "versions unknown: no response from n3\n")
        second.kill()
        wait_until(lambda: not status(node).get("leader"), "the survivor still knows a leader")
        found = doctor(node.endpoint)
        assert "quorum failed: no leader: 1 of 3" in found and " ok: " not in found
        assert "quorum failed: n2 is down" in found and "no response from n2, n3\n" in found


def test_a_cluster_whose_lease_has_expired_fails(tmp_path):
    """It accepts no writes, so its archive never falls behind."""
    root = tmp_path / "repository"
    root.mkdir()
    ctl("backup", "init", "--repository", f"file://{root}")
    with Cluster(1, flags=[f"--backup-repository=file://{root}", "--backup-lease", "--backup-heartbeat-timeout=4s"]) as cluster:
        node, = cluster.start().nodes
        root.rename(tmp_path / "unmounted")
        wait_findings(node.endpoint, "quorum failed: the cluster serves no clients")
        assert b"serves no clients" in holdfastctl(node.endpoint, "top", "--once", check=False).stdout
        (tmp_path / "unmounted").rename(root)
        wait_until(lambda: "quorum failed" not in doctor(node.endpoint), "the cluster did not resume")


def test_an_expiring_certificate(tmp_path):
    authority = Authority(str(tmp_path))
    cert, key = authority.sign("server", days=5, age_days=360)
    with Cluster(1, [*FAST, "--cert-file", cert, "--key-file", key], node_class=TlsNode) as cluster:
        found = doctor(cluster.start().nodes[0].client_url, f"--cacert={authority.cert}")
        assert "certificates failed: n1: the server certificate expires within" in found
        assert "failure-domains unknown: 1 voter has no zone" in found


def test_an_expiring_ca_and_an_expired_crl(tmp_path):
    authority, crl = Authority(str(tmp_path)), str(tmp_path / "crl.pem")
    cas = tmp_path / "cas"
    cas.write_bytes(run(["cat", authority.cert, authority.sign("old-ca", days=10, age_days=3640)[0]]).stdout)
    authority.run_ca("-gencrl", "-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z", "-out", crl)
    cert, key = authority.sign("client")
    flags = server_flags(authority, "--trusted-ca-file", str(cas), "--client-crl-file", crl)
    with Cluster(1, [*FAST, *flags], node_class=TlsNode) as cluster:
        wait_findings(cluster.start().nodes[0].client_url,
                      "certificates warning: n1: a CA in --trusted-ca-file expires within 1",
                      "certificates warning: n1: a CRL in --client-crl-file has expired",
                      flags=[f"--cacert={authority.cert}", f"--cert={cert}", f"--key={key}"])


def test_the_bundle_has_no_keys_values_or_secrets(tmp_path):
    key, value, password, credential = secrets = "planted-key", "planted-value", "planted-password", "planted-token"
    broken, bundle = tmp_path / "broken", tmp_path / "bundle.json"
    (tmp_path / "repository").mkdir()
    url = (f"exec:if [ -e {broken} ]; then echo cannot reach https://ann:{credential}@store >&2; exit 1; fi; "
           f"exec examples/backup/store {tmp_path}/repository")
    root = f"--user=root:{password}"
    with Cluster(1, [*FAST, f"--backup-repository={url}", "--warning-unary-request-duration=1ms"]) as cluster:
        endpoint = cluster.start().nodes[0].endpoint
        wait_findings(endpoint, "backups ok")
        holdfastctl(endpoint, "user", "add", f"root:{password}")
        holdfastctl(endpoint, "user", "grant-role", "root", "root")
        holdfastctl(endpoint, "auth", "enable")
        broken.touch()
        holdfastctl(endpoint, root, "put", key, value)
        wait_until(lambda: credential.encode() in holdfastctl(endpoint, root, "top", "--interval=100ms").stdout,
                   "the credential should be in the response that the bundle is made from")

        found = doctor(endpoint, root, f"--bundle={bundle}")
        assert "backups ok" not in found and "security warning: n1 neither encrypts nor signs" in found
        assert "authentication is disabled" not in found
        written = bundle.read_text()
        for secret in *secrets, str(tmp_path):
            for form in secret, secret.encode().hex(), base64.b64encode(secret.encode()).decode()[:-4]:
                assert form not in written + found
        statistics = json.loads(written)["members"][0]["statistics"]
        assert {"name": "etcd_server_has_leader", "value": 1} in statistics["stats"]
        assert "/etcdserverpb.KV/Put" in [method["path"] for method in statistics["methods"]]

        again = holdfastctl(endpoint, root, "doctor", f"--bundle={bundle}", check=False)
        assert again.returncode == 6 and b"File exists" in again.stderr and bundle.read_text() == written


def test_lag_is_found_without_the_root_role():
    with FaultFs() as disk, Cluster(3, ["--bcrypt-cost=4"], directory=disk.mount) as cluster:
        leader = leader_of(cluster.start())
        slow = next(node for node in cluster.nodes if node is not leader)
        disk.send(f"hold write {slow.name}/member/journal/*.seg 1000")  # the first may be a new segment's zeros
        with Client(leader.endpoint) as client:
            for _ in range(44):  # it may apply 4096 unsynced entries, and counts as caught up to within as many
                assert send_all(client.kv.Put, [Put(key=b"key")] * 200) == 200
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"):
            holdfastctl(leader.endpoint, *command.split())
        wait_findings(leader.endpoint, f"quorum warning: {slow.name} is ", " entries behind", "security unknown",
                      flags=["--user=ann:secret"])
        disk.send("release")
