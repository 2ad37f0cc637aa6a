"""The Go and Python recipes, with their clients installed as the manual says. Needs Go, a module proxy and PyPI."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from harness.cluster import BUILD, Cluster, free_ports, run
from harness.faults import SlowLink
from harness.recipes import CHECKS, SecureCluster

ROOT = Path(__file__).resolve().parents[3]
RECIPES = ROOT / "examples/recipes"
PAGE = (ROOT / "docs/api.md").read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def go_programs():
    out = Path(BUILD, "conformance/recipes")
    subprocess.run(["go", "build", "-mod=readonly", "-trimpath", "-o", f"{out}/", "./..."], check=True,
                   cwd=RECIPES / "go", env={**os.environ, "CGO_ENABLED": "0"})
    return out


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """Neither Python nor the client is pinned, because the point is to test what a reader gets today."""
    venv = tmp_path_factory.mktemp("venv")
    subprocess.run(["python3", "-m", "venv", venv], check=True)
    subprocess.run([venv / "bin/pip", "install", re.search(r"`pip install (\S+)`", PAGE)[1]], check=True)
    return venv / "bin/python"


@pytest.mark.parametrize("name", CHECKS)
def test_go(go_programs, name):
    CHECKS[name]([go_programs / name])


def test_the_go_leader_stops_before_its_successor_starts(go_programs):
    with SecureCluster(1) as cluster:
        [port] = free_ports(1)
        link = SlowLink(port, cluster.nodes[0].client_port, 1 << 20, 0)
        cluster.callback(link.close)
        link.back.delay_s = 0.6  # etcd's client counts the TTL from the response
        first = cluster.start(go_programs / "election", "a", ETCDCTL_ENDPOINTS=f"https://127.0.0.1:{port}")
        assert first.line().startswith("leader a")
        second = cluster.start(go_programs / "election", "b")
        with link.there.lock, link.back.lock:  # nothing gets through
            assert second.line().startswith("leader b")
            assert first.lines.get_nowait() == "lost"


@pytest.mark.parametrize("name", CHECKS)
def test_python(python, name):
    CHECKS[name]([python, RECIPES / f"python/{name}.py"])


def test_python_example_of_the_api_page(python):
    program = (ROOT / "examples/api/example.py").read_text(encoding="utf-8")
    with Cluster(1) as cluster:
        port = cluster.start().endpoints.rpartition(":")[2]
        assert run([python, "-c", program.replace("2379", port)]).stdout == b"visits: 1\nservices/web/1\n"
