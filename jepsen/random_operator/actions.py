"""What the operator does. Each action follows the documentation loosely: it may skip a precaution, pick the
wrong site, or be interrupted. Whenever a command exits 0, its claim is checked."""

import datetime
import os
import pathlib
import re
import shutil
import signal
import subprocess

from harness.backup import issue_recovery_key
from random_operator.faults import Faults
from random_operator.oracle import HISTORY_REVISIONS, KEPT_REVISIONS, PROMOTED, SUPERSEDED, SWITCHED
from random_operator.world import FENCED, HEARTBEAT_TIMEOUT_S, OVERRIDES, STANDBY, eventually
from testbed import hold_for

IMPATIENCE_S = 8  # after which the operator presses Ctrl-C
ACTIONS = {}  # name: weight


def action(weight):
    def register(function):
        ACTIONS[function.__name__] = weight
        return function
    return register


def number_in(pattern, text):
    found = re.search(pattern, text)
    return int(found[1]) if found else None


class Operator:
    def __init__(self, world, rng, is_encrypted, has_rollbacks):
        self.world, self.rng, self.oracle = world, rng, world.oracle
        self.is_encrypted, self.has_rollbacks = is_encrypted, has_rollbacks
        self.faults = Faults(world, rng)
        self.a, self.b, self.c = world.sites
        self.marks = {}  # name: revision
        self.snapshots = []
        self.snapshot_restores = 0
        self.is_rotating = False

    # ---- choices ----

    def chance(self, probability):
        return self.rng.random() < probability

    def some(self, nodes):
        """Usually all of them."""
        return nodes if self.chance(0.75) else self.rng.sample(nodes, self.rng.randint(1, len(nodes)))

    def node_of(self, site):
        return self.rng.choice(site.running or site.nodes)

    def primary(self):
        """Returns the site that acknowledged the last write."""
        return max(self.world.sites, key=lambda site: site.acked.acked_s if site.acked else 0)

    def usually(self, site):
        return site if self.chance(0.8) else self.rng.choice(self.world.sites)

    def standby_site(self):
        """Returns a site with running standbys, if there is one."""
        return self.rng.choice(self.world.sites_refusing(STANDBY) or self.world.sites)

    def action_choose(self):
        """Any action is possible, but those that can change something are more likely."""
        world, weights = self.world, dict(ACTIONS)
        is_down = not self.primary().has_acked_since(world.now() - 2)
        for names, factor in [
                (["promote", "switch"], 1.5 if world.sites_refusing(STANDBY) else 0.2),
                (["unfence"], 2 if world.sites_refusing(FENCED) else 0.2),
                (["demote"], 0.5 if world.sites_refusing(STANDBY) else 2),
                (["start_with_stale_flags", "promote", "unfence", "restore"], 2 if is_down else 1),
                (["crash", "mark", "snapshot", "switch"], 0.3 if is_down else 1),
                (["rotate_keys"], self.is_encrypted), (["roll_repository_back"], self.has_rollbacks)]:
            weights.update({name: weights[name] * factor for name in names})
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def target(self):
        """Returns the flags for a recovery target."""
        write = self.rng.choice(self.oracle.acknowledged())
        moment = datetime.datetime.fromtimestamp(self.world.began_wall_s + write.acked_s + 0.05, datetime.UTC)
        return self.rng.choice([[], [], ["--revision", write.revision], ["--mark", self.rng.choice(list(self.marks))],
                                ["--time", moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")]])

    # ---- tools ----

    @property
    def source(self):
        return ["--repository", self.world.url, f"--cluster={self.world.cluster_id:016x}",
                *(["--keys", "tools.keys"] if self.is_encrypted else [])]

    def ctl(self, site, *words):
        """Runs a command at a site, and sometimes interrupts it."""
        if self.chance(0.12):
            return site.terminal.ctl(*words, timeout_s=10 ** self.rng.uniform(-2.2, 0),
                                     interrupt=self.rng.choice([signal.SIGINT, signal.SIGKILL]))
        return site.terminal.ctl(*words, timeout_s=IMPATIENCE_S)

    def keys_issue(self, *words):
        """Runs a `backup` command that prints a recovery key."""
        path = pathlib.Path(self.world.directory)
        self.world.say(f"$ holdfastctl backup {' '.join(words)}")
        code, output = issue_recovery_key(
            [*words, "--keys", path / "members.keys", "--standby-keys", path / "standby.keys"], path / "recovery.key")
        self.oracle.require(code == 0, f"backup {words[0]} failed: {output}")
        self.keys_combine()

    def keys_combine(self):
        path = pathlib.Path(self.world.directory)
        (path / "tools.keys").touch(0o600)
        (path / "tools.keys").write_text((path / "recovery.key").read_text() + (path / "members.keys").read_text())

    def start(self, site, nodes, flags=None):
        """Without `flags`, each node keeps those of its last start."""
        for node in nodes:
            node.flags = node.flags if flags is None else list(flags)
            if any(flag.startswith(OVERRIDES) for flag in node.flags):
                self.oracle.notice(site.name, SUPERSEDED)
            if "--force-new-cluster" in node.flags:
                self.oracle.discards[site.name].append(self.world.now())
            site.refusals.pop(node, None)
            node.start([*self.world.node_flags, *self.key_flags(node)])

    def key_flags(self, node):
        if not self.is_encrypted:
            return ["--backup-keys=none"]
        if any(flag.startswith("--standby-of") for flag in node.flags):
            return ["--backup-keys=standby.keys", "--standby-allow-no-auth"]
        decrypts = "--force-new-cluster" in node.flags and self.chance(0.7)
        return ["--backup-keys=tools.keys" if decrypts else "--backup-keys=members.keys"]

    def stop(self, nodes):
        number = self.rng.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM])
        for node in nodes:
            node.stop(number)

    def wipe(self, site, nodes):
        for node in nodes:
            node.wipe()
            self.world.say(f"{node.name}: disk wiped")
        if len(nodes) == len(site.nodes):
            self.oracle.pending.pop(site.name, None)  # a promotion that failed excuses no later cluster
        self.oracle.discards[site.name].append(self.world.now())

    def standby_flags(self, source):
        return [f"--standby-of={source}", f"--archive-cluster={self.world.cluster_id:016x}"]

    def override(self, probability):
        """Sometimes returns the flag that supersedes the current timeline, or an earlier one."""
        number = max(1, self.world.timeline_number() - self.chance(0.2))
        return [f"--supersede-timeline={number}"] if self.chance(probability) else []

    def watch(self, site, what):
        """Waits a little to see whether a cluster that was just started accepts writes. Returns it if so,
        unless it had done that before."""
        def outcome():
            if site.has_acked_since(began_s):
                return "serves"
            if not site.running:
                return "exits"
            return "is fenced" if site in self.world.sites_refusing(FENCED) else None
        began_s = self.world.now()
        timeout_s = self.rng.choice([1, HEARTBEAT_TIMEOUT_S + 3, HEARTBEAT_TIMEOUT_S + 3])
        self.world.count(what, eventually(outcome, timeout_s) or "still waits")
        self.check_states(site.nodes)
        return site.acked.cluster if site.acked and site.acked.cluster.began_s > began_s else None

    # ---- checking claims ----

    def check_states(self, nodes):
        for node in nodes:
            if state := node.is_running and node.state():
                self.oracle.check_state(f"{node.name} at {self.world.now():.1f} s", state)

    def restored_revision(self, result, target):
        revision = number_in(r"Restored +revision (\d+)", result.out)
        wanted = target[1] if "--revision" in target else self.marks[target[1]] if "--mark" in target else revision
        self.oracle.require(revision == wanted, f"restore {target} reported revision {revision}, not {wanted}")
        return revision

    def auditor_state(self):
        """Starts the restored auditor, without a repository, and returns its keys."""
        def read():
            nonlocal state
            state = auditor.state()
            return state is not None or not auditor.is_running
        auditor, state = self.world.auditor, None
        auditor.start([])
        eventually(read)
        auditor.wipe()
        self.oracle.require(state is not None, "a restored directory does not start")
        return state or {}

    def audit(self, target=()):
        """Restores the archive where no fault interferes. Returns the IDs of its writes, or None."""
        auditor = self.world.auditor
        auditor.wipe()
        result = auditor.ctl("restore", *self.source, *target, *auditor.identity)
        if advice := re.search(r"is fenced.* (--timeline) (\S+)", result.errors):
            result = auditor.ctl("restore", *self.source, *advice.groups(), *auditor.identity)
        if not result:
            return None
        return self.oracle.check_restore(f"the restore at {self.world.now():.1f} s", self.auditor_state(),
                                         self.restored_revision(result, target))

    def audit_promised(self, command, number, target=(), writes=()):
        """A command that began at timeline `number` has claimed that this restore works."""
        ids = self.audit(target)
        if self.world.timeline_number() == number and self.oracle.require(
                ids is not None, f"{command} succeeded, but the restore at {self.world.now():.1f} s failed"):
            self.oracle.check_includes(f"the restore after {command}", ids, writes)

    def mark_create(self, node, run):
        name = f"mark{len(self.world.transcript)}"
        result = run("backup", "mark", name, "--endpoints", node.endpoint, *self.source)
        if result:
            self.marks[name] = number_in(r"at revision (\d+)", result.out)
        return name if result else None

    # ---- machines and flags ----

    @action(3)
    def crash(self):
        self.stop(self.some(self.usually(self.primary()).nodes))

    @action(4)
    def start_with_stale_flags(self):
        sites = [site for site in self.world.sites if len(site.running) < len(site.nodes)]
        for site in self.rng.sample(sites, min(len(sites), self.rng.randint(1, 2))):
            self.start(site, self.some(site.nodes))

    @action(2)
    def restart_with_original_flags(self):
        site = self.rng.choice(self.world.sites)
        nodes = self.some(site.nodes)
        self.stop(nodes)
        self.start(site, nodes, self.standby_flags(self.a.peer_urls) if site is self.b else [])

    @action(3)
    def wipe_and_start(self):
        site = self.rng.choice(self.world.sites)
        nodes = self.some(site.nodes)
        self.wipe(site, nodes)
        self.start(site, nodes, [] if site is not self.b and self.chance(0.6) else None)
        advice = eventually(lambda: re.search(r"--start-over=\w+:\d+", "".join(node.log for node in nodes)), 1.5)
        if advice and self.chance(0.4):
            self.stop(nodes)
            self.start(site, nodes, [advice[0]])
            self.watch(site, "--start-over")

    @action(2)
    def start_from_old_copies(self):
        """Only the archive can reveal that they are old, so it has to be reachable, and to have a later write."""
        def restart(change):
            nodes = site.running
            self.stop(site.nodes)
            for path in paths:
                change(path)
            self.start(site, nodes)

        def put_back(path):
            shutil.rmtree(path)
            os.rename(f"{path}.copy", path)
            self.oracle.discards[site.name].append(self.world.now())  # the members serve until they are stopped
        site = self.primary()
        paths = [path for node in site.nodes if os.path.exists(path := self.world.path(node.name))]
        self.faults.heal()
        restart(lambda path: subprocess.run(["cp", "-a", path, f"{path}.copy"], check=True))
        copied_s = self.world.now()
        write = eventually(lambda: site.has_acked_since(copied_s) and site.acked, IMPATIENCE_S)
        if write and write.id in (eventually(lambda: {write.id} & (self.audit() or set()), 3) or ()):
            restart(put_back)
            self.watch(site, "old copies")
            hold_for(1)
        for path in paths:
            shutil.rmtree(f"{path}.copy", ignore_errors=True)

    @action(6)
    def demote(self):
        primary = self.primary()
        site = self.usually(self.rng.choice([s for s in self.world.sites if s is not primary]))
        is_reachable = primary is not self.c and primary is not site and site is not self.c
        nodes = self.some(site.nodes)
        self.stop(nodes)
        self.start(site, nodes, self.standby_flags(
            primary.peer_urls if is_reachable and self.chance(0.7) else self.world.url))

    @action(4)
    def force(self):
        site = self.usually(self.primary())
        node = self.rng.choice(site.nodes)
        self.stop([node])
        hold_for(self.rng.choice([0, 2]))  # it may fall behind the archive
        self.stop(site.nodes if self.chance(0.85) else [])
        if self.chance(0.3):
            self.ctl(site, "recover", "plan", node.name, *[w for w in self.source if "--cluster" not in w])
        if site is self.b and not os.path.exists(self.world.path(f"{node.name}/member/identity")):
            return  # it would bootstrap a cluster with another ID
        archived = self.audit()
        self.start(site, [node], ["--force-new-cluster", *self.override(0.25)])
        forced = self.watch(site, "--force-new-cluster")
        if forced and archived and site.acked_by is node:
            self.oracle.check_forced(forced, archived)

    # ---- restores ----

    @action(5)
    def restore(self):
        site, target = self.rng.choice([self.a, self.c]), self.target()
        if self.chance(0.5):
            self.stop(self.primary().nodes)
        nodes = self.some(site.nodes)
        self.stop(nodes)
        if self.chance(0.9):
            self.wipe(site, nodes)
        revisions = {}
        for node in nodes:
            if result := self.ctl(site, "restore", *self.source, *target, *node.identity):
                revisions[node] = self.restored_revision(result, target)
        self.start(site, nodes, self.override(0.3))
        restored = self.watch(site, "restored cluster")
        if restored and len(revisions) == len(site.nodes):
            self.oracle.check_start(restored, revisions.values())

    @action(3)
    def test_restore(self):
        target = self.target()
        archived = self.audit() if "--time" in target else None
        ids = self.audit(target)
        if archived and ids is not None:
            target_s = datetime.datetime.fromisoformat(target[1]).timestamp() - self.world.began_wall_s
            self.oracle.check_time(f"the restore to {target_s:.2f} s", ids, target_s, archived)

    @action(2)
    def snapshot(self):
        site = self.usually(self.primary())
        name = f"snapshot{len(self.world.transcript)}.db"
        if self.ctl(site, "snapshot", "save", name, "--endpoints", self.node_of(site).endpoint):
            self.snapshots.append(name)
            auditor = self.world.auditor
            auditor.wipe()
            if self.oracle.require(auditor.ctl("snapshot", "restore", name, *auditor.identity), f"{name} is invalid"):
                self.oracle.check_state(name, self.auditor_state())
        if self.snapshots and self.chance(0.6):
            site, name = self.rng.choice([self.a, self.c]), self.rng.choice(self.snapshots)
            self.snapshot_restores += 1
            self.wipe(site, site.nodes)
            for node in site.nodes:
                self.ctl(site, "snapshot", "restore", name, *node.identity,
                         f"--bump-revision={HISTORY_REVISIONS << self.snapshot_restores}")
            self.start(site, site.nodes, self.override(0.5))
            self.watch(site, "restored snapshot")

    # ---- failover ----

    def promote_run(self, site, node, flags, run):
        self.oracle.notice(site.name, PROMOTED)
        if "--keep-revisions" in flags:
            self.oracle.notice(site.name, KEPT_REVISIONS)
        result = run("standby", "promote", *flags)
        if result and "may still be taking writes" not in result.errors:
            self.oracle.assurances.append((site.name, self.world.now()))
        if result and (state := node.state()):
            self.oracle.check_state(f"promoted {node.name}", state)
            revision = number_in(r"up to (?:at least )?revision (\d+)", result.out)
            self.oracle.require(
                revision in {r for _, r in state.values()} or all(w.revision != revision for w in self.oracle.acknowledged()),
                f"promoted {node.name} lacks revision {revision}, which it reported")
        return result

    @action(6)
    def promote(self):
        old, site = self.primary(), self.usually(self.standby_site())
        if self.chance(0.4):
            self.stop(old.nodes)
        elif self.chance(0.6):
            self.faults.partition(old)
            if self.chance(0.6):
                self.faults.repository_fault(old)
        flags = [flag for flag, probability in [
            ("--force", 0.4), ("--old-members-stopped", 0.8), ("--without-archive", 0.25), ("--keep-revisions", 0.1),
            (f"--instead-of={self.rng.choice(self.world.nodes).member}", 0.1)] if self.chance(probability)]
        if "--without-archive" in flags and self.chance(0.6):
            self.faults.repository_fault(site)
        node = self.node_of(site)
        flags += self.rng.choice([["--endpoints", node.endpoint], ["--socket", node.name]])
        self.promote_run(site, node, flags, lambda *words: self.ctl(site, *words))

    @action(5)
    def switch(self):
        old, site = self.usually(self.primary()), self.standby_site()
        node, began_s = self.node_of(site), self.world.now()
        self.oracle.notice(site.name, SWITCHED)
        result = self.ctl(site, "standby", "switch", "--endpoints", node.endpoint, "--from", old.endpoints)
        if result and (state := node.state()):
            ids = self.oracle.check_state(f"{node.name} after the switch", state)
            writes = [w for w in self.oracle.acknowledged(old.name) if w.sent_s > began_s - 1]
            self.oracle.check_includes(f"{node.name} after the switch", ids, writes)

    @action(4)
    def unfence(self):
        site = self.rng.choice(self.world.sites_refusing(FENCED) or self.world.sites)
        if self.chance(0.3):
            self.ctl(site, "alarm", "disarm", "--endpoints", site.endpoints)
        flags = self.override(0.6)
        if flags:
            self.oracle.notice(site.name, SUPERSEDED)
        if self.ctl(site, "unfence", "--endpoints", site.endpoints, *flags):
            site.refusals.clear()
            self.watch(site, "unfenced cluster")

    # ---- backups ----

    @action(3)
    def mark(self):
        site = self.usually(self.primary())
        number, write, node = self.world.timeline_number(), site.acked, site.acked_by or site.nodes[0]
        is_recent = site.has_acked_since(self.world.now() - 0.5)
        if name := self.mark_create(node, lambda *words: self.ctl(site, *words)):
            self.audit_promised("backup mark", number, ["--mark", name], [write] if is_recent else [])

    @action(3)
    def verify(self):
        number = self.world.timeline_number()
        words = self.rng.choice([["verify"], ["verify", "--replay"], ["check"], ["status"], ["drill"]])
        if self.ctl(self.rng.choice(self.world.sites), "backup", *words, *self.source):
            self.audit_promised(f"backup {words[0]}", number)

    @action(2)
    def prune(self):
        site, number = self.rng.choice(self.world.sites), self.world.timeline_number()
        before = self.audit()
        self.ctl(site, "backup", "prune", *self.source, *self.rng.choice(
            [[], ["--window=1s", "--force"], ["--window=1s", "--days=0", "--weeks=0", "--months=0", "--force"]]))
        if before:
            self.audit_promised("the restore before pruning", number, writes=map(self.oracle.writes.get, before))

    @action(1)
    def list_lost_writes(self):
        self.ctl(self.rng.choice(self.world.sites), "standby", "lost", *self.source)

    @action(2)
    def rotate_keys(self):
        """Performs the next half of a rotation. Nodes read the shared key file when they start."""
        if self.is_rotating:
            endpoints = ",".join(node.endpoint for node in self.standby_site().nodes)
            self.is_rotating = not self.ctl(
                self.a, "backup", "rotate-keys", "--finish", "--keys", "members.keys", "--standby-keys",
                "standby.keys", "--recovery-key", "recovery.key",
                "--no-standbys" if self.chance(0.3) else f"--endpoints={endpoints}")
            self.keys_combine()
        else:
            self.keys_issue("rotate-keys", "--recovery-key", self.world.path("recovery.key"))
            self.is_rotating = True
        for site in self.some(self.world.sites):
            nodes = site.running
            self.stop(nodes)
            self.start(site, nodes)
        if self.is_rotating and self.chance(0.5):
            self.rotate_keys()

    # ---- faults ----

    @action(8)
    def fault(self):
        faults = self.faults
        self.rng.choice([faults.repository_fault, faults.repository_outage, faults.clock_skew, faults.partition,
                         lambda: faults.repository_fault(self.primary())])()

    @action(4)
    def roll_repository_back(self):
        self.rng.choice([self.faults.repository_copy, *[self.faults.repository_rollback] * 2])()
