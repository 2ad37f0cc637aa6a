"""The documented lists must match the programs. Run `make compatibility` when this fails."""

import os

import pytest

from harness.cluster import BUILD, run

SCRIPTS = os.path.join(os.path.dirname(__file__), "..", "interop", "compatibility")


@pytest.mark.parametrize("script", ["table", "flags"])
def test_the_document_is_up_to_date(script):
    run([os.path.join(SCRIPTS, script), "--build", BUILD, "--check"])
