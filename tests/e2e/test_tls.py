"""TLS between clients and members, and among members, tested with third-party clients."""

import http.client
import os
import re
import ssl

import pytest

from harness.certs import Authority
from harness.cluster import BUILD, WAIT_S, Cluster, Node, free_ports, holdfastctl, run, wait_until
from harness.tls import MixedNode, TlsMember, TlsNode, server_flags


@pytest.fixture(name="authority")
def an_authority(tmp_path):
    return Authority(str(tmp_path))


def ctl(node, *arguments, env=None, **options):
    return run(["etcdctl", f"--endpoints={node.client_url}", *arguments], **options,
               env={"ETCDCTL_API": "3", **(env or {})})


def refused(node, *arguments):
    """A rejected client retries until its timeout, so the timeout is shortened."""
    return ctl(node, *arguments, "put", "a", "b", check=False,
               env={"ETCDCTL_DIAL_TIMEOUT": "3s"}).returncode != 0


@pytest.mark.tsan
def test_clients_are_served(authority):
    with Cluster(size=1, flags=server_flags(authority), node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ca = f"--cacert={authority.cert}"
        ctl(node, ca, "put", "key", "x" * 100000)
        assert len(ctl(node, ca, "get", "key", "--print-value-only").stdout) == 100001
        assert refused(node), "the client must not trust an unknown CA"
        plain = run(["curl", "-sS", f"http://{node.endpoint}/health"], check=False)
        assert plain.returncode != 0 and not plain.stdout
        page = run(["curl", "-sS", "--cacert", authority.cert, f"{node.client_url}/health"])
        assert b'"health":"true"' in page.stdout
        node.stop()


def test_http2_is_preferred_on_client_and_metrics_ports(authority):
    """A proxy that offers both protocols may forward gRPC."""
    metrics_url = f"https://127.0.0.1:{free_ports(1)[0]}"
    with Cluster(1, server_flags(authority, "--listen-metrics-urls", metrics_url), node_class=TlsNode) as cluster:
        for url in cluster.start().nodes[0].client_url, metrics_url:
            for offer, version in ("--http2", b"2"), ("--http1.1", b"1.1"):
                page = run(["curl", "-sSf", offer, "-o", os.devnull, "-w", "%{http_version}", "--cacert",
                            authority.cert, f"{url}/health"])
                assert page.stdout == version


def test_the_host_whitelist_applies_to_plaintext_on_a_port_with_both_schemes(authority):
    flags = server_flags(authority, "--host-whitelist=127.0.0.1")
    with Cluster(size=1, flags=flags, node_class=MixedNode) as cluster:
        node = cluster.start().nodes[0]
        for scheme, host, status in [("http", "evil.example", b"421"), ("http", "127.0.0.1", b"200"),
                                     ("https", "evil.example", b"200")]:
            page = run(["curl", "-sS", "-o", os.devnull, "-w", "%{http_code}", "--cacert", authority.cert,
                        "-H", f"Host: {host}", f"{scheme}://{node.endpoint}/version"])
            assert page.stdout == status, (scheme, host)


def test_clients_can_change_to_tls_one_by_one(authority):
    with Cluster(size=1, flags=server_flags(authority), node_class=MixedNode) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, f"--cacert={authority.cert}", "put", "key", "x" * 100000)
        plain = run(["etcdctl", f"--endpoints={node.endpoint}", "get", "key", "--print-value-only"])
        assert plain.stdout == b"x" * 100000 + b"\n"
        for url in f"http://{node.endpoint}", node.client_url:
            page = run(["curl", "-sS", "--cacert", authority.cert, f"{url}/health"])
            assert b'"health":"true"' in page.stdout
        node.stop()


def test_clients_must_present_an_allowed_certificate(authority):
    ca = authority.cert
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", ca,
                         "--client-cert-allowed-cn", "reader,writer")
    cert, key = authority.sign("writer")
    other_cert, other_key = authority.sign("other")
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, f"--cacert={ca}", f"--cert={cert}", f"--key={key}", "put", "a", "b")
        assert refused(node, f"--cacert={ca}")
        assert refused(node, f"--cacert={ca}", f"--cert={other_cert}", f"--key={other_key}")
        node.wait_for("peer did not return a certificate")


def test_an_intermediate_ca_is_trusted_without_its_root(authority, tmp_path):
    """As with etcd, the CA file need not contain the root (Vitess's does not)."""
    intermediate = Authority(str(tmp_path), "below", issuer=authority)
    cert, key = intermediate.sign("writer")
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", intermediate.cert)
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, f"--cacert={authority.cert}", f"--cert={cert}", f"--key={key}", "put", "a", "b")


def test_the_metrics_port_refuses_cross_origin_reads_with_a_certificate(authority):
    port, = free_ports(1)
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", authority.cert,
                         "--listen-metrics-urls", f"https://127.0.0.1:{port}")
    context = ssl.create_default_context(cafile=authority.cert)
    context.load_cert_chain(*authority.sign("browser"))
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        cluster.start()
        for headers, status in ({}, 200), ({"Origin": "https://evil.example"}, 403):
            connection = http.client.HTTPSConnection("127.0.0.1", port, context=context,
                                                     timeout=WAIT_S)
            connection.request("GET", "/metrics", headers=headers)
            assert connection.getresponse().status == status
            connection.close()


@pytest.mark.smoke
def test_a_user_logs_in_with_a_password(authority):
    with Cluster(1, server_flags(authority, "--bcrypt-cost=4"), node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ca = f"--cacert={authority.cert}"
        for line in "user add root:secret", "auth enable", "--user=root:secret put key value":
            ctl(node, ca, *line.split())
        assert holdfastctl(node.client_url, ca, "--user=root:secret", "get", "key").stdout == b"key\nvalue\n"
        assert b"authentication failed" in ctl(node, ca, "--user=root:guess", "get", "key", check=False).stderr
        assert b"user name is empty" in ctl(node, ca, "get", "key", check=False).stderr
        node.stop()


def test_require_auth_admits_root_only_by_certificate(authority):
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", authority.cert, "--bcrypt-cost=4",
                         "--require-auth")
    root, ann = ([f"--cacert={authority.cert}", f"--cert={cert}", f"--key={key}"]
                 for cert, key in map(authority.sign, ["root", "ann"]))
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        assert b"permission denied" in ctl(node, *ann, "get", "a", check=False).stderr
        ctl(node, *root, "user", "passwd", "root", "--interactive=false", stdin=b"secret\n")
        ctl(node, *ann, "--user=root:secret", "auth", "disable")
        assert b"authentication failed" in ctl(node, *ann, "--user=root:secret", "get", "a", check=False).stderr
        ctl(node, *root, "put", "a", "b")


def test_a_certificate_names_a_user(authority):
    ca = authority.cert
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", ca,
                         "--bcrypt-cost", "4")

    def cert_flags(name):
        cert, key = authority.sign(name)
        return [f"--cacert={ca}", f"--cert={cert}", f"--key={key}"]
    root, ann, unknown_user = cert_flags("root"), cert_flags("ann"), cert_flags("unknown_user")
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        for line in ["user add root --no-password", "user add ann --no-password", "role add r",
                     "role grant-permission r readwrite a", "user grant-role ann r", "auth enable"]:
            ctl(node, *root, *line.split())
        ctl(node, *ann, "put", "a", "1")
        ctl(node, *root, "put", "b", "1")
        for user in ann, unknown_user:
            refusal = ctl(node, *user, "put", "b", "1", check=False)
            assert b"permission denied" in refusal.stderr
        curl_flags = [part for option in root for part in option.split("=", 1)]
        for origin, status in [(node.client_url, b"200"), ("https://evil.example", b"403"),
                               (f"http://{node.endpoint}", b"403")]:
            page = run(["curl", "-sS", "-o", os.devnull, "-w", "%{http_code}", *curl_flags,
                        "-H", f"Origin: {origin}", "-d", '{"key":"YQ=="}',
                        f"{node.client_url}/v3/kv/range"])
            assert page.stdout == status, "a cross-origin page could use the visitor's certificate"


def test_our_own_clients_support_tls(authority):
    ca = authority.cert
    cert, key = authority.sign("user")
    cert_flags = ["--cert", cert, "--key", key]
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", ca)
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        for endpoint in [node.client_url, node.endpoint]:
            holdfastctl(endpoint, "--cacert", ca, *cert_flags, "put", "key", "x" * 100000)
            got = holdfastctl(endpoint, "--cacert", ca, *cert_flags, "get", "key")
            assert got.stdout == b"key\n" + b"x" * 100000 + b"\n"
        unverified = holdfastctl(node.client_url, *cert_flags, "--command-timeout=5s", "get", "key",
                                 check=False)
        assert b"certificate" in unverified.stderr
        unknown = holdfastctl(node.client_url, "--cacert", ca, "--command-timeout=5s", "get", "key",
                              check=False)
        assert b"certificate required" in unknown.stderr
        unverified = holdfastctl(node.client_url, *cert_flags, "--insecure-skip-tls-verify", "get", "key")
        assert unverified.stdout
        bench = os.path.join(BUILD, "holdfast-bench")
        run([bench, "--endpoints", node.client_url, "--cacert", ca, *cert_flags, "--total", "2000",
             "--warm-up", "0", "--value-bytes", "20000", "--quiet", "put"])
        run([bench, "--endpoints", node.client_url, "--cacert", ca, *cert_flags, "--total", "2000",
             "--warm-up", "0", "--quiet", "get"])


def test_files_are_reloaded_when_they_change(authority):
    flags = server_flags(authority)
    files = flags[1], flags[3]
    second = os.path.join(authority.directory, "second")
    os.mkdir(second)
    successor = Authority(second)
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, f"--cacert={authority.cert}", "put", "a", "b")
        with open(files[0], "w", encoding="ascii") as out:
            out.write("no certificate")
        node.wait_for("keeping the previous ones")
        ctl(node, f"--cacert={authority.cert}", "put", "a", "c")
        successor.sign("new", days=5, age_days=360, into=files)
        node.wait_for("reloaded TLS files")
        node.wait_for("the certificate expires soon")
        ctl(node, f"--cacert={successor.cert}", "put", "a", "d")
        assert refused(node, f"--cacert={authority.cert}")


def test_a_revoked_certificate_loses_its_connections(authority):
    """A new CRL closes the connections of the certificates that it revokes, and no others."""
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", authority.cert,
                         "--client-crl-file", authority.revoke())
    lost, other = authority.sign("lost"), authority.sign("other")

    def cert_flags(pair):
        return [f"--cacert={authority.cert}", f"--cert={pair[0]}", f"--key={pair[1]}"]
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]

        def connect(pair):
            context = ssl.create_default_context(cafile=authority.cert)
            context.load_cert_chain(*pair)
            return http.client.HTTPSConnection(node.endpoint, context=context, timeout=WAIT_S)

        def version(connection):
            connection.request("GET", "/version")
            return connection.getresponse().read()
        revoked, kept = connect(lost), connect(other)
        assert version(revoked) == version(kept)
        authority.revoke("lost")
        node.wait_for("closing a connection whose certificate was revoked")
        assert revoked.sock.recv(1) == b""
        assert version(kept)
        revoked.close()
        kept.close()
        assert refused(node, *cert_flags(lost))
        ctl(node, *cert_flags(other), "put", "a", "b")


@pytest.mark.parametrize("form", ["PEM", "DER"])
def test_every_revocation_list_in_a_file_counts(authority, tmp_path, form):
    def encoded(path):
        return run(["openssl", "crl", "-in", path, "-outform", form]).stdout

    def cert_flags(pair):
        return [f"--cacert={authority.cert}", f"--cert={pair[0]}", f"--key={pair[1]}"]
    (tmp_path / "second").mkdir()
    second = Authority(str(tmp_path / "second"), "second")
    lost, other = [ca.sign("lost") for ca in (authority, second)], second.sign("other")
    cas, crls = tmp_path / "cas", tmp_path / "crls"
    cas.write_bytes(run(["cat", authority.cert, second.cert]).stdout)
    lists = b"".join(encoded(ca.revoke("lost")) for ca in (authority, second))
    crls.write_bytes(lists)
    flags = server_flags(authority, "--client-cert-auth", "--trusted-ca-file", str(cas),
                         "--client-crl-file", str(crls))
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, *cert_flags(other), "put", "a", "b")
        assert refused(node, *cert_flags(lost[0])) and refused(node, *cert_flags(lost[1]))
        node.kill()
        crls.write_bytes(lists[:-40])
        node.start().wait_for("invalid PEM or DER revocation list")


def test_an_expired_certificate_does_not_prevent_startup(authority):
    cert, key = authority.sign_expired("server")
    with Cluster(1, ["--cert-file", cert, "--key-file", key], node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        node.wait_for("the certificate has expired")
        metrics = run(["curl", "-sfk", f"{node.client_url}/metrics"]).stdout
        assert b'holdfast_tls_certificate_days_left{of="clients"} -1\n' in metrics


@pytest.mark.parametrize("expiring", ["intermediate", "dial", "dial-intermediate"])
def test_the_earliest_expiry_of_the_presented_certificates_is_exported(authority, expiring):
    old = {"days": 5, "age_days": 360}
    files = {name: authority.sign(name, **(old if name == expiring else {})) for name in ("peer", "dial")}
    culprit = files["peer" if expiring == "intermediate" else "dial"][0]
    if expiring != "dial":
        with open(culprit, "ab") as chain:
            chain.write(run(["cat", authority.sign("intermediate", **old)[0]]).stdout)
    flags = server_flags(authority, "--peer-cert-file", files["peer"][0], "--peer-key-file", files["peer"][1],
                         "--peer-client-cert-file", files["dial"][0], "--peer-client-key-file", files["dial"][1])
    with Cluster(1, flags, node_class=TlsMember) as cluster:
        node = cluster.start().nodes[0]
        metrics = run(["curl", "-sfk", f"{node.client_url}/metrics"]).stdout.decode()
        assert re.search(r'^holdfast_tls_certificate_days_left{of="members"} [45]$', metrics, re.MULTILINE)
        assert 'holdfast_tls_certificate_urgency{of="members"} 2\n' in metrics
        node.wait_for(f'"for":"members","file":"{culprit}"')


def test_the_earliest_expiry_of_the_cas_and_of_the_crls_is_exported(authority, tmp_path):
    cas, crls, old_crl = (tmp_path / name for name in ("cas", "crls", "old-crl"))
    short_lived, _ = authority.sign("short-lived", days=10)
    cas.write_bytes(run(["cat", authority.cert, short_lived]).stdout)
    authority.run_ca("-gencrl", "-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z",
                     "-out", str(old_crl))
    crls.write_bytes(run(["cat", authority.revoke(), str(old_crl)]).stdout)
    cert, key = authority.sign("client")
    flags = server_flags(authority, "--trusted-ca-file", str(cas), "--client-crl-file", str(crls), "--peer-auto-tls")
    with Cluster(1, flags, node_class=TlsMember) as cluster:
        node = cluster.start().nodes[0]
        metrics = run(["curl", "-sfk", "--cert", cert, "--key", key, f"{node.client_url}/metrics"]).stdout.decode()
    days = dict(re.findall(r"^holdfast_tls_((?:ca|crl)_days_left.*) (.*)$", metrics, re.MULTILINE))
    assert days.pop('ca_days_left{of="clients"}') in ("9", "10")
    assert days == {'crl_days_left{of="clients"}': "-1"}


def test_sessions_resume(authority):
    session = os.path.join(authority.directory, "session")
    with Cluster(size=1, flags=server_flags(authority), node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]
        command = ["openssl", "s_client", "-connect", node.endpoint, "-CAfile", authority.cert,
                   "-alpn", "http/1.1", "-ign_eof"]
        request = b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
        run([*command, "-sess_out", session], stdin=request)
        again = run([*command, "-sess_in", session], stdin=request)
        assert b"Reused" in again.stdout, again.stdout


def test_members_authenticate_each_other(authority):
    cert, key = authority.sign("member")
    flags = server_flags(authority, "--peer-cert-file", cert, "--peer-key-file", key,
                         "--peer-client-cert-auth", "--peer-trusted-ca-file", authority.cert)
    with Cluster(flags=flags, node_class=TlsMember) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, f"--cacert={authority.cert}", "put", "a", "b")
        wrong_host_cert, wrong_host_key = authority.sign("wrong-host", hosts="DNS:other.example")
        last = cluster.nodes[2]
        last.stop()
        last.flags = [*last.flags, "--peer-client-cert-file", wrong_host_cert,
                      "--peer-client-key-file", wrong_host_key]
        last.start()
        node.wait_for("the certificate is not valid for this member's host")


def test_doctor_names_the_tls_error_of_an_endpoint(authority):
    with Cluster(flags=server_flags(authority, "--peer-auto-tls"), node_class=TlsMember) as cluster:
        last = cluster.start().nodes[2]
        cert, key = authority.sign("wrong-host", hosts="DNS:other.example")
        last.stop()
        last.flags = [*last.flags, "--cert-file", cert, "--key-file", key]
        last.start()
        endpoints = ",".join(node.client_url for node in cluster.nodes)
        finding = f"{last.name} has a TLS error at its endpoint: its certificate is for another address"
        wait_until(lambda: finding in holdfastctl(endpoints, f"--cacert={authority.cert}", "doctor",
                                                  check=False).stdout.decode())


def test_auto_tls_generates_certificates():
    unverified = ["--insecure-transport=false", "--insecure-skip-tls-verify"]
    with Cluster(flags=["--auto-tls", "--peer-auto-tls"], node_class=TlsMember) as cluster:
        node = cluster.start().nodes[0]
        ctl(node, *unverified, "put", "a", "b")
        node.stop()
        node.start().wait_ready()
        ctl(node, *unverified, "put", "a", "c")


def test_a_member_joins_over_tls(authority):
    cert, key = authority.sign("member")
    flags = server_flags(authority, "--peer-cert-file", cert, "--peer-key-file", key,
                         "--peer-client-cert-auth", "--peer-trusted-ca-file", authority.cert)
    with Cluster(size=1, flags=flags, node_class=TlsMember) as cluster:
        first = cluster.start().nodes[0]
        ctl(first, f"--cacert={authority.cert}", "put", "a", "b")
        ports = free_ports(2)
        joining = TlsMember("n2", cluster.directory, *ports, [*flags, "--join", first.peer_url])
        cluster.nodes.append(joining.start())
        joining.wait_ready()
        got = ctl(joining, f"--cacert={authority.cert}", "get", "a", "--print-value-only")
        assert got.stdout == b"b\n"
        bare = TlsMember("n3", cluster.directory, *free_ports(2), ["--join", first.peer_url])
        assert bare.start().wait_exit() != 0
        plain = Node("n4", cluster.directory, *free_ports(2), ["--join", first.peer_url.replace("https:", "http:")])
        cluster.nodes.append(plain.start())
        plain.wait_for("use https:// if the peer port has TLS")


def test_old_ciphers_are_refused_unless_configured(authority):
    for flags, cipher in ([], b"(NONE)"), (["--cipher-suites", "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA"],
                                           b"ECDHE-ECDSA-AES128-SHA"):
        with Cluster(size=1, flags=server_flags(authority, *flags), node_class=TlsNode) as cluster:
            node = cluster.start().nodes[0]
            output = run(["openssl", "s_client", "-connect", node.endpoint, "-alpn", "h2", "-tls1_2",
                          "-cipher", "ECDHE-ECDSA-AES128-SHA"], check=False).stdout
            assert b"Cipher is " + cipher in output


def test_protocol_and_cipher_flags_are_enforced(authority):
    flags = server_flags(authority, "--tls-max-version", "TLS1.2", "--cipher-suites",
                         "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")
    with Cluster(size=1, flags=flags, node_class=TlsNode) as cluster:
        node = cluster.start().nodes[0]

        def handshake(*arguments):
            return run(["openssl", "s_client", "-connect", node.endpoint, "-alpn", "h2",
                        *arguments], check=False).stdout

        assert b"ECDHE-ECDSA-AES128-GCM-SHA256" in handshake("-tls1_2")
        for refused_here in [["-tls1_3"], ["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"],
                             ["-cipher", "ECDHE-ECDSA-AES256-GCM-SHA384"]]:
            assert b"Cipher is (NONE)" in handshake(*refused_here), refused_here
