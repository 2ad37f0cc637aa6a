// cluster.js: what this page knows of the members, asked again and again while it is visible.
//
// The member that serves the page answers for all: it asks the leader for the state of the cluster,
// and each other member for its figures.

import { call } from "./api.js";

const PERIOD_MS = 5000;
const HISTORY_MS = 3600 * 1000;

// Bounds of the server's histograms: 62.5 µs, doubled each time (base/histogram.h).
const FIRST_BOUND_US = 62.5;

export const cluster = {
  members: [],  // see renewMember
  leader: "0",
  term: 0,
  self: "0",
  error: "",    // why the state of the cluster is not known now
  seenAt: 0,
  reigns: [],   // { at, term, leader }, oldest first
};

const listeners = new Set();

export function onChange(fn) {
  listeners.add(fn);
  return () => listeners.delete(fn);
}

// ---- figures ----

const sum = (counts) => counts.reduce((a, b) => a + b, 0);

export function quantile(counts, share) {
  const total = sum(counts);
  let rank = share * total;
  let low = 0;
  let high = FIRST_BOUND_US;
  for (const count of counts.slice(0, -1)) {
    if (count > 0 && rank <= count) return low + ((high - low) * rank) / count;
    rank -= count;
    low = high;
    high *= 2;
  }
  return total > 0 ? low : undefined;
}

function less(counts, before) {
  return counts.map((count, i) => count - (before?.[i] ?? 0));
}

function readTimes(times) {
  return (times?.counts ?? []).map(Number);
}

function readAnswer(answer) {
  return {
    at: Number(answer.unix_ms),
    version: answer.version,
    backup: answer.backup && readBackup(answer.backup),
    values: new Map((answer.stats ?? []).map((f) => [f.name, Number(f.value ?? 0)])),
    times: new Map((answer.times ?? []).map((t) => [t.name, readTimes(t)])),
    methods: new Map((answer.methods ?? []).map((m) => [m.path, {
      started: Number(m.started ?? 0), failed: Number(m.failed ?? 0), counts: readTimes(m.times),
    }])),
    slowest: (answer.slowest ?? []).map((s) => ({
      at: Number(s.unix_ms), method: s.method, took: Number(s.took_us), waited: Number(s.waited_ms ?? 0),
    })),
  };
}

function readBackup(b) {
  return { restorable: Number(b.restorable_ms ?? 0), behind: Number(b.behind_ms ?? 0), baseAge: Number(b.base_age_ms ?? 0),
    proofAge: Number(b.verification_age_ms ?? 0), trouble: b.trouble ?? "" };
}

function readSample(s) {
  const seconds = (s.span_ms ?? 10000) / 1000;
  return {
    at: Number(s.unix_ms),
    requests: ((s.reads ?? 0) + (s.writes ?? 0)) / seconds,
    events: (s.watch_events ?? 0) / seconds,
    p50: s.call_p50_us ?? 0,
    p99: s.call_p99_us ?? 0,
    sync: s.sync_p99_us ?? 0,
    trip: s.trip_p99_us ?? 0,
    cpu: (s.cpu_us ?? 0) / 1e6 / seconds,
    store: Number(s.store_bytes ?? 0),
  };
}

// What happened between the last two answers. A counter that fell belongs to a new process.
function between(now, before) {
  const seconds = (now.at - before.at) / 1000;
  const methods = [];
  let requests = 0;
  let counts = Array(19).fill(0);
  for (const [path, m] of now.methods) {
    const old = before.methods.get(path) ?? { started: 0, failed: 0, counts: [] };
    const took = less(m.counts, old.counts);
    const one = { path, rate: (m.started - old.started) / seconds, failed: (m.failed - old.failed) / seconds, counts: took };
    if (one.rate < 0) return null;
    methods.push(one);
    if (!path.startsWith("/etcdserverpb.KV/")) continue;
    requests += one.rate;
    counts = counts.map((count, i) => count + (took[i] ?? 0));
  }
  const sync = less(now.times.get("etcd_disk_wal_fsync_duration_seconds") ?? [],
    before.times.get("etcd_disk_wal_fsync_duration_seconds"));
  return {
    methods,
    requests,
    p50: quantile(counts, 0.5),
    p99: quantile(counts, 0.99),
    sync: quantile(sync, 0.99),
    of: (name) => ((now.values.get(name) ?? 0) - (before.values.get(name) ?? 0)) / seconds,
  };
}

async function renewFigures(member) {
  const last = member.samples.at(-1)?.at ?? 0;
  try {
    const answer = await call("/v3/holdfast/member/stats", { id: member.id, after_ms: String(last) },
      AbortSignal.timeout(PERIOD_MS));
    if (answer.is_silent) throw new Error("silent");
    const now = readAnswer(answer);
    member.rates = member.now && now.at > member.now.at ? between(now, member.now) ?? member.rates : member.rates;
    member.now = now;
    member.answers = true;
    member.samples.push(...(answer.samples ?? []).map(readSample));
    member.samples = member.samples.filter((s) => s.at > now.at - HISTORY_MS);
    member.reigns = (answer.reigns ?? []).map((r) => (
      { at: Number(r.unix_ms), term: Number(r.term ?? 0), leader: r.leader ?? "0" }));
  } catch {
    member.answers = false;
    member.rates = undefined;
  }
}

// ---- members ----

function renewMember(state) {
  const old = cluster.members.find((m) => m.id === state.id);
  return Object.assign(old ?? { samples: [], reigns: [] }, {
    id: state.id,
    name: state.name || `member ${BigInt(state.id).toString(16)}`,
    zone: state.zone ?? "",
    url: state.client_urls?.[0] ?? "",
    votes: Boolean(state.votes),
    started: Boolean(state.is_started),
    up: Boolean(state.is_up),
    well: Boolean(state.is_up && state.is_caught_up),
    behind: Number(state.entries_behind ?? 0),
    inMaintenance: Boolean(state.is_in_maintenance),
    getsVote: Boolean(state.gets_a_vote),
  });
}

async function renewState() {
  try {
    const state = await call("/v3/holdfast/cluster/state", {}, AbortSignal.timeout(3000));
    cluster.self = state.header.member_id;
    cluster.term = Number(state.header.raft_term);
    cluster.leader = state.leader ?? "0";
    cluster.members = (state.members ?? []).map(renewMember)
      .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    cluster.error = "";
  } catch (error) {
    cluster.leader = "0";
    cluster.error = error.name === "TimeoutError" ? "no leader answers" : error.message;
    if (cluster.members.length === 0) await renewStateAlone();
  }
}

// Without a leader a member still knows who the others are.
async function renewStateAlone() {
  const list = await call("/v3/cluster/member/list", { linearizable: false }, AbortSignal.timeout(3000));
  cluster.self = list.header.member_id;
  cluster.members = (list.members ?? []).map((m) => renewMember({
    id: m.ID, name: m.name, client_urls: m.clientURLs, votes: !m.isLearner, is_started: true,
  }));
}

// The member that has seen the most knows best.
function longestReigns() {
  const all = cluster.members.map((m) => m.reigns).filter((r) => r.length > 0);
  return all.sort((a, b) => a[0].at - b[0].at)[0] ?? [];
}

async function renew() {
  await renewState();
  await Promise.all(cluster.members.map(renewFigures));
  if (cluster.error) {
    for (const member of cluster.members) member.up = member.well = member.answers;
  }
  cluster.reigns = longestReigns();
  cluster.seenAt = Date.now();
}

let timer = 0;

async function turn() {
  clearTimeout(timer);
  try {
    await renew();
  } catch (error) {
    cluster.error = error.name === "TypeError" ? "this member does not answer" : error.message;
    for (const member of cluster.members) member.answers = false;
  }
  for (const fn of listeners) fn();
  clearTimeout(timer);
  if (!document.hidden) timer = setTimeout(turn, PERIOD_MS);
}

export function begin() {
  document.addEventListener("visibilitychange", () => !document.hidden && turn());
  turn();
}

// ---- what may fail ----

export const nameOf = (id) => cluster.members.find((m) => m.id === id)?.name ?? `member ${BigInt(id).toString(16)}`;

export function survival() {
  const voters = cluster.members.filter((m) => m.votes);
  const needed = Math.floor(voters.length / 2) + 1;
  const well = voters.filter((m) => m.well);
  const holdsWithout = (isLost) => well.filter((m) => !isLost(m)).length >= needed;
  const zones = [...new Set(voters.map((m) => m.zone).filter(Boolean))].sort();
  return {
    voters: voters.length,
    well: well.length,
    needed,
    holds: well.length >= needed,
    spare: well.length - needed, // any so many members may fail
    vital: voters.filter((m) => m.well && !holdsWithout((other) => other === m)),
    zones: zones.map((zone) => ({ zone, mayFail: holdsWithout((m) => m.zone === zone) })),
  };
}
