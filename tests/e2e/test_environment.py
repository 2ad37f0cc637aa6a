"""A member with few threads, or whose stderr nobody reads."""

import fcntl
import os
import shutil
import signal
import subprocess

import pytest

from harness.cluster import READY, STOPPED, WAIT_S, Cluster, Node, wait_until
from harness.metrics import metric
from harness.rpc import Client, Put, send_all
from harness.small_machine import REQUEST_MEMORY


class FewThreadsNode(Node):
    """Runs as a user of its own, since the limit counts all of a user's threads and exempts root."""
    THREADS = 11

    def command(self):
        user = str(1_000_000 + self.client_port)
        os.chmod(self.directory, 0o777)
        program, *flags = super().command()
        return ["setpriv", "--reuid", user, "--regid", user, "--clear-groups", "prlimit", f"--nproc={self.THREADS}",
                shutil.copy(program, self.directory), *flags]


@pytest.mark.native("has threads of its own")
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to become another user")
@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_a_member_works_with_one_thread_for_each_pool(engine):
    with Cluster(1, ["--io-engine", engine, REQUEST_MEMORY], node_class=FewThreadsNode) as cluster:
        node = cluster.start().nodes[0]
        with Client(node.endpoint) as client:
            for first in range(0, 1000, 200):  # on a slow machine, the last of a longer queue would time out
                puts = [Put(key=b"k%d" % i, value=bytes(40000)) for i in range(first, first + 200)]
                assert send_all(client.kv.Put, puts) == len(puts)
            client.compact(client.revision(), physical=True)
            assert len(client.keys(b"k")) == 1000
        assert metric(node, "holdfast_loop_threads_refused_total") > 0
        node.stop()
        assert node.log.count("cannot start another thread") == 1


def test_a_member_drops_the_log_lines_that_nobody_reads():
    read_end, write_end = os.pipe()
    with Cluster(1) as cluster, open(read_end, "rb", buffering=0) as log, open(write_end, "wb"):
        node = cluster.nodes[0]
        with subprocess.Popen(node.command(), stderr=write_end) as process:
            try:
                next(line for line in log if READY.encode() in line)

                def has_dropped():
                    process.send_signal(signal.SIGUSR1)  # logs the metrics
                    return metric(node, "holdfast_log_lines_dropped_total") > 0
                wait_until(has_dropped)
                with Client(node.endpoint) as client:
                    client.put(b"k")
                assert not fcntl.fcntl(write_end, fcntl.F_GETFL) & os.O_NONBLOCK
                process.terminate()
                assert process.wait(WAIT_S) == STOPPED
            finally:
                process.kill()


def test_a_fatal_message_waits_for_a_slow_reader():
    read_end, write_end = os.pipe()
    os.write(write_end, bytes(fcntl.fcntl(write_end, fcntl.F_GETPIPE_SZ)))
    with subprocess.Popen([Node.program, "--no-such-flag"], stderr=write_end) as process, open(read_end, "rb") as log:
        os.close(write_end)

        def is_waiting_or_gone():
            with open(f"/proc/{process.pid}/wchan", encoding="ascii") as wchan:
                return "poll" in wchan.read() or process.poll() is not None
        wait_until(is_waiting_or_gone)
        assert b"no-such-flag" in log.read()
