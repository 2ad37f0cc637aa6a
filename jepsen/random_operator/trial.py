"""One run: a healthy deployment, the random operator, a careful operator who cleans up, and the checks."""

import json
import os
import random
import re
import resource
import shutil
import traceback

from random_operator.actions import Operator
from random_operator.oracle import SUPERSEDED
from random_operator.world import FENCED, HEARTBEAT_TIMEOUT_S, World, decode, eventually
from testbed import hold_for

SETTLE_S = 2 * HEARTBEAT_TIMEOUT_S + 2  # a new cluster may observe the old one, and then wait for its lease
ATTEMPTS = 4
REMOVED = "has been permanently removed"  # logged by the members that --force-new-cluster left behind


class Trial(Operator):
    def archives(self, site):
        """`backup mark` waits for the log, but fails at once while the archive has no base backup at all."""
        return eventually(lambda: self.mark_create(site.acked_by, self.world.auditor.ctl) or hold_for(0.5),
                          2 * SETTLE_S)

    def set_up(self):
        world = self.world
        if self.is_encrypted:
            self.keys_issue("init", "--repository", world.url)
        else:
            assert world.auditor.ctl("backup", "init", "--repository", world.url)
        self.start(self.a, self.a.nodes)
        for site in world.sites:
            site.client.start()
        assert eventually(lambda: self.a.acked or not self.a.running) and self.a.acked, "the first cluster fails"
        assert self.archives(self.a), "the first cluster does not archive"
        self.start(self.b, self.b.nodes, self.standby_flags(self.a.peer_urls))
        assert eventually(lambda: all(node.state() for node in self.b.nodes)), "the standbys do not start"
        self.faults.repository_copy()

    def operate(self, seconds):
        end_s = self.world.now() + seconds
        while self.world.now() < end_s and not self.oracle.violations:
            name = self.action_choose()
            self.world.say(f"# {name}")
            self.world.count("action", name)
            getattr(self, name)()
            hold_for(self.rng.choice([0, 0.3, 0.6, 1.5]))
            for node in self.world.nodes:
                node.reap()

    # ---- cleaning up ----

    def serving(self, timeout_s):
        """Returns a site that accepts writes, or None."""
        since_s = self.world.now()
        return eventually(lambda: next((s for s in self.world.sites if s.has_acked_since(since_s)), None), timeout_s)

    def unfence_as_told(self):
        """Returns whether a fenced cluster's advice has worked."""
        ctl = self.world.auditor.ctl
        for site in self.world.sites_refusing(FENCED):
            result = ctl("unfence", "--endpoints", site.endpoints, timeout_s=2 * SETTLE_S)
            if advice := not result and re.search(r"unfence (--supersede-timeline) (\d+)", result.text):
                self.oracle.notice(site.name, SUPERSEDED)
                result = ctl("unfence", "--endpoints", site.endpoints, *advice.groups(), timeout_s=2 * SETTLE_S)
            if result:
                return self.oracle.require(self.serving(3 * SETTLE_S), f"unfenced site {site.name} does not serve")
        return False

    def promote_as_told(self):
        def ctl(*words):
            return self.world.auditor.ctl(*words, timeout_s=SETTLE_S)
        for site in self.world.sites:
            node = site.nodes[0]
            socket = ["--socket", node.name]  # a standby that is in doubt serves nothing else
            if len(site.running) == len(site.nodes) and ctl("standby", "status", *socket):
                result = self.promote_run(site, node, [*socket, "--force"], ctl)
                if advice := not result and re.search(r"--instead-of=\w+", result.text):
                    result = self.promote_run(site, node, [*socket, "--force", advice[0]], ctl)
                if result:
                    return self.oracle.require(self.serving(3 * SETTLE_S), f"promoted {site.name} does not serve")
        return False

    def restore_as_told(self):
        """Overwrites the site that has acknowledged fewer writes. The others stay down until it serves."""
        site = min(self.a, self.c, key=lambda s: len(self.oracle.acknowledged(s.name)))
        for node in self.world.nodes:
            node.stop()
        self.wipe(site, site.nodes)
        target = []
        for node in site.nodes:
            for _ in range(ATTEMPTS):
                result = self.world.auditor.ctl("restore", *self.source, *target, *node.identity)
                advice = re.search(r"(--timeline|--revision)[ =](\d[\w-]*)", result.errors)
                if result or not advice:
                    break
                target = [*(target[:2] if advice[1] == "--revision" else []), *advice.groups()]
            if not result:
                return False
        self.start(site, site.nodes, [])
        return eventually(lambda: self.serving(0.5) or self.world.sites_refusing(FENCED), 3 * SETTLE_S)

    def recover(self):
        """Returns a site that accepts writes and archives them, or None."""
        world = self.world
        world.say("# the faults end")
        self.faults.heal()
        for site in world.sites:
            if self.is_encrypted:  # some nodes may have missed a key rotation
                self.stop(site.nodes)
            self.start(site, [node for node in site.nodes if os.path.exists(world.path(node.name))])
        remedy = "none"
        for _ in range(ATTEMPTS):
            site = self.serving(SETTLE_S)
            if site and self.archives(site) and self.demote_others(site):
                world.count("remedy", remedy)
                return site
            if not site:
                remedy = next((r.__name__ for r in (self.unfence_as_told, self.promote_as_told, self.restore_as_told)
                               if r()), None)
            if not remedy:
                break
        return None

    def demote_others(self, site):
        """Makes standbys of all old members, so that `standby lost` can see their writes. Returns whether the
        site still serves."""
        old = [(s, n) for s in self.world.sites for n in s.nodes if s is not site or REMOVED in n.log]
        for _, node in old:
            node.stop()
        old = [(s, n) for s, n in old if self.oracle.acknowledged(s.name) and os.path.exists(self.world.path(n.name))]
        for other, node in old:
            self.start(other, [node], self.standby_flags(self.world.url))
        write = site.acked
        eventually(lambda: all(not n.is_running or f"w/{write.id}" in (n.state() or {}) for _, n in old), SETTLE_S)
        return self.serving(SETTLE_S) is site

    # ---- checks ----

    def check_end(self, site):
        world, oracle = self.world, self.oracle
        world.quiesce()
        ctl = world.auditor.ctl
        oracle.require(self.archives(site), "the last cluster does not archive")
        current = self.audit()
        if not oracle.require(current, "the last cluster cannot be restored"):
            return
        oracle.check_includes("the last restore", current, site.acked.cluster.writes)
        self.check_states(world.nodes)
        if not oracle.rollbacks:
            oracle.require(ctl("backup", "verify", *self.source), "the last archive fails verification")
        lost = ctl("standby", "lost", *self.source, "-w", "json")
        if not oracle.require(lost.code in (0, 1), "`standby lost` did not finish"):
            return
        changes = [(decode(c["key"]), c.get("in_doubt")) for c in json.loads(lost.out or "[]")]
        changes = [(int(key[2:]), is_in_doubt) for key, is_in_doubt in changes if key != "head"]
        oracle.check_accounting(current, {i for i, _ in changes}, {i for i, doubt in changes if doubt}, bool(lost))

    def run(self, seconds):
        self.set_up()
        self.operate(seconds)
        if not self.oracle.violations:
            site = self.recover()
            if self.oracle.require(site, "following the messages did not lead to a working, archiving cluster"):
                self.check_end(site)
        self.world.quiesce()
        self.oracle.check_single_writer()
        self.oracle.check_revisions()


def trial_run(options, seed):
    """Runs in a process of its own. Returns a summary, and keeps the files of a failed run."""
    directory = os.path.join(options.directory, str(seed))
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory)
    rng = random.Random(seed)
    sizes = rng.choice([(1, 1), (3, 1), (3, 1), (1, 3), (3, 3)])
    traits = [name for name, share in [("lease", 0.3), ("keys", 0.4), ("rollbacks", 0.3)] if rng.random() < share]
    world = World(directory, seed, sizes, "lease" in traits, options.verbose)
    try:
        Trial(world, rng, "keys" in traits, "rollbacks" in traits).run(options.seconds)
    except Exception:
        world.oracle.violations.append(traceback.format_exc())
    finally:
        world.close()
    oracle = world.oracle
    for cluster in oracle.clusters.values():
        world.say(f"{cluster} {sorted(cluster.notices)}: from {cluster.writes[0]} to {cluster.writes[-1]}")
    with open(world.path("transcript"), "w", encoding="utf-8") as file:
        file.write("\n".join(world.transcript + oracle.violations) + "\n")
    if not oracle.violations and not options.keep:
        shutil.rmtree(directory)
    cpu_s = sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return {"seed": seed, "directory": directory, "violations": oracle.violations, "transcript": world.transcript,
            "counts": {**world.counts, **{("exception", name): n for name, n in oracle.exceptions.items()}},
            "summary": ", ".join([f"{sizes[0]}+{sizes[1]} nodes", *traits, f"{len(oracle.acknowledged())} writes in "
                                  f"{len(oracle.clusters)} epochs", f"{world.now():.0f} s", f"{cpu_s:.1f} s of CPU"])}
