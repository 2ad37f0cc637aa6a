"""Tests the table of make bench MODE=compare with canned results."""

import pytest

import etcd_benchmark
import plot
import render
import rows
from comparison import Comparison
from results import Results

ABOUT = {
    "machine": {"processor": "a processor", "cores": [0, 1], "kernel": "6.1",
                "file_system": "ext4"},
    "settings": {"pairs": 2, "seconds": 3, "scale": 1, "target": "leader", "date": "2026-01-02",
                 "load_average": 0.25},
    "versions": {"holdfast": "holdfastd 0.1.0", "etcd": "etcd 3.7.1"},
    "commit": "abc1234",
}


def results(*runs):
    made = Results(ABOUT)
    for system, pair, workload, metrics in runs:
        made.add(system, pair, workload, metrics)
    return made


def table_cells(text):
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines()]


def test_rows_name_existing_workloads():
    for row in (*rows.ROWS, *rows.HEADLINES):
        assert row.workload in rows.NAMES


def test_a_rate_is_better_when_higher_and_a_latency_when_lower():
    both = results(("etcd", 0, "put-64", {"ops_per_s": 1000, "p99_ms": 100}),
                   ("holdfast", 0, "put-64", {"ops_per_s": 5000, "p99_ms": 25}))
    assert Comparison(rows.row_of("put-64"), both).ratio == 5
    assert Comparison(rows.p99("put-64"), both).ratio == 4


def test_there_is_no_ratio_without_etcd_results():
    assert Comparison(rows.row_of("count"), results(("holdfast", 0, "count", {"ops_per_s": 1}))).ratio is None


def test_medians_and_spreads_are_over_all_pairs():
    c = Comparison(rows.row_of("count"), results(
        *(("etcd", p, "count", {"ops_per_s": value}) for p, value in enumerate([1, 2, 9])),
        *(("holdfast", p, "count", {"ops_per_s": value}) for p, value in enumerate([300, 200, 900]))))
    assert (c.theirs, c.ratio) == (2, 150)
    assert render.factor(c) == "**150 ×** (100–300)"


@pytest.mark.parametrize("value, text", [(12345.6, "12,346"), (123.4, "123"), (12.34, "12.3"),
                                         (0.01234, "0.0123"), (0, "0"), (None, "")])
def test_numbers_have_three_significant_digits(value, text):
    assert render.number(value) == text


def test_report_lists_measurements_and_errors():
    made = render.report(results(
        ("machine", 0, "limit", {"total_p50_ms": 0.2}),
        ("etcd", 0, "put-1", {"p50_ms": 0.9}), ("holdfast", 0, "put-1", {"p50_ms": 0.4, "errors": 2}),
        ("etcd+tls", 0, "put-1", {"p50_ms": 1.5}), ("holdfast+tls", 0, "put-1", {"p50_ms": 0.5}),
        ("holdfast", 0, "failover", {"gap_ms": 20, "errors": 7})))
    assert "Holdfast at abc1234 vs. etcd 3.7.1, 2026-01-02" in made
    assert ["put, one in flight: median latency", "0.900 ms", "0.400 ms", "**2.2 ×**", "1.50 ms", "0.500 ms",
            "**3.0 ×**"] in table_cells(made)
    assert ["write outage after kill -9 of the leader", "", "20.0 ms", ""] in table_cells(made)
    assert "the probe for one put, 0.200 ms" in made and "### Reads" not in made
    assert "Failed requests: 2 in put-1 on holdfast." in made


def test_results_of_several_invocations_are_merged():
    calls = [results(("etcd", 0, "count", {"ops_per_s": 1}),
                     ("holdfast", 0, "count", {"ops_per_s": value})) for value in (300, 500)]
    whole = Results.merged(calls)
    assert Comparison(rows.row_of("count"), whole).ratios == [300, 500]


def test_a_run_of_one_system_is_merged_only_if_its_version_matches():
    ours = Results({**ABOUT, "versions": {"holdfast": ABOUT["versions"]["holdfast"]}})
    ours.add("holdfast", 0, "join", {"join_s": 1})
    whole = Results.merged([results(("etcd", 0, "join", {"join_s": 2})), ours])
    assert Comparison(rows.row_of("join"), whole).ratio == 2
    with pytest.raises(ValueError):
        Results.merged([whole, Results({**ABOUT, "versions": {"holdfast": "another"}})])


def test_a_scaled_run_says_so():
    smaller = Results({**ABOUT, "settings": {**ABOUT["settings"], "scale": 0.1}})
    smaller.add("etcd", 0, "load", {"ops_per_s": 1})
    smaller.add("etcd", 0, "join", {"join_s": 1})
    assert "scaled by 0.1" in render.report(smaller) and "scaled by 0.1" in render.sustained_report(smaller)


def test_the_rate_of_a_growing_store_does_not_count_until_a_steady_run_replaces_it():
    title = rows.row_of("sustained-large").title
    first = results(("etcd", 0, "sustained-large", {"writes_per_s": 100, "is_growing": False}),
                    ("holdfast", 0, "sustained-large", {"writes_per_s": 900, "is_growing": True}))
    assert [title, "100/s", "900/s, growing", ""] in table_cells(render.sustained_report(first))
    assert [title, "100/s", "900/s, growing"] in table_cells(render.headlines(first))
    again = results(("holdfast", 0, "sustained-large", {"writes_per_s": 200, "is_growing": False}))
    assert [title, "100/s", "200/s", "**2.0 ×**"] in table_cells(render.sustained_report(Results.merged([first, again])))


def test_a_section_needs_each_row_on_both_systems():
    some = results(("etcd", 0, "join", {"join_s": 1}), ("holdfast", 0, "join", {"join_s": 1}),
                   ("holdfast", 0, "reboot", {"list_s": 1}))
    assert render.missing(map(rows.row_of, ("join", "reboot", "delete")), some) == ["delete", "reboot"]


def test_the_failover_section_has_no_other_workload():
    made = render.failover_report(results(
        ("etcd", 0, "failover", {"gap_ms": 1100}), ("holdfast", 0, "failover", {"gap_ms": 20}),
        ("etcd", 0, "join", {"join_s": 2}), ("holdfast", 0, "join", {"join_s": 1})))
    assert [row for row in table_cells(made) if row][2:] == [
        ["write outage after kill -9 of the leader", "1,100 ms", "20.0 ms"]]


def test_the_report_of_etcds_benchmark_is_parsed():
    report = ("Summary:\n  Total:\t2.5 secs.\n  Requests/sec:\t1.5e+03\n  0.1 [7]\t|\n  50% in 0.25 secs.\n"
              "  99% in 0.5 secs.\n  99.9% in 1 secs.\n\nError distribution:\n  [3]\ttoo many requests\n")
    assert etcd_benchmark.parse(report) == {"seconds": 2.5, "ops_per_s": 1500, "errors": {"too many requests": 3},
                                            "latency_us": {"p50": 250_000, "p99": 500_000}}


def test_plots_show_medians_of_both_systems():
    both = results(*((system, 0, "put-64", {"ops_per_s": rate, "p50_ms": 5, "p99_ms": 17})
                     for system, rate in (("etcd", 900), ("holdfast", 4500))))
    assert '64 in flight" 5.00 NaN' in plot.throughput_script(both, "a.svg")
    assert "2 5\n100 17\n" in plot.latency_script(both, "a.svg")
    alone = results(("machine", 0, "limit", {"total_p50_ms": 0.2}))
    assert plot.throughput_script(alone, "a.svg") is None
    assert plot.latency_script(alone, "a.svg") is None


def test_only_text_between_the_markers_is_replaced():
    document = f"before\n{render.BEGIN}\nold\n{render.END}\nafter\n"
    once = render.replaced(document, "new\n")
    assert once == f"before\n{render.BEGIN}\n\nnew\n\n{render.END}\nafter\n"
    assert render.replaced(once, "new\n") == once
    with pytest.raises(ValueError):
        render.replaced("no markers", "new")


def test_workloads_are_chosen_by_name_or_group():
    assert rows.chosen("") == set(rows.NAMES)
    assert rows.chosen("put-1, count") == {"put-1", "count"}
    assert rows.chosen("long") == set(rows.LONG)
    with pytest.raises(rows.UnknownWorkload):
        rows.chosen("put-2")
