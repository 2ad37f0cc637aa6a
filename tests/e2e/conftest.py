"""Makes the shared fixtures available to every end-to-end test, fails those in which a program crashed, skips
those that emulation cannot run, and removes the files of those that pass."""

import shutil
import sys

import pytest

pytest.register_assert_rewrite("harness")

from harness import crashes  # noqa: E402
from harness.cluster import HOLDFASTD  # noqa: E402
from harness.fixtures import *  # noqa: E402, F403

HAS_FAILED = pytest.StashKey[bool]()


@pytest.fixture(scope="session")
def record_reports():
    with crashes.sanitizer_reports() as record:
        yield record


def check_crashes(record_reports):
    yield
    record_reports()
    crashes.check()


# Autouse fixtures are torn down last, after the clusters of their scope.
no_crash_in_test = pytest.fixture(check_crashes, autouse=True, name="no_crash_in_test")
no_crash_in_module = pytest.fixture(check_crashes, autouse=True, name="no_crash_in_module", scope="module")


def architecture(program):
    with open(program, "rb") as file:
        return file.read(20)[18:]  # e_machine


def pytest_runtest_setup(item):
    for mark in item.iter_markers("native"):
        if architecture(HOLDFASTD) != architecture(sys.executable):
            pytest.skip(f"QEMU {mark.args[0]}")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """pytest 7.2 keeps every tmp_path until a later session, and together they fill the disk of `make small`."""
    report = (yield).get_result()
    if report.failed:
        item.stash[HAS_FAILED] = True
    if report.when == "teardown" and HAS_FAILED not in item.stash and "tmp_path" in item.funcargs:
        shutil.rmtree(item.funcargs["tmp_path"], ignore_errors=True)
