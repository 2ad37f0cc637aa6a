#!/usr/bin/env -S PYTHONPATH=tests build/venv/bin/python -B
"""Saves in `data` the sites of harness/rc1.py that it lacks. Their keys are generated for them, and protect nothing."""

import os

from harness.rc1 import CREDENTIALS, SITES
from harness.saved import DATA, SavedSite

if __name__ == "__main__":
    os.environ.update(CREDENTIALS)
    for name, write in SITES.items():
        if not (path := DATA / f"rc1-{name}.tar.xz").exists():
            with SavedSite() as site:
                write(site)
                site.save(path)
