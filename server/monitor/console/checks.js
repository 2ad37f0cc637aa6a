// checks.js: what is wrong now. Each finding has the name of its alert, which is a section of the
// runbook; the conditions are those of deploy/observability/alerts.yaml, as far as one look tells.

import { cluster, survival } from "./cluster.js";
import { bytes, duration, list, number, plural, span } from "./dom.js";

const BEHIND_ENTRIES = 10000;
const SYNC_US = 100e3;
const TRIP_US = 150e3;
const DISK_BYTES = 2e9;
const ARCHIVE_BEHIND_MS = 60e3;
const RECENT_MS = 5 * 60 * 1000;
const SAMPLES_MIN = 6; // a minute

const bad = (alert, text) => ({ alert, level: "bad", text });
const warn = (alert, text) => ({ alert, level: "warn", text });

// The usual value of the last minutes: one slow moment is no finding.
function usual(member, name) {
  const since = Date.now() - RECENT_MS;
  const values = member.samples.filter((s) => s.at > since).map((s) => s[name]).sort((a, b) => a - b);
  return values.length < SAMPLES_MIN ? 0 : values[Math.floor(values.length / 2)];
}

function checkCluster() {
  const found = [];
  const s = survival();
  if (s.voters > 0 && !s.holds)
    found.push(bad("HoldfastQuorumLost", "A majority of the members is down: start one of them."));
  else if (cluster.members.length > 0 && cluster.leader === "0")
    found.push(bad("HoldfastNoLeader", `No leader is known: ${cluster.error || "an election goes on"}.`));
  const changes = cluster.reigns.filter((r) => r.leader !== "0" && r.at > Date.now() - 15 * 60 * 1000);
  if (changes.length >= 5)
    found.push(warn("HoldfastLeaderChanges", `The leader changed ${plural(changes.length - 1, "time")} in 15 minutes.`));
  const versions = new Set(cluster.members.map((m) => m.now?.version).filter(Boolean));
  if (versions.size > 1)
    found.push(warn("HoldfastVersionsDiffer", `The members run different versions: ${[...versions].sort().join(", ")}.`));
  if (cluster.members.some((m) => m.now?.values.get("holdfast_alarm_nospace")))
    found.push(bad("HoldfastNoSpace", "The cluster refuses puts: a store has reached its quota, or the disks are nearly full."));
  if (cluster.members.some((m) => m.now?.values.get("holdfast_alarm_moved")))
    found.push(bad("HoldfastMoved", "The cluster refuses writes: another cluster has taken over."));
  const backup = cluster.members.find((m) => m.id === cluster.leader)?.now?.backup;
  if (backup?.behind > ARCHIVE_BEHIND_MS)
    found.push(warn("HoldfastArchiveBehind", `The backup lacks the changes of the last ${span(backup.behind / 1000)}.`));
  return found;
}

function checkMember(m) {
  const found = [];
  if (!m.started) found.push(warn("HoldfastMemberDown", `${m.name} was added, but has never started.`));
  else if (!m.up && !m.answers) found.push(warn("HoldfastMemberDown", `${m.name} does not answer.`));
  if (m.up && m.behind > BEHIND_ENTRIES)
    found.push(warn("HoldfastMemberBehind", `${m.name} is ${number(m.behind)} entries behind.`));
  if (!m.now || !m.answers) return found;

  const value = (name) => m.now.values.get(name) ?? 0;
  const rate = (name) => m.rates?.of(name) ?? 0;
  const used = value("etcd_mvcc_db_total_size_in_use_in_bytes");
  const quota = value("etcd_server_quota_backend_bytes");
  if (value("holdfast_alarm_corrupt"))
    found.push(bad("HoldfastStateDiffers", `${m.name} holds other data than the majority, and refuses its clients.`));
  if (quota > 0 && used / quota > 0.8)
    found.push(warn("HoldfastStoreFillsUp", `The store of ${m.name} uses ${bytes(used)} of ${bytes(quota)}.`));
  const free = m.now.values.get("holdfast_disk_free_bytes");
  if (free < DISK_BYTES) found.push(warn("HoldfastDiskLow", `The disk of ${m.name} has ${bytes(free)} left.`));
  if (usual(m, "sync") > SYNC_US)
    found.push(warn("HoldfastDiskSlow", `One of 100 journal writes of ${m.name} takes ${duration(usual(m, "sync"))} or longer.`));
  if (usual(m, "trip") > TRIP_US)
    found.push(warn("HoldfastNetworkSlow", `One of 100 pings of ${m.name} takes ${duration(usual(m, "trip"))} or longer.`));
  const refused = rate("holdfast_requests_refused_total") + rate("holdfast_calls_busy_total") +
    rate("holdfast_calls_refused_total");
  if (refused > 0.1) found.push(warn("HoldfastOverloaded", `${m.name} refuses ${number(refused)} requests per second.`));
  if (rate("holdfast_requests_timed_out_total") > 0.1)
    found.push(warn("HoldfastRequestsTimeOut", `Requests to ${m.name} end without a result.`));
  if (rate("holdfast_connections_refused_total") > 0)
    found.push(warn("HoldfastConnectionsRefused", `${m.name} has as many connections as it may.`));
  if (value("holdfast_repairs_started_total") > value("holdfast_repairs_finished_total"))
    found.push(warn("HoldfastDataRepaired", `${m.name} found damaged data, and gets it from the other members.`));
  return found;
}

// One finding for each alert: what is wrong with the first member, and the names of the others.
function join(found) {
  const joined = new Map();
  for (const f of found) {
    const first = joined.get(f.alert);
    if (first) first.others.push(f.member);
    else joined.set(f.alert, { ...f, others: [] });
  }
  return [...joined.values()].map((f) => (f.others.length === 0 ? f
    : { ...f, text: `${f.text.slice(0, -1)}; ${list(f.others)}, too.` }));
}

export function findings() {
  const ofMembers = cluster.members.flatMap((m) => checkMember(m).map((f) => ({ ...f, member: m.name })));
  const all = [...checkCluster(), ...join(ofMembers)];
  return all.sort((a, b) => (a.level === "bad" ? 0 : 1) - (b.level === "bad" ? 0 : 1));
}
