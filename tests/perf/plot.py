"""Draws the plots in docs/performance.md with gnuplot."""

import functools
import shutil
import subprocess

import rows
import steady
from comparison import ETCD, HOLDFAST, Comparison

PERCENTILES = (("p50_ms", 50), ("p90_ms", 90), ("p99_ms", 99), ("p999_ms", 99.9))
CURVES = ("kubernetes-64", "put-64")
BARS = ("kubernetes", "kubernetes-64", "kubernetes-large", "put-64", "put-1000", "txn-64", "get-1000",
        "get-1000-connections", "range-10000", "keep-alive")
CANVAS = "set terminal svg size 820,420 font 'sans-serif,13' background 'white'; set border 3; set tics nomirror"
COLORS = {ETCD: "#909090", HOLDFAST: "#2060a0"}
NAMES = {ETCD: "etcd", HOLDFAST: "Holdfast"}
TLS_COLOR = "#8fb8e0"
SAMPLES_PER_RATE = 4


def is_available():
    return shutil.which("gnuplot") is not None


def latency_script(results, path):
    """Plots percentiles by their number of nines, to spread out the tail."""
    blocks, curves = [], []
    for workload in CURVES:
        for system in (ETCD, HOLDFAST):
            points = [(p, results.median(system, workload, f)) for f, p in PERCENTILES]
            points = [(p, ms) for p, ms in points if ms]
            if not points:
                continue
            name = f"$d{len(blocks)}"
            lines = "\n".join(f"{100 / (100 - p):g} {ms:g}" for p, ms in points)
            blocks.append(f"{name} << EOD\n{lines}\nEOD")
            dash = 1 + CURVES.index(workload)
            curves.append(f"{name} with linespoints dt {dash} lc rgb '{COLORS[system]}' lw 2 "
                          f'title "{NAMES[system]}: {rows.row_of(workload).title}"')
    if not curves:
        return None
    return "\n".join([
        *blocks, f"{CANVAS}; set output '{path}'",
        "set logscale xy; set grid; set key below vertical maxcols 1 Left reverse height 1",
        "set ylabel 'latency in ms (lower is better)'; set xlabel 'percentile'",
        "set xtics ('50' 2, '90' 10, '99' 100, '99.9' 1000)",
        "plot " + ", \\\n  ".join(curves)]) + "\n"


def throughput_script(results, path):
    """Plots Holdfast's throughput as a multiple of etcd's, which fits all workloads on one scale."""
    lines = []
    for row in map(rows.row_of, BARS):
        plain, tls = (Comparison(row, results, tls).ratio for tls in (False, True))
        if plain:
            lines.append(f'"{row.title}" {plain:.2f} {f"{tls:.2f}" if tls else "NaN"}')
    if not lines:
        return None
    data = "\n".join(lines)
    bars = [f"$d using {column}:0:(0):{column}:($0{top:+}):($0{top + 0.38:+.2f}):ytic(1) with boxxyerror "
            f"lc rgb '{color}' title '{title}', "
            f"$d using {column}:($0{top + 0.19:+.2f}):(sprintf('%.1f', ${column})) with labels left font ',11' "
            "offset 0.3,0 notitle"
            for column, top, color, title in ((2, -0.38, COLORS[HOLDFAST], "plaintext"), (3, 0, TLS_COLOR, "TLS"))]
    return "\n".join([
        f"$d << EOD\n{data}\nEOD", f"{CANVAS}; set output '{path}'",
        "set style fill solid noborder; set grid x; set key right top; set ytics scale 0",
        f"set xlabel 'throughput as a multiple of etcd’s'; set xrange [0:*]; set yrange [{len(lines) - 0.4}:-0.6]",
        "set offsets 0, 1, 0, 0; set arrow from 1, graph 0 to 1, graph 1 nohead front",
        "set tmargin 2; set label 'etcd' at 1, graph 1 center offset 0,0.7",
        "plot " + ", ".join(bars)]) + "\n"


def series_of(raw):
    """Returns the points of each panel. Only holdfast-bench reports its latency over time."""
    samples = [steady.Sample(*sample) for sample in raw["samples"]]
    steps = [*samples[:-SAMPLES_PER_RATE:SAMPLES_PER_RATE], samples[-1]]
    return {"writes per second": [(b.time_s, steady.rate(a, b)) for a, b in zip(steps, steps[1:])],
            "slowest request in ms": [(i + 1, us / 1000) for i, us in enumerate(raw.get("max_us_by_second", ())) if us],
            "size of the store in MB": [(s.time_s, s.size_bytes / 1e6) for s in samples]}


def over_time_script(workload, results, path):
    """Plots the rate, the latency and the size above each other."""
    runs, blocks, panels = results.of([workload]).runs, [], {}
    for run in runs:
        for label, points in series_of(run["raw"]).items():
            if points:
                name = f"$d{len(blocks)}"
                blocks.append("\n".join([f"{name} << EOD", *(f"{x:g} {y:g}" for x, y in points), "EOD"]))
                panels.setdefault(label, []).append(
                    f"{name} with lines lc rgb '{COLORS[run['system']]}' lw 2 title '{NAMES[run['system']]}'")
    if not panels:
        return None
    title = rows.row_of(workload).title.replace("`", "")  # gnuplot would run it as a command
    return "\n".join([
        *blocks, f"{CANVAS.replace(',420', ',620')}; set output '{path}'",
        f'set multiplot layout {len(panels)},1 title "{title}"',
        "set grid; set lmargin 12; set rmargin 16; set key at screen 1, graph 1; set format x '%g s'",
        f"set xrange [0:{max(run['raw']['seconds'] for run in runs):g}]; set yrange [0:*]",
        *(f"set ylabel '{label}'; plot {', '.join(curves)}; unset key" for label, curves in panels.items()),
        "unset multiplot"]) + "\n"


def over_time(workloads):
    return {f"performance-{name}.svg": functools.partial(over_time_script, name) for name in workloads}


SHORT = {"performance-throughput.svg": throughput_script, "performance-latency.svg": latency_script}
SUSTAINED = over_time(("sustained-small", "sustained-kubernetes", "sustained-large"))
ALL = SHORT | over_time(w.name for w in rows.SUSTAINED if w.compact_every_s)


def draw(plots, results, directory):
    """Writes those of the plots for which there are enough results; returns their names."""
    made = []
    for name, script_of in plots.items():
        script = script_of(results, f"{directory}/{name}")
        if script:
            subprocess.run(["gnuplot"], input=script, text=True, check=True)
            made.append(name)
    return made
