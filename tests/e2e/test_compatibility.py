"""The documented lists must match the programs. Run `make compatibility` when this fails."""

import os

from harness.cluster import BUILD, run

SCRIPTS = os.path.join(os.path.dirname(__file__), "..", "interop", "compatibility")


def test_the_document_is_up_to_date():
    run([os.path.join(SCRIPTS, "table"), "--build", BUILD, "--check"])
