"""Makes the shared fixtures available to every end-to-end test, and skips those that emulation cannot run."""

import sys

import pytest

pytest.register_assert_rewrite("harness")

from harness.cluster import HOLDFASTD  # noqa: E402
from harness.fixtures import *  # noqa: E402, F403


def architecture(program):
    with open(program, "rb") as file:
        return file.read(20)[18:]  # e_machine


def pytest_runtest_setup(item):
    for mark in item.iter_markers("native"):
        if architecture(HOLDFASTD) != architecture(sys.executable):
            pytest.skip(f"QEMU {mark.args[0]}")
