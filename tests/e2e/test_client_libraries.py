"""Programs that use Python's etcd clients. `make conformance SUITE=clients` covers other languages."""

import os
import sys

import pytest

from harness.cluster import Cluster, run

PROGRAMS = os.path.join(os.path.dirname(__file__), "..", "interop", "clients", "python")


@pytest.mark.parametrize("program", ["with_etcd3.py", "with_etcd3gw.py"])
def test_python_client(program):
    with Cluster(1) as cluster:
        run([sys.executable, os.path.join(PROGRAMS, program), cluster.start().endpoints])
