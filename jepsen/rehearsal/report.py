"""Writes report.md, and latency.svg in the style of the manual's other plots."""

import collections
import statistics
import subprocess

from comparison import HOLDFAST
from plot import CANVAS, COLORS, TLS_COLOR

POINTS = 600


def plot(path, operations, spans):
    """Shows the Go client's writes. One that failed counts with the time that it took to do so."""
    adds = [o for o in operations if o.f == "add"]
    origin_s = adds[0].begin_s
    minutes = (adds[-1].end_s - origin_s) / 60
    step_s = max(1, minutes * 60 / POINTS)
    buckets = collections.defaultdict(list)
    for add in adds:
        buckets[(add.begin_s - origin_s) // step_s].append(add)
    rows = []
    for number, bucket in sorted(buckets.items()):
        ms, failed_ms = ([1000 * (o.end_s - o.begin_s) for o in bucket if (o.outcome == "ok") == ok] for ok in (True, False))
        rows.append(f"{number * step_s / 60:g} {statistics.median(ms) if ms else 'NaN'} {max(ms, default='NaN')} "
                    f"{max(failed_ms, default='NaN')}")
    marks = []
    for span in spans:
        begin, end = ((at_s - origin_s) / 60 for at_s in (span.begin_s, span.end_s))
        marks += [f"set object rect from {begin:g}, graph 0 to {end:g}, graph 1 behind fc rgb '#f0c3bd' fs solid noborder",
                  f"set label '{span.event.name.replace('-', ' ')}' at {begin:g}, graph 1.02 rotate by 45 font ',11'"]
    subprocess.run(["gnuplot"], text=True, check=True, input="\n".join([
        "$d << EOD", *rows, "EOD", f"{CANVAS}; set output '{path}'", *marks,
        "set tmargin 6; set rmargin 8; set logscale y; set grid y; set key below",
        f"set xrange [0:{minutes:g}]; set xlabel 'minutes'; set ylabel 'write latency in ms'",
        f"plot $d using 1:3 with lines lc rgb '{TLS_COLOR}' title 'slowest', "
        f"$d using 1:2 with lines lw 2 lc rgb '{COLORS[HOLDFAST]}' title 'median', "
        "$d using 1:4 with points pt 2 ps 0.5 lc rgb '#d0021b' title 'failed'\n"]))


def table(header, rows):
    return "".join(f"| {' | '.join(row)} |\n" for row in (header, ["---"] * len(header), *rows))


def text(summary, events, spans, periods, results):
    took = {span.event.name: f"{span.end_s - span.begin_s:.0f} s" for span in spans}
    names = list(periods[0].series) if periods else []
    return "\n".join([
        f"# Production rehearsal\n{summary}\n",
        table(["Check", "Verdict", "Details"], results),
        "![Write latency, with the events marked](latency.svg)\n",
        table(["Event", "Until healthy again"], [(e.name, took.get(e.name, "NOT COMPLETED")) for e in events]),
        "The use of resources in the second and the fourth quarter of each period:\n",
        table(["After", *names], [(p.name, *(f"{p.quarter(n, 2):.1f}, {p.quarter(n, 4):.1f}" for n in names))
                                  for p in periods])])
