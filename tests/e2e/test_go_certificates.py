"""Home-made certificates that Go accepts and OpenSSL alone would not, and some that neither may."""

import ssl
import urllib.request

import pytest

from harness.certs import openssl
from harness.cluster import WAIT_S, free_ports
from harness.tls import TlsNode

KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
NO_IDS = "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n"


def issue(directory, name, subject, issuer=None, extensions=""):
    path = directory / name
    if not issuer:
        openssl("req", "-x509", *KEY, "-keyout", f"{path}.key", "-out", f"{path}.crt", "-subj", f"/CN={subject}")
        return path
    (directory / "extensions").write_text(f"subjectAltName=IP:127.0.0.1\n{extensions}\n")
    openssl("req", *KEY, "-keyout", f"{path}.key", "-out", f"{path}.csr", "-subj", f"/CN={subject}")
    openssl("x509", "-req", "-in", f"{path}.csr", "-CA", directory / f"{issuer}.crt",
            "-CAkey", directory / f"{issuer}.key", "-out", f"{path}.crt", "-extfile", directory / "extensions")
    return path


@pytest.fixture(name="server", scope="module")
def server_fixture(tmp_path_factory):
    """Yields a member that trusts two of three CAs with the same name, and their directory."""
    directory = tmp_path_factory.mktemp("certificates")
    for name in ("old", "new", "untrusted"):
        issue(directory, name, "etcd")
    trusted = directory / "trusted.crt"
    trusted.write_text((directory / "old.crt").read_text() + (directory / "new.crt").read_text())
    own = issue(directory, "server", "server", "old")
    node = TlsNode("n1", str(directory), *free_ports(2),
                   ["--cert-file", f"{own}.crt", "--key-file", f"{own}.key", "--trusted-ca-file", str(trusted)])
    try:
        yield node.start().wait_ready(), directory
    finally:
        node.kill()


def is_accepted(node, client):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(f"{client}.crt", f"{client}.key")
    try:
        with urllib.request.urlopen(f"{node.client_url}/version", timeout=WAIT_S, context=context):
            return True
    except OSError:
        return False


@pytest.mark.parametrize("subject, issuer, extensions, expected", [
    ("client", "old", NO_IDS, True),
    ("client", "new", NO_IDS, True),
    ("client", "untrusted", NO_IDS, False),
    ("etcd", "new", NO_IDS, True),
    ("etcd", "untrusted", NO_IDS, False),
    ("etcd", None, "", False),
    ("client", "old", "keyUsage=keyEncipherment", True),
    ("client", "old", "nsCertType=server", True),
    ("client", "old", "extendedKeyUsage=anyExtendedKeyUsage", True),
    ("client", "old", "extendedKeyUsage=serverAuth", False),
    ("client", "old", "extendedKeyUsage=1.2.3.4", False),
    ("etcd", "old", NO_IDS + "1.2.3.4=critical,DER:0500", False),
])
def test_a_client_certificate(server, subject, issuer, extensions, expected):
    node, directory = server
    assert is_accepted(node, issue(directory, "client", subject, issuer, extensions)) == expected


@pytest.mark.parametrize("extensions, expected", [
    ("basicConstraints=CA:TRUE", True),
    ("basicConstraints=CA:FALSE", False),
    ("", False),
    ("basicConstraints=CA:TRUE\nkeyUsage=digitalSignature", False),
    ("basicConstraints=CA:TRUE\nextendedKeyUsage=serverAuth", False),
])
def test_an_intermediate_ca(server, extensions, expected):
    node, directory = server
    issue(directory, "intermediate", "intermediate", "new", extensions)
    client = issue(directory, "client", "client", "intermediate")
    with open(f"{client}.crt", "a", encoding="ascii") as chain:
        chain.write((directory / "intermediate.crt").read_text())
    assert is_accepted(node, client) == expected
