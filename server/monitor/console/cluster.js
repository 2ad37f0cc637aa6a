// cluster.js: the state of the cluster and its members, polled while the page is visible.
//
// All requests go to the member that serves the page, which fetches the cluster state from the leader and the
// statistics from each of the other members. The cluster state requires a leader and the root role. Without
// either, it is inferred from the member list and the statistics, which any user may read.

import { call, isDenied, userName } from "./api.js";

const PERIOD_MS = 5000;
const HISTORY_MS = 3600 * 1000;
const STATE_TIMEOUT_MS = 3000;
const NO_HISTORY = String(Number.MAX_SAFE_INTEGER); // as after_ms
export const CAUGHT_UP_ENTRIES = 4096; // as for the leader: NODE_BATCH_ENTRIES_MAX

// The bucket bounds of the server's histograms start at 62.5 µs and double (base/histogram.h).
const FIRST_BOUND_US = 62.5;

export const cluster = {
  members: [],  // see updateMember
  spares: [],   // { name, zone, url }; empty if isRestricted
  standbys: [], // { url, source, behind, silent }; empty without the leader's view
  witness: null, // { healthy, isInUse, problem }
  isRestricted: false, // the user lacks the root role
  isStandby: false,    // the page is served by a standby, which is then the only entry in `members`
  isStale: false,      // the member that serves the page did not respond
  leader: "0",
  term: 0,
  self: "0",
  error: "",    // why the cluster state is unavailable
  seenAt: 0,
  leaderChanges: [],   // { at, term, leader }, oldest first
};

const listeners = new Set();

export function onChange(fn) {
  listeners.add(fn);
  return () => listeners.delete(fn);
}

// ---- statistics ----

const sum = (counts) => counts.reduce((a, b) => a + b, 0);

export function quantile(counts, fraction) {
  const total = sum(counts);
  let rank = fraction * total;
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

function subtract(counts, before) {
  return counts.map((count, i) => count - (before?.[i] ?? 0));
}

function readBuckets(histogram) {
  return (histogram?.counts ?? []).map(Number);
}

function readStats(response) {
  return {
    at: Number(response.unix_ms),
    version: response.version,
    backup: response.backup && readBackup(response.backup),
    standbys: (response.standbys ?? []).map((s) => (
      { url: s.peer_url, behind: Number(s.entries_behind ?? 0), silent: Number(s.silent_ms ?? 0) })),
    values: new Map((response.stats ?? []).map((f) => [f.name, Number(f.value ?? 0)])),
    histograms: new Map((response.times ?? []).map((t) => [t.name, readBuckets(t)])),
    methods: new Map((response.methods ?? []).map((m) => [m.path, {
      started: Number(m.started ?? 0), failed: Number(m.failed ?? 0), counts: readBuckets(m.times),
    }])),
    slowest: (response.slowest ?? []).map((s) => ({
      at: Number(s.unix_ms), method: s.method, took: Number(s.took_us), waited: Number(s.waited_ms ?? 0),
    })),
  };
}

function readBackup(b) {
  return { restorable: Number(b.restorable_ms ?? 0), behind: Number(b.behind_ms ?? 0), baseAge: Number(b.base_age_ms ?? 0),
    verificationAge: Number(b.verification_age_ms ?? 0), error: b.error ?? "" };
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
    rtt: s.rtt_p99_us ?? 0,
    cpu: (s.cpu_us ?? 0) / 1e6 / seconds,
    store: Number(s.store_bytes ?? 0),
  };
}

// Computes rates and latencies between two responses. Returns null if a counter decreased, which means that
// the member restarted.
function ratesBetween(now, before) {
  const seconds = (now.at - before.at) / 1000;
  const methods = [];
  let requests = 0;
  let counts = Array(19).fill(0);
  for (const [path, m] of now.methods) {
    const old = before.methods.get(path) ?? { started: 0, failed: 0, counts: [] };
    const took = subtract(m.counts, old.counts);
    const one = { path, rate: (m.started - old.started) / seconds, failed: (m.failed - old.failed) / seconds, counts: took };
    if (one.rate < 0) return null;
    methods.push(one);
    if (!path.startsWith("/etcdserverpb.KV/")) continue;
    requests += one.rate;
    counts = counts.map((count, i) => count + (took[i] ?? 0));
  }
  const sync = subtract(now.histograms.get("etcd_disk_wal_fsync_duration_seconds") ?? [],
    before.histograms.get("etcd_disk_wal_fsync_duration_seconds"));
  return {
    methods,
    requests,
    p50: quantile(counts, 0.5),
    p99: quantile(counts, 0.99),
    sync: quantile(sync, 0.99),
    of: (name) => ((now.values.get(name) ?? 0) - (before.values.get(name) ?? 0)) / seconds,
  };
}

// By default, the response has no history.
export async function requestStats(member, request) {
  const id = member.id === cluster.self ? "0" : member.id; // a standby is not in its own member list
  const response = await call("/v3/holdfast/member/stats", { id, after_ms: NO_HISTORY, ...request }, PERIOD_MS);
  if (response.is_unreachable) throw new Error(`${member.name} is unreachable`);
  return response;
}

async function refreshStats(member, isRoot) {
  const last = member.samples.at(-1)?.at ?? 0;
  try {
    const response = await requestStats(member, { after_ms: String(last), lists_standbys: isRoot });
    const now = readStats(response);
    member.rates = member.now && now.at > member.now.at ? ratesBetween(now, member.now) ?? member.rates : member.rates;
    member.now = now;
    member.reachable = true;
    member.samples.push(...(response.samples ?? []).map(readSample));
    member.samples = member.samples.filter((s) => s.at > now.at - HISTORY_MS);
    member.leaderChanges = (response.leader_changes ?? []).map((r) => (
      { at: Number(r.unix_ms), term: Number(r.term ?? 0), leader: r.leader ?? "0" }));
  } catch {
    member.reachable = false;
    member.rates = undefined;
  }
}

// ---- members ----

function updateMember(state) {
  const old = cluster.members.find((m) => m.id === state.id);
  return Object.assign(old ?? { samples: [], leaderChanges: [] }, {
    id: state.id,
    name: state.name || `member ${BigInt(state.id).toString(16)}`,
    zone: state.zone ?? "",
    url: state.client_urls?.[0] ?? "",
    peerUrl: state.peer_urls?.[0] ?? "",
    votes: Boolean(state.votes),
    started: Boolean(state.is_started),
    up: Boolean(state.is_up),
    healthy: Boolean(state.is_up && state.is_caught_up),
    behind: Number(state.entries_behind ?? 0),
    inMaintenance: Boolean(state.is_in_maintenance),
    autoPromote: Boolean(state.auto_promote),
    disk: state.disk_us ?? 0,
    isDiskIdle: Boolean(state.is_disk_idle),
    links: new Map((state.links ?? []).map((l) => [l.to, { rtt: l.rtt_us ?? 0, isBroken: Boolean(l.is_broken) }])),
    degradation: state.degradation ?? "", // "disk", "link" or "reach"
    // One poll may catch a spike, and slow links are permanent in a distant site.
    isDegraded: ["disk", "reach"].includes(state.degradation) && state.degradation === old?.degradation,
  });
}

function setMembers(header, states) {
  cluster.self = header.member_id;
  cluster.term = Number(header.raft_term);
  cluster.members = states.map(updateMember).sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

// A denied request is not repeated for the same user, because every denial is written to the audit log.
let deniedUser;

// Returns false if the leader's view is unavailable.
async function refreshState() {
  if (cluster.isRestricted && deniedUser === userName()) return false;
  try {
    const state = await call("/v3/holdfast/cluster/state", {}, STATE_TIMEOUT_MS);
    setMembers(state.header, state.members ?? []);
    cluster.leader = state.leader ?? "0";
    cluster.witness = state.witness?.id ? { healthy: Boolean(state.witness.is_usable || state.witness.half),
      isInUse: Boolean(state.witness.half), problem: state.witness.problem ?? "" } : null;
    cluster.spares = (state.spares ?? []).map((s) => ({ name: s.name, zone: s.zone ?? "", url: s.peer_urls?.[0] ?? "" }));
    cluster.isRestricted = cluster.isStandby = false;
    cluster.error = "";
    return true;
  } catch (error) {
    cluster.isRestricted = isDenied(error);
    deniedUser = userName();
    cluster.error = error.name === "TimeoutError" ? "the leader did not respond" : error.message;
    return false;
  }
}

// Reads the member's local member list. A member has no name until it has started. A standby has the list of
// the cluster that it follows, but cannot query those members.
async function refreshList() {
  const own = await call("/v3/holdfast/member/stats", { after_ms: NO_HISTORY }, STATE_TIMEOUT_MS);
  cluster.isStandby = readStats(own).values.get("holdfast_standby") > 0;
  cluster.spares = [];
  if (cluster.isStandby) {
    setMembers(own.header, [{ id: own.id, name: "standby", client_urls: [location.origin], is_started: true }]);
    return;
  }
  const list = await call("/v3/cluster/member/list", { linearizable: false }, STATE_TIMEOUT_MS);
  setMembers(list.header, (list.members ?? []).map((m) => {
    const old = cluster.members.find((known) => known.id === m.ID);
    return { id: m.ID, name: m.name, zone: old?.zone, client_urls: m.clientURLs, peer_urls: m.peerURLs,
      votes: !m.isLearner, is_started: m.name, is_up: old?.up, is_caught_up: old?.healthy };
  }));
}

export const memberOf = (id) => cluster.members.find((m) => m.id === id);

// Returns one of a member's current statistics, or 0 if the member is unknown or did not respond.
export const statOf = (member, name) => (member?.reachable && member.now.values.get(name)) || 0;

const followedBy = (member) => (member?.reachable && member.leaderChanges.at(-1)?.leader) || "0";

// `committed` is the leader's commit index at the previous poll. The current one would make a member whose
// statistics were taken a moment earlier appear to lag. tools/ctl/cluster/top_read.c has the same rules.
function inferState(committed) {
  const followed = followedBy(memberOf(cluster.self));
  const leader = cluster.isRestricted && followedBy(memberOf(followed)) === followed ? memberOf(followed) : undefined;
  cluster.leader = leader?.id ?? "0";
  for (const m of cluster.members) {
    m.up = m.reachable;
    m.behind = leader && m.up ? Math.max(0, committed - statOf(m, "etcd_server_proposals_applied_total")) : 0;
    m.healthy = m.up && (!leader || (followedBy(m) === leader.id && m.behind <= CAUGHT_UP_ENTRIES));
  }
  const isInUse = statOf(leader, "holdfast_witness_in_use") > 0;
  cluster.witness = !cluster.isStandby && cluster.members.some((m) => statOf(m, "holdfast_witness_wanted"))
    ? { healthy: isInUse || statOf(leader, "holdfast_witness_usable") > 0, isInUse, problem: "" } : null;
  if (cluster.isRestricted) cluster.error = "";
}

// Returns the leader history that reaches furthest back.
function longestLeaderHistory() {
  const all = cluster.members.map((m) => m.leaderChanges).filter((r) => r.length > 0);
  return all.sort((a, b) => a[0].at - b[0].at)[0] ?? [];
}

// A standby that has moved to another member is still known to the previous one, so the latest report counts.
function recentStandbys() {
  const reports = cluster.members.flatMap((m) => (m.reachable ? m.now.standbys.map((s) => ({ ...s, source: m })) : []))
    .filter((s) => s.silent < HISTORY_MS).sort((a, b) => b.silent - a.silent);
  return [...new Map(reports.map((s) => [s.url, s])).values()].sort((a, b) => a.url.localeCompare(b.url));
}

async function refresh() {
  const committed = statOf(memberOf(cluster.leader), "etcd_server_proposals_committed_total");
  const hasState = await refreshState();
  if (!hasState) await refreshList();
  await Promise.all(cluster.members.map((m) => refreshStats(m, hasState)));
  if (!hasState) inferState(committed);
  cluster.isStale = false;
  cluster.standbys = recentStandbys();
  cluster.leaderChanges = longestLeaderHistory();
  cluster.seenAt = Date.now();
}

let timer = 0;

async function poll() {
  clearTimeout(timer);
  try {
    await refresh();
  } catch (error) {
    cluster.error = error.name === "TypeError" ? "this member is unreachable" : error.message;
    cluster.isStale = true;
    for (const member of cluster.members) member.reachable = false;
  }
  clearTimeout(timer);
  if (!document.hidden) timer = setTimeout(poll, PERIOD_MS);
  for (const fn of listeners) fn(); // last, so that a view that throws cannot stop the polling
}

export function begin() {
  document.addEventListener("visibilitychange", () => !document.hidden && poll());
  poll();
}

// ---- fault tolerance ----

export const nameOf = (id) => memberOf(id)?.name ?? `member ${BigInt(id).toString(16)}`;

export function faultTolerance() {
  const voters = [...cluster.members.filter((m) => m.votes), ...cluster.witness ? [cluster.witness] : []];
  const needed = Math.floor(voters.length / 2) + 1;
  const healthy = voters.filter((m) => m.healthy);
  const hasQuorumWithout = (isLost) => healthy.filter((m) => !isLost(m)).length >= needed;
  const zones = [...new Set(voters.map((m) => m.zone).filter(Boolean))].sort();
  return {
    voters: voters.length,
    healthy: healthy.length,
    needed,
    hasQuorum: healthy.length >= needed,
    tolerated: healthy.length - needed, // number of failures tolerated
    critical: voters.filter((m) => m.healthy && !hasQuorumWithout((other) => other === m)),
    zones: zones.map((zone) => ({ zone, isTolerated: hasQuorumWithout((m) => m.zone === zone) })),
  };
}
