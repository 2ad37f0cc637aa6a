"""The blocks of commands in the manual, and the output that it shows for them."""

import pathlib
import re

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
BLOCK = re.compile(r"^```(sh|text)\n(.*?)^```$", re.M | re.S)


class Step:
    """One block of commands, and the output that the page shows for it, if any."""

    def __init__(self, command):
        self.command = command
        self.expected = None
        self.keeps_running = command.startswith("# third terminal")

    def check(self, output):
        """`…` in the page matches anything within a line or, on a line of its own, any number of lines."""
        pattern = "".join(r"(.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + r"\n"
                          for line in (self.expected or "").strip().split("\n"))
        assert self.expected is None or re.fullmatch(pattern, output.strip() + "\n"), \
            f"{self.command}\nprinted\n{output}\ninstead of\n{self.expected}"


def steps_of(page, fill_in=str):
    steps = []
    for language, text in BLOCK.findall(fill_in((DOCS / page).read_text())):
        if language == "sh":
            steps.append(Step(text))
        elif steps[-1].expected is None:
            steps[-1].expected = text
        else:  # further output of the long-running command
            next(step for step in steps if step.keeps_running).expected = text
    return steps
