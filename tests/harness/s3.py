"""versitygw, an S3-compatible server that verifies signatures. Building it needs Go."""

import os
import pathlib
import subprocess

SERVER = "github.com/versity/versitygw/cmd/versitygw@v1.8.0"
KEYS = {"AWS_ACCESS_KEY_ID": "holdfast", "AWS_SECRET_ACCESS_KEY": "a secret/with+signs"}
PROGRAM = pathlib.Path("build/peers/versitygw").resolve()


def build():
    subprocess.run(["go", "install", SERVER], check=True,
                   env={**os.environ, "GOBIN": str(PROGRAM.parent), "GOFLAGS": "-mod=mod"})


def command(root, address, *flags):
    """Creates a bucket named "bucket" below root, and returns the command that serves it."""
    for directory in ("data/bucket", "attributes", "versions"):
        (root / directory).mkdir(parents=True)
    return [PROGRAM, "--access", KEYS["AWS_ACCESS_KEY_ID"], "--secret", KEYS["AWS_SECRET_ACCESS_KEY"],
            "--port", address, "--quiet", *flags,
            "posix", "--sidecar", root / "attributes", "--versioning-dir", root / "versions", root / "data"]
