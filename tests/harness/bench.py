"""Runs holdfast-bench alongside a scenario that is being measured."""

import json
import os
import signal
import subprocess

from harness.cluster import BUILD

BENCH = os.path.join(BUILD, "holdfast-bench")


class Bench:
    """A running holdfast-bench. As a context manager, it kills the process on exit."""

    def __init__(self, endpoint, workload, *flags):
        self.process = subprocess.Popen(
            [BENCH, "--endpoints", endpoint, "--quiet", "--json=-", *map(str, flags), workload],
            stdout=subprocess.PIPE)

    def is_running(self):
        return self.process.poll() is None

    def result(self):
        found = json.loads(self.process.communicate()[0])
        assert found["operations"] > 0, found["errors"]
        return found

    def stop(self):
        """Stops the run and returns the result so far."""
        self.process.send_signal(signal.SIGINT)
        return self.result()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


def p99_ms(found):
    return f"p99 {found['latency_us']['p99'] / 1000:.1f} ms"
