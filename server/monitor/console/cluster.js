// cluster.js: the state of the cluster and its members, polled while the page is visible.
//
// All requests go to the member that serves the page. It assesses the cluster's health (server/health), and
// relays the statistics of the other members. The page judges nothing itself.

import { describe } from "./api.js";

const PERIOD_MS = 5000;
const HISTORY_MS = 3600 * 1000;
const NO_HISTORY = String(Number.MAX_SAFE_INTEGER); // as after_ms

// The bucket bounds of the server's histograms start at 62.5 µs and double (base/histogram.h).
const FIRST_BOUND_US = 62.5;

// Without an assessment, nothing is claimed.
const noFindings = () => ({
  problems: [], // the findings of `doctor` that are alerts or failures, worst first; see readVerdict
  advice: [],   // its other warnings, and the checks that it could not make
  passed: [],
});

const unknownCluster = () => ({
  ...noFindings(),
  id: "",       // in hexadecimal, as the tools show it
  members: [],  // see updateMember
  spares: [],   // { name, zone, url }; empty if isRestricted
  headline: { level: "", subject: "Connecting…", text: "" }, // see readVerdict, also for the next two
  standbys: [],
  witness: undefined,
  recoveries: [], // the Recovery messages, each with a level
  isRestricted: false, // the user lacks the root role
  isStandby: false,    // the page is served by a standby, which is then the only entry in `members`
  isStale: false,      // the member that serves the page did not respond
  leader: "0",
  self: "0",
  error: "",    // why the cluster state is unavailable
  seenAt: 0,
  leaderChanges: [],   // { at, term, leader }, oldest first
});

// It depends on the user's roles, so it lasts for one session.
export const cluster = unknownCluster();

export const forget = () => Object.assign(cluster, unknownCluster());

const changes = new EventTarget(); // a listener that throws stops neither the others nor the polling

// Calls `fn` after each poll, until the visit ends.
export function onChange(fn, visit) {
  changes.addEventListener("change", () => fn(), { signal: visit?.signal });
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
    backup: response.backup && readBackup(response.backup, response.security),
    values: new Map((response.stats ?? []).map((f) => [f.name, Number(f.value ?? 0)])),
    methods: new Map((response.methods ?? []).map((m) => [m.path, {
      started: Number(m.started ?? 0), failed: Number(m.failed ?? 0), counts: readBuckets(m.times),
    }])),
    slowest: (response.slowest ?? []).map((s) => ({
      at: Number(s.unix_ms), method: s.method, took: Number(s.took_us), waited: Number(s.waited_ms ?? 0),
    })),
  };
}

function readBackup(b, security) {
  return { restorable: Number(b.restorable_ms ?? 0), behind: Number(b.behind_ms ?? 0), baseAge: Number(b.base_age_ms ?? 0),
    verificationAge: Number(b.verification_age_ms ?? 0), isNeverVerified: Boolean(b.lacks_verification),
    failureAge: Number(b.failed_verification_age_ms ?? 0), error: b.error ?? "",
    plainUrl: security?.has_backup_keys ? undefined : b.repository }; // only if the archive needs no keys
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
  return {
    methods,
    requests,
    p50: quantile(counts, 0.5),
    p99: quantile(counts, 0.99),
  };
}

// By default, the response has no history.
export async function requestStats(visit, member, request) {
  const id = member.id === cluster.self ? "0" : member.id; // a standby is not in its own member list
  const response = await visit.call("/v3/holdfast/member/stats", { id, after_ms: NO_HISTORY, ...request }, PERIOD_MS);
  if (response.is_unreachable) throw new Error(`${member.name} is unreachable`);
  return response;
}

async function refreshStats(visit, member) {
  const last = member.samples.at(-1)?.at ?? 0;
  try {
    const response = await requestStats(visit, member, { after_ms: String(last) });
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

const LEVELS = { ok: "good", warning: "warn", unknown: "quiet", failed: "bad" };

const readVerdict = (v) => ({ status: v.status, level: LEVELS[v.status], subject: v.subject ?? "", text: v.text ?? "", fix: v.fix,
  detail: v.detail });

function updateMember(verdict, state) {
  const old = memberOf(verdict.id);
  return Object.assign(old ?? { samples: [], leaderChanges: [] }, !verdict.has_report && { reachable: false, rates: undefined }, {
    id: verdict.id,
    name: verdict.subject ?? "",
    verdict: readVerdict(verdict),
    hasReport: Boolean(verdict.has_report),
    fsync: Number(verdict.fsync_p99_us ?? 0),
    zone: state.zone ?? "",
    url: state.client_urls?.[0] ?? "",
    peerUrl: state.peer_urls?.[0] ?? "",
    votes: Boolean(state.votes),
    autoPromote: Boolean(state.auto_promote),
    links: new Map((state.links ?? []).map((l) => [l.to, { rtt: l.rtt_us ?? 0, isBroken: Boolean(l.is_broken) }])),
    degradation: state.degradation ?? "", // "disk", "link" or "reach"
  });
}

async function refreshAssessment(visit) {
  const { header, assessment: a } = await visit.call("/v3/holdfast/member/stats", { assesses: true }, PERIOD_MS);
  const { members = [], spares = [] } = a.view.state;
  cluster.id = BigInt(header.cluster_id ?? 0).toString(16).padStart(16, "0");
  cluster.self = header.member_id;
  cluster.leader = a.leader ?? "0";
  cluster.isRestricted = Boolean(a.view.is_restricted);
  cluster.isStandby = Boolean(a.view.is_read_only);
  cluster.headline = readVerdict(a.headline);
  const findings = (...statuses) => (a.findings ?? []).filter((f) => statuses.includes(f.status)).map(readVerdict);
  cluster.problems = [...(a.alerts ?? []).map(readVerdict), ...findings("failed")].sort((x, y) => (y.level === "bad") - (x.level === "bad"));
  cluster.advice = [...findings("warning"), ...findings("unknown")];
  cluster.passed = findings("ok");
  cluster.standbys = (a.standbys ?? []).map(readVerdict);
  cluster.witness = a.witness && { ...readVerdict(a.witness), problem: a.view.state.witness.problem };
  cluster.recoveries = (a.recoveries ?? []).map((r) => ({ ...r, level: LEVELS[r.status] }));
  cluster.spares = spares.map((s) => ({ name: s.name, zone: s.zone ?? "", url: s.peer_urls?.[0] ?? "" }));
  cluster.members = cluster.isStandby
    ? [updateMember({ id: cluster.self, subject: "standby", status: "unknown", text: "running", has_report: true },
      { client_urls: [location.origin] })]
    : (a.members ?? []).map((verdict) => updateMember(verdict, members.find((m) => m.id === verdict.id)));
}

export const memberOf = (id) => cluster.members.find((m) => m.id === id);

// Returns one of a member's current statistics, or 0 if the member is unknown or did not respond.
export const statOf = (member, name) => (member?.reachable && member.now.values.get(name)) || 0;

// Only a running member knows the recent leaders. The others may remember earlier ones.
function leaderHistory() {
  const source = [cluster.leader, cluster.self].map(memberOf).find((m) => m?.reachable);
  const recent = source?.leaderChanges ?? [];
  const earlier = cluster.members.map((m) => m.leaderChanges.filter((r) => r.term < (recent[0]?.term ?? 0)));
  const longest = earlier.filter((list) => list.length > 0).sort((a, b) => a[0].at - b[0].at)[0] ?? [];
  return [...longest, ...recent];
}

async function refresh(visit) {
  const at = Date.now();
  try {
    await refreshAssessment(visit);
    await Promise.all(cluster.members.filter((m) => m.hasReport).map((m) => refreshStats(visit, m)));
    Object.assign(cluster, { isStale: false, error: "", leaderChanges: leaderHistory(), seenAt: at });
  } catch (error) {
    Object.assign(cluster, { isStale: true, error: describe(error) }, noFindings());
    for (const member of cluster.members) Object.assign(member, { reachable: false, rates: undefined });
  }
}

// Polls until the session ends.
export async function follow(session) {
  for (; ; await session.sleep(PERIOD_MS)) {
    await refresh(session);
    changes.dispatchEvent(new Event("change"));
  }
}

// Each member chooses its own URL, which may be that of a Unix socket.
const webUrl = (member) => /^https?:\/\/[\w.:[\]-]+$/.test(member?.url) && member.url;

export const selfUrl = () => webUrl(memberOf(cluster.self)) || location.origin;

export const otherUrls = () => cluster.members.filter((m) => m.id !== cluster.self).map(webUrl).filter(Boolean);

export const nameOf = (id) => memberOf(id)?.name ?? `member ${BigInt(id).toString(16)}`;
