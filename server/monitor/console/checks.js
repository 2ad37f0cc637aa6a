// checks.js: health checks. Each finding carries the name of its alert, which is also a section of the
// runbook. The conditions approximate those in deploy/observability/alerts.yaml.

import { cluster, faultTolerance } from "./cluster.js";
import { bytes, duration, list, number, plural, span } from "./dom.js";

const BEHIND_ENTRIES = 10000;
const SYNC_US = 100e3;
const RTT_US = 150e3;
const DISK_BYTES = 2e9;
const ARCHIVE_BEHIND_MS = 60e3;
const RECENT_MS = 5 * 60 * 1000;
const SAMPLES_MIN = 6; // one minute

const bad = (alert, text) => ({ alert, level: "bad", text });
const warn = (alert, text) => ({ alert, level: "warn", text });

// Returns the median of the recent samples, so that a single spike does not cause a finding.
function median(member, name) {
  const since = Date.now() - RECENT_MS;
  const values = member.samples.filter((s) => s.at > since).map((s) => s[name]).sort((a, b) => a - b);
  return values.length < SAMPLES_MIN ? 0 : values[Math.floor(values.length / 2)];
}

export const DEGRADATIONS = { disk: "a slow disk", link: "slow or distant links", reach: "a broken link" };

function checkCluster() {
  const found = [];
  const s = faultTolerance();
  if (s.voters > 0 && !s.hasQuorum)
    found.push(bad("HoldfastQuorumLost", "Quorum is lost: a majority of the members is down."));
  else if (cluster.members.length > 0 && cluster.leader === "0" && !cluster.isStandby)
    found.push(bad("HoldfastNoLeader", `No leader: ${cluster.error || "an election is in progress"}.`));
  const changes = cluster.leaderChanges.filter((r) => r.leader !== "0" && r.at > Date.now() - 15 * 60 * 1000);
  if (changes.length >= 5)
    found.push(warn("HoldfastLeaderChanges", `The leader changed ${plural(changes.length - 1, "time")} in 15 minutes.`));
  const versions = new Set(cluster.members.map((m) => m.now?.version).filter(Boolean));
  if (versions.size > 1)
    found.push(warn("HoldfastVersionsDiffer", `Members are running different versions: ${[...versions].sort().join(", ")}.`));
  if (cluster.members.some((m) => m.now?.values.get("holdfast_alarm_nospace")))
    found.push(bad("HoldfastNoSpace", "The cluster rejects puts: a store has reached its quota, or the disks are nearly full."));
  if (cluster.members.some((m) => m.now?.values.get("holdfast_alarm_moved")))
    found.push(bad("HoldfastMoved", "The cluster rejects writes: it has been fenced by a failover or migration."));
  if (cluster.members.some((m) => m.reachable && m.now?.values.get("holdfast_suspended")))
    found.push(bad("HoldfastSuspended", "The cluster serves no clients: the leader is waiting for the backup repository."));
  const backup = cluster.members.find((m) => m.id === cluster.leader)?.now?.backup;
  if (backup?.behind > ARCHIVE_BEHIND_MS)
    found.push(warn("HoldfastArchiveBehind", `The archive is ${span(backup.behind / 1000)} behind.`));
  return found;
}

function checkMember(m) {
  const found = [];
  if (!m.started) found.push(warn("HoldfastMemberDown", `${m.name} was added but has never started.`));
  else if (!m.up && !m.reachable) found.push(warn("HoldfastMemberDown", `${m.name} is unreachable.`));
  if (m.up && m.behind > BEHIND_ENTRIES)
    found.push(warn("HoldfastMemberBehind", `${m.name} is ${number(m.behind)} entries behind.`));
  if (m.isDegraded)
    found.push(warn("HoldfastMemberDegraded", `${m.name} is degraded by ${DEGRADATIONS[m.degradation]}.`));
  if (!m.now || !m.reachable) return found;

  const value = (name) => m.now.values.get(name) ?? 0;
  const rate = (name) => m.rates?.of(name) ?? 0;
  const used = value("etcd_mvcc_db_total_size_in_use_in_bytes");
  const quota = value("etcd_server_quota_backend_bytes");
  if (value("holdfast_state_differs"))
    found.push(bad("HoldfastStateDiffers", `${m.name} has different data from another member.`));
  if (quota > 0 && used / quota > 0.8)
    found.push(warn("HoldfastStoreFillsUp", `The store on ${m.name} uses ${bytes(used)} of its ${bytes(quota)} quota.`));
  const free = m.now.values.get("holdfast_disk_free_bytes");
  if (free > 0 && free < DISK_BYTES)
    found.push(warn("HoldfastDiskLow", `${m.name} has only ${bytes(free)} of free disk space.`));
  if (median(m, "sync") > SYNC_US)
    found.push(warn("HoldfastDiskSlow", `p99 journal fsync latency on ${m.name} is ${duration(median(m, "sync"))}.`));
  if (median(m, "rtt") > RTT_US)
    found.push(warn("HoldfastNetworkSlow", `p99 peer round-trip time on ${m.name} is ${duration(median(m, "rtt"))}.`));
  const refused = rate("holdfast_requests_refused_total") + rate("holdfast_calls_busy_total") +
    rate("holdfast_calls_refused_total");
  if (refused > 0.1) found.push(warn("HoldfastOverloaded", `${m.name} is rejecting ${number(refused)} requests per second.`));
  if (rate("holdfast_requests_timed_out_total") > 0.1)
    found.push(warn("HoldfastRequestsTimeOut", `Requests to ${m.name} are timing out.`));
  if (rate("holdfast_connections_refused_total") > 0)
    found.push(warn("HoldfastConnectionsRefused", `${m.name} has reached its connection limit.`));
  if (value("holdfast_repairs_started_total") > value("holdfast_repairs_finished_total"))
    found.push(warn("HoldfastDataRepaired", `${m.name} found damaged data and is repairing it from the other members.`));
  if (value("holdfast_scrub_damage_found") > 0)
    found.push(warn("HoldfastDataDamaged", `${m.name} has damaged data, and cannot be spared for a repair.`));
  return found;
}

// Merges the findings of each alert into one: the first member's text, followed by the other members' names.
function join(found) {
  const joined = new Map();
  for (const f of found) {
    const first = joined.get(f.alert);
    if (first) first.others.push(f.member);
    else joined.set(f.alert, { ...f, others: [] });
  }
  return [...joined.values()].map((f) => (f.others.length === 0 ? f
    : { ...f, text: `${f.text.slice(0, -1)} (also on ${list(f.others)}).` }));
}

export function findings() {
  if (cluster.isStale) return [];
  const ofMembers = cluster.members.flatMap((m) => checkMember(m).map((f) => ({ ...f, member: m.name })));
  const all = [...checkCluster(), ...join(ofMembers)];
  return all.sort((a, b) => (a.level === "bad" ? 0 : 1) - (b.level === "bad" ? 0 : 1));
}
