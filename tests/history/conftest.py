"""End-to-end tests that build earlier versions from the git history, for `make soak PART=history`."""

from e2e.conftest import *  # noqa: F403
