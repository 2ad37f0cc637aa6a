"""holdfastctl follows a member that sends it elsewhere. The simulator tests when a member does that."""

import concurrent.futures
import contextlib
import json
import subprocess

import grpc
import pytest

from harness.cluster import HOLDFASTCTL, Cluster, holdfastctl, wait_until


class Redirector(grpc.GenericRpcHandler):
    def __init__(self):
        self.methods = []

    def service(self, handler_call_details):
        self.methods.append(handler_call_details.method.rpartition("/")[2])
        return grpc.stream_stream_rpc_method_handler(
            lambda _, context: context.abort(grpc.StatusCode.UNAVAILABLE, "there is no connection available"))


@pytest.fixture
def lagging():
    """The endpoint of a stand-in for a member that is catching up, and the methods that were called there."""
    handler = Redirector()
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), handlers=[handler])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    yield f"127.0.0.1:{port}", handler.methods
    server.stop(0).wait()


@pytest.mark.parametrize("command, method, output", [
    (["del", "k"], "DeleteRange", b"1\n"),
    (["get", "k"], "Range", b"k\nv\n"),
    (["get", "--stream", "k"], "RangeStream", b"k\nv\n"),
])
def test_a_redirected_request_is_repeated_on_the_next_endpoint(lagging, command, method, output):
    endpoint, methods = lagging
    with Cluster(1) as cluster:
        member = cluster.start().nodes[0].endpoint
        while method not in methods:  # connection attempts overlap, so the member may win
            holdfastctl(member, "put", "k", "v")
            assert holdfastctl(f"{endpoint},{member}", *command).stdout == output


def test_the_error_says_what_to_do_if_there_is_no_other_endpoint(lagging):
    done = holdfastctl(lagging[0], "--command-timeout=500ms", "put", "k", "v", check=False)
    assert done.returncode != 0 and b"use another endpoint" in done.stderr


def test_a_write_does_not_wait_if_all_endpoints_are_standbys(standby):
    done = holdfastctl(standby.start().wait_ready().endpoint, "--command-timeout=1h", "put", "k", "v", check=False)
    assert b"this is a standby" in done.stderr and b"use another endpoint" in done.stderr


@contextlib.contextmanager
def running(endpoints, *command):
    with subprocess.Popen([HOLDFASTCTL, "--endpoints", endpoints, *command], stdout=subprocess.PIPE, text=True) as p:
        try:
            yield p
        finally:
            p.kill()


def test_holdfastctl_and_the_library_follow_a_switchover(archived, standby):
    """`holdfastctl lock` holds its lock through libholdfast, which ends the command if the lease is lost."""
    both = f"{standby.start().wait_ready().endpoint},{archived.endpoints}"
    holdfastctl(both, "put", "followed", "before")
    with running(both, "watch", "followed", "--rev=1") as watch, running(both, "lock", "--ttl=10", "name") as lock:
        key = lock.stdout.readline().strip()
        assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "followed\n", "before\n"]
        holdfastctl(standby.endpoint, "standby", "switch", "--from", archived.endpoints)
        holdfastctl(f"{archived.endpoints},{standby.endpoint}", "put", "followed", "after")
        assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "followed\n", "after\n"]

        left_s = []

        def is_renewed():
            reply = holdfastctl(standby.endpoint, "lease", "timetolive", key.removeprefix("name/"), "-w", "json")
            left_s.append(json.loads(reply.stdout)["ttl"])
            assert left_s[-1] >= 0, "the lease has expired"
            return left_s[-1] > min(left_s)
        wait_until(is_renewed, "the lease is not renewed")
        assert lock.poll() is None
