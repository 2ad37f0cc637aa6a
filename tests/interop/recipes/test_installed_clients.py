"""The Go and Python recipes, with their clients installed as the manual says. Needs Go, a module proxy and PyPI."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from harness.cluster import BUILD, Cluster, run
from harness.recipes import CHECKS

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
    """The version is not pinned, because the point is to test what a reader gets today."""
    venv = tmp_path_factory.mktemp("venv")
    subprocess.run([sys.executable, "-m", "venv", venv], check=True)
    subprocess.run([venv / "bin/pip", "install", re.search(r"`pip install (\S+)`", PAGE)[1]], check=True)
    return venv / "bin/python"


@pytest.mark.parametrize("name", CHECKS)
def test_go(go_programs, name):
    CHECKS[name]([go_programs / name])


@pytest.mark.parametrize("name", CHECKS)
def test_python(python, name):
    CHECKS[name]([python, RECIPES / f"python/{name}.py"])


def test_python_example_of_the_api_page(python):
    program = re.search(r"^```python\n(.*?)^```$", PAGE, re.M | re.S)[1]
    with Cluster(1) as cluster:
        port = cluster.start().endpoints.rpartition(":")[2]
        assert run([python, "-c", program.replace("2379", port)]).stdout == b"visits: 1\nservices/web/1\n"
