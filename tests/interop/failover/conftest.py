"""Builds application.go with the client in tests/interop/go.mod, or the version in $ETCD_CLIENT, such as v3.5.37."""

import os
import pathlib
import shutil
import subprocess

import pytest

HERE = pathlib.Path(__file__).resolve().parent


def go(directory, *arguments):
    subprocess.run(["go", *arguments], cwd=directory, env={**os.environ, "CGO_ENABLED": "0"}, check=True)


@pytest.fixture(scope="session")
def program(tmp_path_factory):
    out = tmp_path_factory.mktemp("application")
    if version := os.environ.get("ETCD_CLIENT"):
        shutil.copy(HERE / "application.go", out)
        go(out, "mod", "init", "application")
        go(out, "get", f"go.etcd.io/etcd/client/v3@{version}")
        go(out, "build", "-mod=mod", "-trimpath", "-o", out / "application")
    else:
        go(HERE, "build", "-mod=readonly", "-trimpath", "-o", out / "application")
    return out / "application"
