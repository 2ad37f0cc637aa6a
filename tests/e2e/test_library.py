"""libholdfast and the C recipes. Each program is built outside the tree from the installed files, with ASan."""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import signal

import grpc
import pytest

from harness.cluster import BUILD, HOLDFASTCTL, Cluster, Etcd, NewEtcd, Node, free_ports, run, status, wait_until
from harness.faults import FAST
from harness.protobuf import bytes_field, number_field
from harness.recipes import CHECKS, SecureCluster
from harness.tls import TlsNode

pytestmark = pytest.mark.native("uses this machine's compiler")
WRAP = "-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup"


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    root = tmp_path_factory.mktemp("installed")
    run(["deploy/install-library", BUILD, root, root / "lib"])
    shutil.copy("tests/e2e/library_user.c", root)
    return root


def build(root, source, *flags, static=False):
    found = run(["pkg-config", "--cflags", "--libs", *["--static"] * static, "holdfast"],
                env={"PKG_CONFIG_PATH": f"{root}/lib/pkgconfig"}).stdout.decode()
    if static:  # which also lets --wrap reach their allocations
        found = re.sub(r"-l(holdfast|protobuf-c|nghttp2)\b", r"-l:lib\1.a", found)
    program = f"{root / source}.{'static' if static else 'shared'}"
    run(["cc", "-std=c11", "-pedantic", "-Wall", "-Wextra", "-Werror", "-g", "-fsanitize=address,undefined",
         root / source, "-o", program, f"-Wl,-rpath,{root}/lib", *flags, *found.split()])
    return program


@pytest.fixture(scope="module")
def user(installed):
    return build(installed, "library_user.c", WRAP)


@contextlib.contextmanager
def requested(program, action):
    assert program.line() == action
    yield
    print(file=program.process.stdin, flush=True)


@pytest.mark.parametrize("nm", ["-g libholdfast.a", "-D libholdfast.so"])
def test_it_exports_only_the_documented_names_and_leaves_the_process_alone(installed, nm):
    def symbols(which):
        table, name = nm.split()
        listed = run(["nm", table, which, installed / "lib" / name]).stdout.decode()
        return set(re.findall(r" \w (?!__ubsan_)([^@\s]+)", listed))

    declared = set(re.findall(r"(holdfast_\w+)\(", (installed / "include/holdfast.h").read_text()))
    assert symbols("--defined-only") == declared
    assert set(re.findall(r"holdfast_\w+", (installed / "share/man/man3/libholdfast.3").read_text())) == declared
    banned = re.compile(r"abort|exit|assert|raise|kill|signal|sigaction|setenv|^log_|^write|OPENSSL_init")
    assert not list(filter(banned.search, symbols("--undefined-only")))


@pytest.mark.parametrize("server", [Node, Etcd, NewEtcd])
def test_the_whole_api(user, server):
    if server is NewEtcd and not os.path.exists(server.program):
        pytest.skip("needs `make peers`")
    with SecureCluster(1, type("Server", (TlsNode,), {"program": server.program})) as cluster:
        def wait_for_two():
            wait_until(lambda: len(cluster.get("app/lock/")) == 2)

        program = cluster.start(user, "api")
        with requested(program, "restart and delete"):
            cluster.nodes[0].kill()
            cluster.nodes[0].start().wait_ready()
            deleted = json.loads(cluster.ctl("del", "app/w1", "-w", "json").stdout)
        with requested(program, "compact"):
            cluster.ctl("compaction", str(deleted["header"]["revision"]))
        with requested(program, "elect etcdctl"):
            rival = cluster.start("etcdctl", "elect", "app/lock", "them")
            rival.line()
        with requested(program, "resign when we wait"):
            pass
        wait_for_two()
        assert program.lines.empty()
        rival.process.terminate()
        with requested(program, "revoke when etcdctl waits"):
            rival = cluster.start("etcdctl", "lock", "app/lock")
            wait_for_two()
            assert rival.lines.empty()
            cluster.revoke(cluster.get("app/lock/")[0])
            rival.line()
        assert program.wait() == 0


def test_bad_arguments(user):
    done = run([user, "arguments"], env={"ETCDCTL_ENDPOINTS": f"127.0.0.1:{free_ports(1)[0]}"})
    assert done.stdout + done.stderr == b""


def test_each_allocation_may_fail(installed):
    with SecureCluster(1) as cluster:
        assert cluster.start(build(installed, "library_user.c", WRAP, static=True), "memory").wait() == 0


def nested_transactions():
    response = b""
    for _ in range(20_000):
        response = bytes_field(3, bytes_field(4, response))
    return response


HEADER = bytes_field(1, number_field(3, 5)) + number_field(2, 1)
HOSTILE = {
    "empty": lambda: b"",
    "garbage": lambda: b"\xff" * 9,
    "an event without a key": lambda: HEADER + bytes_field(11, b""),
    "empty operations": lambda: HEADER + bytes_field(3, b"") * 2,
    "the last revision": lambda: bytes_field(1, number_field(3, 2**63 - 1)) + number_field(2, 1),
    "an endless lease": lambda: HEADER + number_field(3, 2**63 - 1),
    "deep nesting": nested_transactions,
}


@pytest.mark.parametrize("name", HOSTILE)
def test_a_hostile_server(user, name):
    response = HOSTILE[name]()

    class Handler(grpc.GenericRpcHandler):
        def service(self, _):
            return grpc.stream_stream_rpc_method_handler(lambda requests, _: (response for _ in requests))

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [Handler()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        run([user, "hostile"], env={"ETCDCTL_ENDPOINTS": f"127.0.0.1:{port}"})
    finally:
        server.stop(None)


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_wrong_tls_settings_are_neither_in_doubt_nor_waited_out(user, scheme):
    with SecureCluster(1) as cluster:
        run([user, "rejected"], env={"ETCDCTL_ENDPOINTS": cluster.nodes[0].client_url.replace("https", scheme)})


def test_it_never_acts_as_the_user_of_its_certificate(user):
    with SecureCluster(1) as cluster:
        cluster.require_certificates()
        cluster.ctl("auth", "disable")
        cert, key = cluster.ca.sign("root")
        program = cluster.start(user, "identity", ETCDCTL_CERT=cert, ETCDCTL_KEY=key)
        for action in "auth enable", "user delete app":
            with requested(program, action):
                cluster.ctl(*action.split())
        with requested(program, "make app an administrator"):
            cluster.ctl("user", "add", "app:secret")
            cluster.ctl("user", "grant-role", "app", "root")
        assert program.wait() == 0


def test_a_watch_reports_a_rejected_certificate_and_resumes_with_a_renewed_one(user):
    with SecureCluster(1) as cluster:
        cluster.require_certificates()
        cert, key = cluster.ca.sign("app")
        program = cluster.start(user, "renewal", ETCDCTL_CERT=cert, ETCDCTL_KEY=key)
        with requested(program, "revoke the certificate"):
            cluster.require_certificates("--client-crl-file", cluster.ca.revoke("app"))
        with requested(program, "renew it and put"):
            cluster.ca.sign("renewed", "app", into=(cert, key))
            cluster.ctl("put", "app/w", "1")
        assert program.wait() == 0


def test_streams_survive_the_loss_of_their_token_and_their_connection():
    """holdfastctl shares this code with the library."""
    with SecureCluster(1) as cluster:
        [node] = cluster.nodes
        lease = cluster.ctl("lease", "grant", "12").stdout.split()[1].decode()
        renewer, watcher, observer = (cluster.start(HOLDFASTCTL, *words.split()) for words in
                                      (f"lease keep-alive {lease}", "watch app/e/1 --rev 1", "elect -l app/e"))

        def check(value):
            cluster.ctl("put", "app/e/1", value, "--lease", lease)
            assert [watcher.line() for _ in range(3)] == ["PUT", "app/e/1", value]
            assert [observer.line() for _ in range(2)] == ["app/e/1", value]

        check("first")
        cluster.ctl("user", "passwd", "app", "--interactive=false", stdin=b"secret\n")
        check("new token")
        node.kill()
        while not renewer.lines.empty():
            renewer.line()
        node.start().wait_ready()
        check("new connection")
        assert "keepalived" in renewer.line()


def start_waiters(cluster, *flags):
    """Starts `lock` and `elect` behind the keys app/l/0 and app/e/0."""
    for name in "le":
        cluster.ctl("put", f"app/{name}/0", "old")
    waiters = [cluster.start(HOLDFASTCTL, *words.split(), *flags) for words in ("lock app/l --ttl 60", "elect app/e new")]
    wait_until(lambda: len(cluster.get("app/")) == 4)
    return waiters


def test_holdfastctl_keeps_its_place_in_line_without_its_token_and_its_connection():
    with SecureCluster(1) as cluster:
        [node] = cluster.nodes
        locker, candidate = start_waiters(cluster)
        line = cluster.get("app/")
        cluster.ctl("user", "passwd", "app", "--interactive=false", stdin=b"secret\n")
        node.kill()
        node.start().wait_ready()
        assert cluster.get("app/") == line and locker.lines.empty() and candidate.lines.empty()
        for name, waiter in ("app/l/", locker), ("app/e/", candidate):
            cluster.ctl("del", f"{name}0")
            assert waiter.line().startswith(name)
        locker.process.terminate()
        cluster.ctl("del", "--prefix", "app/e/")
        assert (locker.wait(), candidate.wait()) == (0, 1) and not cluster.get("app/")


def test_holdfastctl_observes_an_election_in_etcd_after_the_loss_of_its_token():
    with SecureCluster(1, type("Server", (TlsNode,), {"program": Etcd.program})) as cluster:
        for key in "app/e/0", "app/e/1":
            cluster.ctl("put", key, "v")
        observer = cluster.start(HOLDFASTCTL, "elect", "-l", "app/e")
        assert [observer.line(), observer.line()] == ["app/e/0", "v"]
        cluster.ctl("user", "passwd", "app", "--interactive=false", stdin=b"secret\n")
        cluster.ctl("del", "app/e/0")
        assert observer.line() == "app/e/1"
        assert cluster.start(HOLDFASTCTL, "elect", "-l", "forbidden").wait() == 1


def test_an_interrupted_holdfastctl_leaves_the_line():
    with SecureCluster(1) as cluster:
        for waiter in start_waiters(cluster):
            waiter.process.terminate()
            assert waiter.wait() == 1
        assert len(cluster.get("app/")) == 2


def test_waiters_and_observers_of_holdfastctl_leave_a_frozen_member():
    with SecureCluster() as cluster:
        observer = cluster.start(HOLDFASTCTL, "elect", "-l", "app/e")
        locker, candidate = start_waiters(cluster)
        assert [observer.line(), observer.line()] == ["app/e/0", "old"]
        first = cluster.leader()
        first.signal(signal.SIGSTOP)
        os.waitpid(first.process.pid, os.WUNTRACED)
        others = [node for node in cluster.nodes if node is not first]
        for key in "app/l/0", "app/e/0":
            wait_until(lambda: cluster.ctl("del", key, nodes=others, check=False).returncode == 0)
        assert locker.line().startswith("app/l/")
        assert [observer.line(), observer.line()] == [candidate.line(), "new"]
        first.signal(signal.SIGCONT)


def test_it_passes_over_a_member_without_a_leader(user):
    with Cluster(2, FAST) as broken, Cluster(1) as healthy:
        cut_off, other = broken.start().nodes
        other.kill()
        wait_until(lambda: not status(cut_off).get("leader"))
        run([user, "leaderless"], env={"ETCDCTL_ENDPOINTS": f"{cut_off.endpoint},{healthy.start().endpoints}"})


def test_it_leaves_a_frozen_member_and_reports_a_lease_lost_without_any(user):
    with SecureCluster() as cluster:
        leader = cluster.leader()
        program = cluster.start(user, "frozen")
        with requested(program, "freeze the leader"):
            leader.signal(signal.SIGSTOP)
            os.waitpid(leader.process.pid, os.WUNTRACED)
        for action, number in ("freeze all", signal.SIGSTOP), ("thaw", signal.SIGCONT):
            with requested(program, action):
                for node in cluster.nodes:
                    node.signal(number)
        assert program.wait() == 0


def test_the_example_of_the_manual(installed):
    shutil.copy("examples/api/hello.c", installed)
    with SecureCluster(1) as cluster:
        program = cluster.start(build(installed, "hello.c", "-std=c23"))
        assert (program.line(), program.wait()) == ("hello", 0)


@pytest.mark.parametrize("name", CHECKS)
def test_a_recipe_survives_the_death_of_the_leader(installed, name):
    CHECKS[name]([build(installed, f"share/doc/libholdfast-dev/examples/{name}.c")])
