"""Changing the certificates, CAs and CRLs of running nodes."""

import json
import os
import pathlib
import re
import shutil

import pytest

from harness.certs import Authority
from harness.cluster import Cluster, free_ports, holdfastctl, run, wait_until
from harness.faults import FAST
from harness.tls import TlsMember


@pytest.fixture(name="authority")
def an_authority(tmp_path_factory):
    return Authority(str(tmp_path_factory.mktemp("certificates")))


def mtls_flags(authority, name):
    """Both ports use the same files, as with `init`."""
    cert, key = authority.sign(name)
    crl = authority.revoke()
    return [*FAST, f"--client-crl-file={crl}", f"--peer-crl-file={crl}",
            *(f"--{prefix}{flag}" for prefix in ("", "peer-")
              for flag in (f"cert-file={cert}", f"key-file={key}", f"trusted-ca-file={authority.cert}", "client-cert-auth"))]


def digests(authority, node):
    cert, key = authority.paths("root")
    response = run(["curl", "-sSf", "--cacert", authority.cert, "--cert", cert, "--key", key, "-d", "{}",
                    f"{node.client_url}/v3/holdfast/member/stats"])
    return {name: int(file["digest"]) for name, file in json.loads(response.stdout)["tls"].items()}


def as_root(authority, node, *arguments, check=True):
    cert, key = authority.paths("root")
    return holdfastctl(node.client_url, f"--cacert={authority.cert}", f"--cert={cert}", f"--key={key}", *arguments,
                       check=check)


def test_members_and_standbys_report_what_they_have_loaded(authority, repository):
    flags = [*mtls_flags(authority, "node"), "--require-auth", "--backup-repository", repository]
    authority.sign("root")
    with Cluster(1, flags, node_class=TlsMember) as members, \
            Cluster(1, [*flags, "--standby-of", members.start().peer_urls], token="b", node_class=TlsMember) as group:
        member, standby = members.nodes[0], group.start().nodes[0]
        before = digests(authority, member)
        assert digests(authority, standby) == before and len(before) == 6 and len(set(before.values())) == 3
        authority.sign("lost")
        authority.revoke("lost")
        for node in member, standby:
            wait_until(lambda n=node: {name for name, _ in digests(authority, n).items() - before.items()} ==
                       {"clients_crl", "peers_crl"}, "the new CRL was not reported")


@pytest.mark.parametrize("revoked", ["member", "standby"])
def test_either_end_of_a_standbys_link_enforces_its_crl(authority, repository, tmp_path_factory, revoked):
    """The revoked node keeps its old CRL, like a machine that is out of the operator's reach."""
    flags = {name: [*mtls_flags(authority, name), "--backup-repository", repository] for name in ("member", "standby")}
    flags[revoked].append(f"--peer-crl-file={shutil.copy(authority.revoke(), tmp_path_factory.mktemp('stale'))}")
    with Cluster(1, flags["member"], node_class=TlsMember) as members, \
            Cluster(1, [*flags["standby"], "--standby-of", members.start().peer_urls], token="b",
                    node_class=TlsMember) as group:
        standby = group.nodes[0].start().wait_for("streaming the log from a member")
        other = standby if revoked == "member" else members.nodes[0]
        authority.revoke(revoked)
        other.wait_for("closing a connection whose certificate was revoked")
        other.wait_for('"with":"members","reason":"certificate revoked"')


def test_a_revoked_member_is_cut_off(authority, tmp_path):
    authority.sign("root")
    with Cluster(3, node_class=TlsMember) as cluster:
        for node in cluster.nodes:
            node.flags += mtls_flags(authority, node.name)
        first, second, revoked = cluster.nodes
        revoked.flags.append(f"--peer-crl-file={shutil.copy(authority.revoke(), tmp_path)}")
        cluster.start()
        authority.revoke(revoked.name)
        for node in first, second:
            node.wait_for('"with":"members","reason":"certificate revoked"')
        wait_until(lambda: as_root(authority, first, "put", "key", "secret", check=False).returncode == 0)
        assert as_root(authority, second, "get", "key").stdout == b"key\nsecret\n"
        assert as_root(authority, revoked, "get", "key", "--consistency=s").stdout == b""


def security_findings(result):
    return "\n".join("{status}: {message}".format(**f) for f in json.loads(result.stdout)["findings"]
                     if f["check"] == "security")


def test_doctor_names_each_setting_that_differs(authority, repository, tmp_path_factory):
    other = Authority(str(tmp_path_factory.mktemp("other")), "other")
    cas, key = pathlib.Path(other.directory, "cas"), pathlib.Path(other.directory, "key")
    cas.write_bytes(run(["cat", authority.cert, other.cert]).stdout)
    key.write_text(64 * "a")
    key.chmod(0o600)
    authority.sign("root")
    flags = [*mtls_flags(authority, "node"), "--backup-repository", repository, "--require-auth",
             "--client-cert-allowed-cn=root,ann"]
    differing = {"trusted-ca-file": cas, "peer-trusted-ca-file": cas, "client-crl-file": "",
                 "peer-crl-file": other.revoke(), "client-cert-allowed-cn": "root", "peer-client-cert-auth": "false",
                 "peer-cert-allowed-hostname": "localhost", "peer-skip-client-san-verification": "true",
                 "require-auth": "false", "encryption-key": f"file:{key}", "audit-log": f"{other.directory}/audit",
                 "auth-token": f"jwt,sign-method=ES256,priv-key={other.key}"}
    with Cluster(1, flags, node_class=TlsMember) as cluster:
        member = cluster.start().nodes[0]
        same, odd = standbys = [
            TlsMember(name, cluster.directory, *free_ports(2), [*flags, "--standby-of", member.peer_url, *more])
            for name, more in [("same", ["--client-cert-allowed-cn=ann,root"]),
                               ("odd", [f"--{flag}={value}" for flag, value in differing.items()])]]
        cluster.nodes += [node.start() for node in standbys]
        same.wait_ready()
        odd.wait_ready()
        found = security_findings(as_root(authority, member, "doctor", "-w", "json",
                                          f"--standby-endpoints={same.client_url},{odd.client_url}", check=False))
    named = rf"failed: --(\S+) of standby 127.0.0.1:{odd.peer_port} differs from that of n1, standby"
    assert set(re.findall(named, found)) == set(differing), found


def test_doctor_accepts_self_signed_members():
    with Cluster(2, ["--auto-tls", "--peer-auto-tls"], node_class=TlsMember) as cluster:
        found = security_findings(holdfastctl(cluster.start().nodes[0].client_url, "--insecure-skip-tls-verify",
                                              "doctor", "-w", "json", check=False))
    assert found.startswith("warning: authentication is disabled") and "\n" not in found


def test_nodes_with_expired_certificates_recover_without_a_restart(authority, repository):
    """The members wait for a leader, and neither the standby nor the spare can reach them."""
    flags = [*mtls_flags(authority, "node"), "--backup-repository", repository]
    files = authority.paths("node")
    authority.sign("root")
    with Cluster(2, flags, node_class=TlsMember) as cluster:
        first = cluster.start().nodes[0]
        as_root(authority, first, "put", "key", "value")
        standby = TlsMember("standby", cluster.directory, *free_ports(2), [*flags, "--standby-of", cluster.peer_urls])
        cluster.nodes.append(standby.start())
        standby.wait_ready()
        for node in cluster.nodes:
            node.stop()
        for expired, path in zip(authority.sign_expired("expired"), files):
            os.replace(expired, path)
        spare = TlsMember("spare", cluster.directory, *free_ports(2), [*flags, "--spare", first.peer_url])
        cluster.nodes.append(spare)
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_for("certificate has expired")
        for node in first, spare:
            node.wait_for("TLS handshake failed")
        standby.wait_for("cannot stream the log from any member")
        authority.sign("renewed", into=files)
        standby.wait_for("streaming the log from a member")
        spare.wait_for("waiting as a spare until a member is lost")
        assert as_root(authority, first.wait_ready(), "get", "key").stdout == b"key\nvalue\n"
