"""Changing the certificates, CAs and CRLs of running nodes."""

import json

import pytest

from harness.certs import Authority
from harness.cluster import Cluster, run, wait_until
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
