"""Stores the raw results of a run in one file, and computes summaries from them.

    {"about": {...}, "runs": [{"system", "pair", "workload", "figures": {...}, "raw": {...}}]}
"""

import json
import os
import statistics

import rows


class Results:
    def __init__(self, about, runs=None, path=None):
        self.about = about
        self.runs = runs if runs is not None else []
        self.path = path

    @staticmethod
    def read(path):
        with open(path, encoding="utf-8") as file:
            stored = json.load(file)
        return Results(stored["about"], stored["runs"])

    @staticmethod
    def merged(parts):
        """Merges the results of several invocations, keeping the metadata of the first. A sustained workload
        has only one run, so a later one replaces it."""
        whole = Results(parts[0].about)
        for part in parts:
            if not part.about["versions"].items() <= whole.about["versions"].items():
                raise ValueError("cannot merge results from different versions")
            repeated = {(r["system"], r["workload"]) for r in part.runs if r["workload"] in rows.GROUPS["sustained"]}
            whole.runs = [r for r in whole.runs if (r["system"], r["workload"]) not in repeated]
            # Renumber the pairs, as if they came from a single invocation.
            first = 1 + max((r["pair"] for r in whole.runs), default=-1)
            whole.runs += [{**r, "pair": first + r["pair"]} for r in part.runs]
        return whole

    def add(self, system, pair, workload, metrics, raw=None):
        self.runs.append({"system": system, "pair": pair, "workload": workload,
                          "figures": metrics, "raw": raw})
        self.save()

    def save(self):
        """Called after each run, so that an interrupted comparison keeps its results."""
        if self.path is None:
            return
        with open(self.path + ".new", "w", encoding="utf-8") as file:
            json.dump({"about": self.about, "runs": self.runs}, file, indent=1)
            file.write("\n")
        os.replace(self.path + ".new", self.path)

    def of(self, workloads):
        return Results(self.about, [r for r in self.runs if r["workload"] in workloads])

    def values(self, system, workload, metric):
        return [r["figures"][metric] for r in self.runs
                if r["system"] == system and r["workload"] == workload and metric in r["figures"]]

    def median(self, system, workload, metric):
        """Returns the median, or None."""
        found = self.values(system, workload, metric)
        return statistics.median(found) if found else None

    def by_pair(self, system, workload, metric):
        """Returns {pair: median}, since a pair may have several runs."""
        pairs = {}
        for r in self.runs:
            if r["system"] == system and r["workload"] == workload and metric in r["figures"]:
                pairs.setdefault(r["pair"], []).append(r["figures"][metric])
        return {pair: statistics.median(found) for pair, found in pairs.items()}
