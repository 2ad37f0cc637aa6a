"""The blocks of commands in the manual, and the output that it shows for them."""

import pathlib
import re

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
BLOCK = re.compile(r"^```(sh|text)\n(.*?)^```$", re.M | re.S)
# Blocks are matched too, so that their comments are not taken for headings.
HEADING_OR_BLOCK = re.compile(r"^(#+) +([^\n]+)$|^```.*?^```$", re.M | re.S)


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


def text_of(page):
    """`page` is relative to docs/. With `#anchor`, returns only that section and its subsections."""
    path, _, anchor = page.partition("#")
    text = (DOCS / path).read_text(encoding="utf-8")
    if not anchor:
        return text
    headings = [match for match in HEADING_OR_BLOCK.finditer(text) if match[1]]
    found = [match for match in headings if re.sub(r"[^\w\- ]", "", match[2]).lower().replace(" ", "-") == anchor]
    assert len(found) == 1, f"{path} has {len(found)} headings #{anchor}"
    start, level = found[0].start(), len(found[0][1])
    ends = (match.start() for match in headings if match.start() > start and len(match[1]) <= level)
    return text[start:next(ends, None)]


def steps_of(page, fill_in=str):
    """Returns the steps of a page, or of one section if `page` ends in `#anchor`."""
    steps = []
    for language, text in BLOCK.findall(fill_in(text_of(page))):
        if language == "sh":
            steps.append(Step(text))
        elif steps[-1].expected is None:
            steps[-1].expected = text
        else:  # further output of the long-running command
            next(step for step in steps if step.keeps_running).expected = text
    assert steps, f"{page} has no steps"
    return steps
