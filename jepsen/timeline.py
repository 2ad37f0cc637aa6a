"""Plots a trial: its faults, processes and leaders, and the outcomes of each workload's operations.

All rows share one time axis. A red line marks a violation reported by a checker.
"""

import collections
import os
import re
from html import escape

LEFT, WIDTH, RIGHT = 120, 1200, 20  # widths of the labels, the time axis and the right margin
ROW, GAP, BARS = 16, 10, 400
COLOURS = {"ok": "#3a9d5d", "fail": "#b8b8b8", "info": "#e08a1e"}  # info: of unknown outcome
END = re.compile(r":type :(ok|fail|info)\b.*:time (\d+)")
TIME = re.compile(r":time (\d+)")
VIOLATION_LINE = re.compile(r"\b(?:line|at) (\d+)")
STYLE = """text { font: 11px sans-serif } .run { fill: #d5dbe3 } .leads { fill: #2f6db5 }
.fault { fill: #f0c3bd; stroke: #b5443a } .violation { stroke: #d0021b; stroke-width: 2 }"""


class Picture:
    def __init__(self, seconds):
        self.scale = WIDTH / max(seconds, 1)
        self.seconds = seconds
        self.y = GAP
        self.shapes = []

    def x(self, second):
        return LEFT + second * self.scale

    def name(self, text):
        self.shapes.append(f'<text x="4" y="{self.y + ROW - 4}">{escape(text)}</text>')

    def bar(self, kind, begin, end, what, top=0, height=ROW - 4):
        width = max((end - begin) * self.scale, 1)
        self.shapes.append(
            f'<rect {kind} x="{self.x(begin):.1f}" y="{self.y + top:.1f}" width="{width:.1f}" '
            f'height="{height:.1f}"><title>{escape(what)}</title></rect>')

    def text(self, second, text):
        self.shapes.append(f'<text x="{self.x(second) + 3:.1f}" y="{self.y + ROW - 6}">'
                           f'{escape(text)}</text>')

    def line(self, second, what):
        self.shapes.append(f'<line class="violation" x1="{self.x(second):.1f}" x2="{self.x(second):.1f}" '
                           f'y1="0" y2="{self.y}"><title>{escape(what)}</title></line>')

    def times(self):
        step = next(s for s in (1, 5, 10, 60, 300, 1800, 86400) if s * self.scale > 40)
        for second in range(0, int(self.seconds) + 1, step):
            self.text(second, f"{second} s")
        self.y += ROW + GAP

    def svg(self):
        size = f'width="{LEFT + WIDTH + RIGHT}" height="{self.y + GAP}"'
        return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size}>',
                          f"<style>{STYLE}</style>", '<rect width="100%" height="100%" fill="white"/>',
                          *self.shapes, "</svg>\n"])


def faults_draw(picture, events):
    """Draws the faults. Overlapping faults get separate rows."""
    picture.name("faults")
    rows = []
    for event in sorted(events):
        row = next((i for i, end in enumerate(rows) if end <= event.begin), len(rows))
        rows[row:row + 1] = [event.end]
        before, picture.y = picture.y, picture.y + row * ROW
        what = f"{event.name}: {event.what}"
        picture.bar('class="fault"', event.begin, event.end, what)
        picture.text(event.begin, event.name)
        picture.y = before
    picture.y += max(len(rows), 1) * ROW + GAP


def members_draw(picture, members):
    """Draws each member's uptime, in a dark colour while it is leader."""
    for name, spans in members.items():
        picture.name(name)
        for begin, end in spans["runs"]:
            picture.bar('class="run"', begin, end, f"{name} runs")
        for term, begin, end in spans["leaderships"]:
            picture.bar('class="leads"', begin, end, f"{name} leads in term {term}")
        picture.y += ROW
    picture.y += GAP


def ends_count(path, seconds):
    """Returns {bar: {outcome: number of operations}}."""
    bars = collections.defaultdict(collections.Counter)
    with open(path, encoding="utf-8") as history:
        for end in filter(None, map(END.search, history)):
            bars[int(int(end[2]) / 1e9 / seconds * BARS)][end[1]] += 1
    return bars


def workload_draw(picture, name, path):
    bars = ends_count(path, picture.seconds)
    most = max((sum(bar.values()) for bar in bars.values()), default=1)
    picture.name(name)
    height = 2 * ROW
    for at, bar in bars.items():
        begin = at * picture.seconds / BARS
        top = height
        for end, colour in COLOURS.items():
            share = bar[end] / most * height
            top -= share
            if share:
                picture.bar(f'fill="{colour}"', begin, begin + picture.seconds / BARS,
                            f"{name}, {begin:.1f} s: {bar[end]} {end}", top, share)
    picture.y += height + GAP


def violations_draw(picture, checked, path):
    """Marks the history lines that the checkers report."""
    at = {int(line) - 1: j for j in checked if j.verdict.isupper() for line in VIOLATION_LINE.findall(j.text)}
    with open(path, encoding="utf-8") as history:
        for number, line in enumerate(history if at else []):
            time = TIME.search(line) if number in at else None
            if time:
                picture.line(int(time[1]) / 1e9, f"{at[number].workload}: {at[number].text}")


def draw(directory, result):
    """Writes timeline.svg next to the histories."""
    picture = Picture(result["seconds"])
    picture.times()
    faults_draw(picture, result["events"])
    members_draw(picture, result["members"])
    histories = {name: os.path.join(directory, f"{name}.edn") for name in result["counts"]}
    for name, path in histories.items():
        workload_draw(picture, name, path)
    for name, path in histories.items():
        violations_draw(picture, [v for v in result["verdicts"] if v.workload == name], path)
    with open(os.path.join(directory, "timeline.svg"), "w", encoding="utf-8") as file:
        file.write(picture.svg())
