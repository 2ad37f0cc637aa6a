"""Runs etcd's own load generator, `benchmark`, which uses the Go client."""

import os
import re

import load

PROGRAM = os.path.join("build", "peers", "benchmark")


def parse(report):
    """Returns the figures under the names that holdfast-bench gives them."""
    def figure(label):
        found = re.search(rf"{label}\s+(\d[\d.e+-]*)", report)
        if not found:
            raise load.Aborted(f"{PROGRAM} did not report {label!r}:\n{report}")
        return float(found[1])

    errors = re.findall(r"\[(\d+)\]\s+(.*)", report.partition("Error distribution:")[2])
    return {"seconds": figure("Total:"), "ops_per_s": figure("Requests/sec:"),
            "latency_us": {f"p{percent}": 1e6 * figure(f" {percent}% in") for percent in (50, 99)},
            "errors": {text: int(count) for count, text in errors}}


def run(cluster, node, workload, watch=None):
    """The program takes a number of requests instead of a duration, so a first run estimates the rate."""
    def once(total, words, watch=None):
        command = [PROGRAM, f"--endpoints={node.client_url}", *cluster.system.transport.client_flags, "--precise",
                   f"--conns={workload.connections}", f"--clients={workload.connections * workload.in_flight}",
                   f"--total={total}", *words]
        return load.finish(load.spawn(command), load.UNTIL_DONE_S, watch, parse)

    if workload.bench == "range":
        cluster.control(node, "put", "key", "v" * workload.value_bytes)
        words = first_words = ["range", "key"]
    else:
        words = ["put", f"--key-space-size={workload.keys}", f"--val-size={workload.value_bytes}"]
        first_words = [*words, "--sequential-keys"]
    rate = once(2 * workload.keys, first_words)["ops_per_s"]
    return once(max(workload.keys, round(rate * workload.seconds)), words, watch)
