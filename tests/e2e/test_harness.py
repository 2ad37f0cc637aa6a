"""Guarantees of the harness whose loss would make other tests fail only now and then."""

import pathlib

import pytest

from harness.cluster import free_ports


def test_the_kernel_cannot_assign_the_port_of_a_member_that_is_down():
    low, high = map(int, pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    if low < 32768 or high > 60999:
        pytest.skip("the ephemeral port range is wider than the default")
    assert [port for port in free_ports(6) if low <= port <= high] == []
