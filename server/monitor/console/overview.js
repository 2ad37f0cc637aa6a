// overview.js: the Cluster view: fault tolerance, members, requests and limits.

import { cluster, memberOf, onChange, quantile, statOf } from "./cluster.js";
import { sentence } from "./commands.js";
import { bytes, clock, duration, freshness, h, headRow, number, plural, show } from "./dom.js";
import { recoveryTable } from "./recovery.js";
import { stripCharts } from "./strips.js";

const PROBLEMS_SHOWN = 4;

// ---- fault tolerance ----

function headline() {
  const { level, subject, text } = cluster.isStale ? { level: "", subject: "State unknown" } : cluster.headline;
  const { problems, advice } = cluster; // a command in the headline is also in one of these
  const more = problems.slice(PROBLEMS_SHOWN).length + advice.length;
  return h("section", { class: "headline" },
    h("div", { class: "section-head" }, h("h1", { class: level }, sentence(subject.replace(/; run `.*/, ""))), freshness(cluster.seenAt)),
    h("p", null, text),
    problems.length + more > 0 && h("ul", { class: "findings" },
      problems.slice(0, PROBLEMS_SHOWN).map((f) => h("li", { class: f.level }, h("a", { href: `#/alarms/${f.subject}` }, sentence(f.text)))),
      more > 0 && h("li", { class: "quiet" }, h("a", { href: "#/alarms" }, plural(more, problems.length > 0 ? "more finding" : "finding")))));
}

// ---- members ----

function roleOf(m) {
  if (cluster.isStandby) return "standby";
  if (m.id === cluster.leader && !cluster.isStale) return "leader";
  return m.votes ? (m.verdict.level === "good" && !cluster.isStale ? "follower" : "voter") : m.autoPromote ? "learner, to be promoted" : "learner";
}

function storeOf(m) {
  const used = m.now?.values.get("etcd_mvcc_db_total_size_in_use_in_bytes");
  const quota = m.now?.values.get("etcd_server_quota_backend_bytes");
  if (!m.reachable || used === undefined) return "–";
  if (!quota) return bytes(used);
  return [`${bytes(used)} `, h("span", { class: "quiet" }, `of ${bytes(quota)}`),
    h("meter", { value: used, max: quota, high: quota * 0.8, "aria-label": `Store usage of ${m.name}` })];
}

function memberRow(m) {
  const [level, state] = cluster.isStale ? ["quiet", "unknown"] : [m.verdict.level, m.verdict.text];
  const recent = m.reachable ? m.rates ?? m.samples.at(-1) : undefined;
  const memory = statOf(m, "process_resident_memory_bytes");
  const cell = (label, ...content) => h("td", { "data-label": label, class: "number" }, content);
  return h("tr", { "data-key": m.id },
    h("th", { scope: "row" }, h("span", { class: `dot ${level}` }, m.name),
      m.id === cluster.self && h("span", { class: "quiet" }, " (serving this page)")),
    h("td", { "data-label": "Address", class: "address", title: m.peerUrl && `Peer URL: ${m.peerUrl}` }, m.url || m.peerUrl),
    h("td", { "data-label": "Version" }, m.now?.version ?? "–"),
    !cluster.isRestricted && h("td", { "data-label": "Zone" }, m.zone || "–"),
    h("td", { "data-label": "Role", class: roleOf(m) === "leader" ? "leads" : "" }, h("span", null, roleOf(m))),
    h("td", { "data-label": "State" }, h("span", { class: `state ${level}` }, state)),
    cell("Requests/s", recent ? number(recent.requests) : "–"),
    cell("Latency p99", recent?.p99 ? duration(recent.p99) : "–"),
    cell("Fsync p99", m.reachable && m.fsync ? duration(m.fsync) : "–"),
    cell("Store", storeOf(m)),
    cell("Memory", memory ? bytes(memory) : "–"));
}

// The members know a standby only by its peer URL and its progress. Its own console has its statistics.
function standbyRow(s) {
  const [level, state] = cluster.isStale ? ["quiet", "unknown"] : [s.level, s.text];
  return h("tr", { "data-key": s.subject, class: "standby" },
    h("th", { scope: "row" }, h("span", { class: `dot ${level}` }, s.subject.replace(/:\d+$/, ""))),
    h("td", { "data-label": "Address", class: "address", title: "Peer address" }, s.subject),
    h("td", { "data-label": "Version" }, "–"),
    h("td", { "data-label": "Zone" }, "–"),
    h("td", { "data-label": "Role" }, h("span", null, "standby")),
    h("td", { "data-label": "State", colspan: 6 }, h("span", { class: `state ${level}` }, state)));
}

// ---- the witness and spares: each function returns lines of [level, name, text] ----

function witnessLines() {
  const w = cluster.witness;
  return w ? [[w.level, w.subject, w.problem ? `${w.text}: ${w.problem}` : w.text]] : [];
}

function spareLines() {
  const count = statOf(memberOf(cluster.leader), "holdfast_spares");
  if (cluster.isRestricted) return count > 0 ? [["good", plural(count, "spare"), "available"]] : [];
  return cluster.spares.map((s) => ["good", `Spare ${s.name}`, `is available at ${s.url}${s.zone && ` in zone ${s.zone}`}`]);
}

function memberNote() {
  if (cluster.isRestricted) return "Zones, maintenance mode, standbys and the names of spares require the root role.";
  const mayHaveStandbys = !cluster.isStandby && cluster.members.some((m) => m.now?.backup);
  return mayHaveStandbys && "Standbys that follow only the archive do not contact the cluster, and are not listed.";
}

function memberTable() {
  const note = memberNote();
  return h("section", { "aria-labelledby": "members-title" },
    h("h2", { id: "members-title" }, cluster.standbys.length > 0 ? "Members and standbys" : "Members"),
    h("table", { class: "stacks" },
      h("thead", null, headRow(["Member", "Address", "Version", ...cluster.isRestricted ? [] : ["Zone"], "Role", "State"],
        ["Requests/s", "Latency p99", "Fsync p99", "Store", "Memory"])),
      h("tbody", null, cluster.members.map(memberRow), cluster.isStandby ? [] : cluster.standbys.map(standbyRow))),
    !cluster.isStale && h("ul", { class: "others" }, [...witnessLines(), ...spareLines()].map(([level, name, text]) =>
      h("li", null, h("span", { class: `dot ${level}` }, name), h("span", { class: "quiet" }, ` ${text}`)))),
    note && h("p", { class: "quiet" }, note));
}

// ---- links, as the leader sees them ----

const DEGRADATIONS = { disk: "a slow disk", link: "slow or distant links", reach: "a broken link" };

function latencyRow(m) {
  const cell = (level, text) => h("td", { class: `number ${level}` }, text);
  const linkCell = (to) => {
    const link = m.links.get(to.id);
    if (link?.isBroken) return cell("bad", "broken");
    return link?.rtt ? cell("", duration(link.rtt)) : cell("quiet", "–");
  };
  return h("tr", { "data-key": m.id },
    h("th", { scope: "row" }, m.name, m.degradation &&
      h("span", { class: m.degradation === "link" ? "quiet" : "warn" }, ` has ${DEGRADATIONS[m.degradation]}`)),
    cluster.members.map(linkCell));
}

function latencyTable() {
  return !cluster.isStale && cluster.members.some((m) => m.links.size > 0) &&
    h("section", { class: "latencies", "aria-labelledby": "latencies-title" },
      h("h2", { id: "latencies-title" }, "Links (p80, last 3 s)"),
      h("table", null,
        h("thead", null, headRow(["Member"], cluster.members.map((m) => `RTT to ${m.name}`))),
        h("tbody", null, cluster.members.map(latencyRow))));
}

// ---- requests ----

const methodName = (path) => path.slice(path.lastIndexOf("/") + 1);

const isOwn = (path) => path.startsWith("/holdfastpb."); // sent by this page

// Sums the client requests of all members by method.
function sumOfCalls() {
  const all = new Map();
  for (const m of cluster.members.flatMap((member) => member.rates?.methods ?? [])) {
    if (m.rate === 0 || isOwn(m.path)) continue;
    const one = all.get(m.path) ?? { path: m.path, rate: 0, failed: 0, counts: m.counts.map(() => 0) };
    one.rate += m.rate;
    one.failed += m.failed;
    one.counts = one.counts.map((count, i) => count + m.counts[i]);
    all.set(m.path, one);
  }
  return [...all.values()].sort((a, b) => b.rate - a.rate);
}

function callRow(m) {
  const within = (fraction) => {
    const us = quantile(m.counts, fraction);
    return us === undefined ? "–" : duration(us);
  };
  return h("tr", { "data-key": m.path },
    h("th", { scope: "row", class: "method" }, methodName(m.path)),
    h("td", { class: "number" }, number(m.rate)),
    h("td", { class: "number" }, within(0.5)),
    h("td", { class: "number" }, within(0.99)),
    h("td", { class: `number ${m.failed > 0 ? "warn" : ""}` }, number(m.failed)));
}

function callTable() {
  const rows = sumOfCalls();
  const isCounted = cluster.members.some((m) => m.rates);
  return h("section", { "aria-labelledby": "calls-title" },
    h("h2", { id: "calls-title" }, "Requests"),
    rows.length === 0 ? h("p", { class: "quiet" }, isCounted ? "No client requests in the last few seconds." : "Collecting data…") :
      h("table", null, h("thead", null, headRow(["Method"], ["Per second", "p50", "p99", "Failed"])),
        h("tbody", null, rows.slice(0, 10).map(callRow))));
}

function slowTable() {
  const rows = cluster.members.flatMap((m) => (m.reachable ? m.now.slowest.map((s) => ({ ...s, member: m })) : []))
    .filter((s) => !isOwn(s.method)).sort((a, b) => b.took - a.took).slice(0, 10);
  return h("section", { "aria-labelledby": "slow-title" },
    h("h2", { id: "slow-title" }, "Slowest requests (last 5 min)"),
    rows.length === 0 ? h("p", { class: "quiet" }, "No request took 1 ms or more.") :
      h("table", null,
        h("thead", null, headRow(["Time", "Method", "Member"], ["Duration", "Raft wait"])),
        h("tbody", null, rows.map((s) => h("tr", null,
          h("td", { class: "quiet" }, clock(s.at)), h("td", { class: "method" }, methodName(s.method)),
          h("td", null, s.member.name),
          h("td", { class: "number" }, duration(s.took)),
          h("td", { class: "number quiet", title: "Time spent waiting for consensus" }, `${s.waited} ms`))))));
}

// ---- limits ----

// Each row: title; the metrics for usage, limit and rejections; formatter.
const LIMITS = [
  ["Connections", "holdfast_connections_open", "holdfast_connections_max", "holdfast_connections_refused_total", number],
  ["Open requests", "holdfast_calls_open", "holdfast_calls_max", "holdfast_calls_refused_total", number],
  ["Pending writes", "holdfast_writes_waiting", "holdfast_waiting_max", "holdfast_requests_refused_total", number],
  ["Pending reads", "holdfast_reads_waiting", "holdfast_waiting_max", "holdfast_requests_refused_total", number],
  ["Request memory", "holdfast_request_bytes", "holdfast_request_bytes_max", "holdfast_calls_refused_total", bytes],
  ["Response memory", "holdfast_response_bytes", "holdfast_response_bytes_max", "holdfast_responses_refused_total", bytes],
];

// Reports a limit for the member with the highest utilization.
function readLimit([title, used, max, refused, format]) {
  const utilization = (m) => statOf(m, used) / statOf(m, max);
  const [fullest] = cluster.members.filter((m) => statOf(m, max) > 0).sort((a, b) => utilization(b) - utilization(a));
  return fullest && { title, format, member: fullest, used: statOf(fullest, used), max: statOf(fullest, max),
    refused: cluster.members.reduce((n, m) => n + statOf(m, refused), 0) };
}

function limitRow(r) {
  return h("tr", { "data-key": r.title },
    h("th", { scope: "row" }, r.title),
    h("td", null, r.member.name),
    h("td", { class: "number" }, `${r.format(r.used)} `, h("span", { class: "quiet" }, `of ${r.format(r.max)}`),
      h("meter", { value: r.used, max: r.max, high: r.max * 0.8, "aria-label": r.title })),
    h("td", { class: `number ${r.refused > 0 ? "warn" : ""}` }, number(r.refused)));
}

function limitTable() {
  return h("section", { "aria-labelledby": "limits-title" },
    h("h2", { id: "limits-title" }, "Limits"),
    h("table", null, h("thead", null, headRow(["Limit", "Busiest member"], ["In use", "Rejected"])),
      h("tbody", null, LIMITS.map(readLimit).filter(Boolean).map(limitRow))));
}

export function open(root, path, visit) {
  const strips = stripCharts(() => draw());
  const draw = () => show(root, headline(), cluster.seenAt > 0 && [memberTable(), recoveryTable(), strips(),
    latencyTable(), h("div", { class: "columns" }, callTable(), slowTable(), limitTable())]);
  draw();
  onChange(draw, visit);
}

export const title = () => "Cluster";
