"""Guarantees of the harness whose loss would make other tests fail only now and then, or pass wrongly."""

import pathlib
import signal
import subprocess

import pytest

from harness import crashes
from harness.cluster import WAIT_S, Cluster, free_ports, run


def test_the_kernel_cannot_assign_the_port_of_a_member_that_is_down():
    low, high = map(int, pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    if low < 32768 or high > 60999:
        pytest.skip("the ephemeral port range is wider than the default")
    assert [port for port in free_ports(6) if low <= port <= high] == []


@pytest.mark.smoke
@pytest.mark.parametrize("number", [signal.SIGABRT, signal.SIGSEGV], ids=["SIGABRT", "SIGSEGV"])
def test_a_member_that_crashed_fails_its_test_even_after_a_restart(number, monkeypatch):
    monkeypatch.setenv("ASAN_OPTIONS", "handle_segv=0")  # as in a release build
    with pytest.raises(AssertionError, match="n1 crashed"), Cluster(1) as cluster:
        node, = cluster.start().nodes
        node.signal(number)
        node.process.wait(WAIT_S)
        node.kill()
        node.start().wait_ready()


def test_a_crash_does_not_count_as_the_expected_failure_of_a_command():
    run(["sh", "-c", "kill -ABRT $$"], check=False)
    with pytest.raises(AssertionError, match="crashed"):
        crashes.check()


@pytest.mark.smoke
@pytest.mark.parametrize("defect", ["free(p); return *p;", "free(p); return 1 << (99 + count);",
                                    "while (count++ < 9) p = malloc(1);"], ids=["use after free", "shift", "leak"])
def test_a_sanitizer_report_is_seen_without_the_output_or_status(defect, tmp_path, record_reports):
    source = f"#include <stdlib.h>\nint main(int count, char **words) {{ char *p = malloc(1); {defect} }}"
    run(["cc", "-fsanitize=address,undefined", "-fno-sanitize-recover=all", "-o", tmp_path / "defect", "-xc", "-"],
        stdin=source.encode())
    subprocess.run([tmp_path / "defect"], capture_output=True, check=False)
    record_reports()
    with pytest.raises(AssertionError, match="report.defect"):
        crashes.check()
