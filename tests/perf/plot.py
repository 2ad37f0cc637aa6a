"""Draws the plots in docs/performance.md with gnuplot."""

import shutil
import subprocess

import rows
from comparison import ETCD, HOLDFAST, Comparison

PERCENTILES = (("p50_ms", 50), ("p90_ms", 90), ("p99_ms", 99), ("p999_ms", 99.9))
CURVES = ("kubernetes-64", "put-64")
BARS = ("kubernetes", "kubernetes-64", "kubernetes-large", "put-64", "put-1000", "txn-64", "get-1000",
        "get-1000-connections", "range-10000", "keep-alive")
CANVAS = "set terminal svg size 820,420 font 'sans-serif,13' background 'white'; set border 3; set tics nomirror"
COLORS = {ETCD: "#909090", HOLDFAST: "#2060a0"}
NAMES = {ETCD: "etcd", HOLDFAST: "Holdfast"}
TLS_COLOR = "#8fb8e0"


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


def draw(results, directory):
    """Writes the plots for which there are enough results; returns their names."""
    made = []
    for name, script_of in (("performance-throughput.svg", throughput_script),
                            ("performance-latency.svg", latency_script)):
        script = script_of(results, f"{directory}/{name}")
        if script:
            subprocess.run(["gnuplot"], input=script, text=True, check=True)
            made.append(name)
    return made
