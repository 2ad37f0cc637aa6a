"""Earlier versions of Holdfast, built from the git history. Tests that use them belong in tests/history."""

import functools
import os
import subprocess

from harness.cluster import Node, run

RC1, RC2 = "665c5eef", "dc837811"


class Version:
    """The programs of a commit. The first use builds them, which takes a minute or two."""

    def __init__(self, commit):
        self.commit = commit

    @functools.cached_property
    def directory(self):
        return subprocess.check_output(["tools/make/old-build", self.commit], text=True).strip()

    @property
    def holdfastd(self):
        return os.path.join(self.directory, "holdfastd")

    @property
    def holdfastctl(self):
        return os.path.join(self.directory, "holdfastctl")

    def node_class(self, base=Node):
        """Returns a subclass of `base` that runs this version, and passes it no flag that it does not know."""
        has_sizing = base.sizing_flags[0].encode() in run([self.holdfastd, "--help"]).stdout
        return type(base.__name__, (base,), {"program": self.holdfastd, "archive_flags": [],
                                             "sizing_flags": base.sizing_flags if has_sizing else []})

    def ctl(self, *arguments, **options):
        return run([self.holdfastctl, *arguments], **options)
