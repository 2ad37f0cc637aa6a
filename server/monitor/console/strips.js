// strips.js: stacked strip charts of the last hour. They share one cursor, which makes it easy to correlate,
// say, a slow disk with a leader change.

import { cluster, nameOf } from "./cluster.js";
import { bytes, clock, duration, h, number, short, svg } from "./dom.js";

const WIDTH = 1000;
const HEIGHT = 100;
const GAP_MS = 45000; // a longer gap between samples breaks the line: the member was down

const took = (us) => (us > 0 ? duration(us) : "–"); // 0: no data

const STRIPS = [
  { title: "Requests per second", name: "requests", format: number, axis: short },
  { title: "Latency, p99", name: "p99", format: took, axis: duration },
  { title: "Journal fsync, p99", name: "sync", format: took, axis: duration, needsCursor: true },
  { title: "Peer round-trip time, p99", name: "rtt", format: took, axis: duration },
  { title: "Store size", name: "store", format: bytes, axis: bytes, isBinary: true },
];

const SHOWN_MS_MIN = 120 * 1000;

// shownMs is less than the selected spanMs until the members have been running that long.
const view = { spanMs: 600 * 1000, shownMs: 600 * 1000, cursor: null };

const colorOf = (id) => `member-${cluster.members.findIndex((m) => m.id === id) % 9}`;

// Rounds up to 1, 2, 5, 10, ..., or to a power of two for bytes.
function roundUp(value, isBinary) {
  if (value <= 0) return 2; // so that the middle of the axis is a whole number
  if (isBinary) return 2 ** Math.ceil(Math.log2(value));
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((n) => n * power).find((n) => n >= value);
}

function pathOf(samples, name, begin, top) {
  let path = "";
  let last = 0;
  for (const s of samples) {
    if (s.at < begin) continue;
    const x = ((s.at - begin) / view.shownMs) * WIDTH;
    const y = HEIGHT - (s[name] / top) * HEIGHT;
    path += `${s.at - last > GAP_MS ? "M" : "L"}${x.toFixed(1)} ${y.toFixed(1)}`;
    last = s.at;
  }
  return path;
}

function sampleAt(member, at) {
  const after = member.samples.findIndex((s) => s.at >= at);
  const s = after < 0 ? member.samples.at(-1) : member.samples[after];
  return s && Math.abs(s.at - at) < GAP_MS ? s : undefined;
}

function readings(strip, end) {
  return h("dl", { class: "readings" }, cluster.members.map((m) => {
    const s = (view.cursor || m.reachable) && sampleAt(m, view.cursor ?? end);
    return h("div", null,
      h("dt", { class: `series ${colorOf(m.id)}` }, m.name),
      h("dd", null, strip.needsCursor && !view.cursor ? "" : s ? strip.format(s[strip.name]) : "–"));
  }));
}

function plot(strip, begin, end) {
  const seen = cluster.members.flatMap((m) => m.samples.filter((s) => s.at >= begin).map((s) => s[strip.name]));
  const top = roundUp(Math.max(0, ...seen), strip.isBinary);
  return h("div", { class: "strip" },
    h("div", { class: "strip-head" }, h("h3", null, strip.title), readings(strip, end)),
    h("div", { class: "plot" },
      svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
        cluster.members.map((m) => svg("path", { class: colorOf(m.id), d: pathOf(m.samples, strip.name, begin, top) }))),
      [0, 0.5, 1].map((part) => h("div", { class: "tick", style: { bottom: `${part * 100}%` } },
        h("span", null, part === 0 ? "0" : strip.axis(part * top))))));
}

function leaderSpansWithin(begin, end) {
  return cluster.leaderChanges
    .map((r, i) => ({ ...r, from: Math.max(r.at, begin), to: cluster.leaderChanges[i + 1]?.at ?? end }))
    .filter((r) => r.to > begin);
}

function leaderStrip(begin, end) {
  const percent = (ms) => `${(ms / view.shownMs) * 100}%`;
  const spans = leaderSpansWithin(begin, end);
  const at = view.cursor ?? end;
  const now = (view.cursor || !cluster.isStale) && spans.findLast((r) => r.from <= at);
  return h("div", { class: "strip" },
    h("div", { class: "strip-head" }, h("h3", null, "Leader"),
      h("dl", { class: "readings" }, h("div", null,
        h("dt", { class: now && now.leader !== "0" ? `series ${colorOf(now.leader)}` : "" },
          !now ? "unknown" : now.leader === "0" ? "none" : nameOf(now.leader)),
        h("dd", null, now ? `term ${now.term}` : "")))),
    h("div", { class: "plot band" }, spans.map((r) => h("div", {
      class: `leader-span ${r.leader === "0" ? "none" : colorOf(r.leader)}`,
      style: { left: percent(r.from - begin), width: percent(r.to - r.from) },
      title: `${clock(r.at)}: ${r.leader === "0" ? "no leader" : nameOf(r.leader)}, term ${r.term}`,
    }, r.to - r.from > view.shownMs / 8 && r.leader !== "0" && [nameOf(r.leader), h("span", null, `, term ${r.term}`)]))));
}

function timeAxis(begin, end) {
  const step = [1, 2, 5, 10].find((n) => n * 60e3 * 7 > view.shownMs) * 60e3;
  const edge = view.shownMs / 20; // a label closer to the edge would overflow the page
  const ticks = [];
  for (let at = Math.ceil((begin + edge) / step) * step; at <= end - edge; at += step) ticks.push(at);
  return h("div", { class: "strip axis", "aria-hidden": "true" }, h("div"), h("div", { class: "plot" },
    ticks.map((at) => h("span", { style: { left: `${((at - begin) / view.shownMs) * 100}%` } }, clock(at).slice(0, 5)))));
}

// ---- the cursor ----

function moveTo(at, begin, end, redraw) {
  view.cursor = at === null ? null : Math.min(end, Math.max(begin, at));
  redraw();
}

function follow(event, begin, end, redraw) {
  const plots = event.currentTarget.querySelector(".plot").getBoundingClientRect();
  const fraction = (event.clientX - plots.left) / plots.width;
  moveTo(fraction < 0 || fraction > 1 ? null : begin + fraction * view.shownMs, begin, end, redraw);
}

function step(event, begin, end, redraw) {
  const steps = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10 };
  if (event.key === "Escape") moveTo(null, begin, end, redraw);
  if (!(event.key in steps)) return;
  event.preventDefault();
  moveTo((view.cursor ?? end) + steps[event.key] * (view.shownMs / 100), begin, end, redraw);
}

function choice(text, spanMs, redraw) {
  return h("button", {
    type: "button", "aria-pressed": String(view.spanMs === spanMs),
    onclick: () => { view.spanMs = spanMs; redraw(); },
  }, text);
}

function strips(redraw) {
  const end = Math.max(...cluster.members.map((m) => m.now?.at ?? 0), 0) || Date.now();
  const oldest = Math.min(end, ...cluster.members.flatMap((m) => m.samples.slice(0, 1).map((s) => s.at)));
  view.shownMs = Math.min(view.spanMs, Math.max(SHOWN_MS_MIN, end - oldest));
  const begin = end - view.shownMs;
  const cursor = view.cursor === null ? null : (view.cursor - begin) / view.shownMs;
  return h("section", { "aria-labelledby": "strips-title" },
    h("div", { class: "section-head" },
      h("h2", { id: "strips-title" }, "History"),
      h("span", { class: "quiet" }, view.cursor === null ? "" : `at ${clock(view.cursor)}`),
      h("div", { class: "choice", role: "group", "aria-label": "Time range" },
        choice("10 min", 600e3, redraw), choice("1 hour", 3600e3, redraw))),
    h("div", {
      class: "strips", tabindex: "0", role: "group",
      "aria-label": "Charts. Use the arrow keys to move through time and update the values beside each chart.",
      onpointermove: (event) => follow(event, begin, end, redraw),
      onpointerleave: () => moveTo(null, begin, end, redraw),
      onkeydown: (event) => step(event, begin, end, redraw),
    },
    !cluster.isStandby && leaderStrip(begin, end), STRIPS.map((s) => plot(s, begin, end)), timeAxis(begin, end),
    h("div", { class: "cursor", hidden: cursor === null, style: { "--at": String(cursor ?? 0) } })));
}

// Returns a function that renders the charts. The time range is a preference, which outlasts a visit.
export function stripCharts(redraw) {
  view.cursor = null;
  return () => strips(redraw);
}
