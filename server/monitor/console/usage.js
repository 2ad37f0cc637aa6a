// usage.js: the Usage view: where the space goes, as `du` shows it, and who is busy, as `top` does. It needs the root role.

import { decode, encode, fromPath, readable, toPath } from "./bytes.js";
import { command, ctl } from "./commands.js";
import { bytes, h, headRow, note, number, plural } from "./dom.js";

const PERIOD_MS = 10000;
const TIMEOUT_MS = 10 * 60 * 1000; // the scan of a large store
const CHART_DEPTH = 4;
const CHART_SHARE_MIN = 0.01;
const LABEL_SHARE_MIN = 0.05;
const ROWS_SHOWN = 20;
const HISTORIES_SHOWN = 10;

const count = (value) => Number(value ?? 0); // JSON has 64-bit integers as strings, and omits zeros
const percent = (share) => `${(100 * share).toFixed(2)}%`;
const isPrefix = (name) => /[/:]$/.test(name);
const linkOf = (name) => `#/${isPrefix(name) ? "usage" : "keys"}/${toPath(name)}`;
const nameCell = (name) => h("th", { scope: "row", class: "key" }, name ? h("a", { href: linkOf(name) }, readable(name)) : "(others)");

function table(name, headings, rows) {
  return h("table", { class: "stacks" }, h("thead", null, headRow([name], headings)),
    h("tbody", null, rows.map(([head, ...cells]) => h("tr", null, head,
      cells.map((cell, i) => h("td", { class: "number", "data-label": headings[i] }, cell))))));
}

async function read(visit, prefix) {
  const [usage, { assessment }] = await Promise.all([
    visit.call("/v3/holdfast/usage", { prefix: encode(prefix) }, TIMEOUT_MS),
    visit.call("/v3/holdfast/member/stats", { assesses: true })]);
  const entry = (u) => ({
    name: prefix + decode(u.name), depth: count(u.depth), keys: count(u.keys), live: count(u.live_bytes),
    history: count(u.history_bytes), versions: count(u.history_records), size: count(u.live_bytes) + count(u.history_bytes),
  });
  return {
    total: entry(usage.total), children: (usage.children ?? []).map(entry), descendants: (usage.descendants ?? []).map(entry),
    histories: (usage.histories ?? []).map(entry), childCount: count(usage.child_count),
    storeBytes: count(usage.store_bytes), quotaBytes: count(usage.quota_bytes), traffic: assessment.traffic ?? {},
  };
}

// ---- space ----

// An icicle chart: each prefix is as wide as its share, and stands above its children.
function chart({ total, children, descendants }) {
  const tiles = (parent, entries) => entries.filter((e) => e.size >= CHART_SHARE_MIN * total.size).map((e) => {
    const label = `${readable(e.name)}: ${bytes(e.live)} live, ${bytes(e.history)} of history`;
    const inside = e.depth < CHART_DEPTH ? descendants.filter((d) => d.depth === e.depth + 1 && isPrefix(e.name) && d.name.startsWith(e.name)) : [];
    return h("div", { style: { width: percent(e.size / parent.size) } },
      h("a", { href: linkOf(e.name), title: label, "aria-label": label, style: { "--live": percent(e.live / e.size) } },
        e.size >= LABEL_SHARE_MIN * total.size && [h("span", { class: "key" }, readable(e.name.slice(parent.name.length))), h("span", null, bytes(e.size))]),
      h("div", { class: "icicle" }, tiles(e, inside)));
  });
  return [h("div", { class: "icicle" }, tiles(total, children)),
    h("p", { class: "quiet" }, "Width is size. The hatched part is history, which a compaction would remove. Select a prefix to open it.")];
}

function breadcrumbs(prefix) {
  const ends = [...prefix.matchAll(/(?!^)[/:]/g)].map((match) => match.index + 1).filter((end) => end < prefix.length);
  return prefix && h("p", { class: "key" }, h("a", { href: "#/usage" }, "All keys"), " › ",
    ends.map((end, i) => h("a", { href: linkOf(prefix.slice(0, end)) }, readable(prefix.slice(ends[i - 1] ?? 0, end)))),
    readable(prefix.slice(ends.at(-1) ?? 0)));
}

function space(data) {
  const { total, children, childCount, storeBytes, quotaBytes } = data;
  return h("section", { class: "space" }, h("h2", null, "Where the space goes"), breadcrumbs(total.name),
    h("p", null, `${plural(total.keys, "key")}: ${bytes(total.live)} live and ${bytes(total.history)} of history, uncompressed. ` +
      `The whole store uses ${bytes(storeBytes)}${quotaBytes > 0 ? ` of its quota of ${bytes(quotaBytes)}` : ""}.`),
    total.size > 0 && [chart(data), table("Prefix", ["Keys", "Live", "History", "Share"], children.slice(0, ROWS_SHOWN)
      .map((e) => [nameCell(e.name), number(e.keys), bytes(e.live), bytes(e.history), `${Math.round(100 * e.size / total.size)}%`]))],
    childCount > ROWS_SHOWN && h("p", { class: "quiet" }, `Showing the largest ${ROWS_SHOWN} of ${number(childCount)}.`),
    command(ctl(["du"], ...total.name ? [total.name] : [])));
}

function mostHistory({ histories }) {
  return histories.length > 0 && h("section", null, h("h2", null, "Keys with the most history"),
    table("Key", ["Versions", "History"], histories.slice(0, HISTORIES_SHOWN).map((e) => [nameCell(e.name), number(e.versions), bytes(e.history)])));
}

// ---- traffic ----

function flows(heading, name, list = [], cellOf) {
  return h("section", null, h("h2", null, heading), list.length === 0 ? h("p", { class: "quiet" }, "No requests.")
    : table(name, ["Requests", "Written", "Sent", "Watches", "Slow"], list.slice(0, ROWS_SHOWN).map((f) => [cellOf(f), number(count(f.requests)),
      bytes(count(f.written_bytes)), bytes(count(f.sent_bytes)), number(count(f.watches)), number(count(f.slow_requests))])));
}

function traffic({ traffic: { clients, prefixes } }) {
  const client = (f) => h("th", { scope: "row", class: "key" }, f.user && `${readable(decode(f.user))} at `, f.address ?? "(others)");
  return [flows("Busiest clients of the last minute", "Client", clients, client),
    flows("Busiest prefixes of the last minute", "Prefix", prefixes, (f) => nameCell(decode(f.prefix)))];
}

export function open(root, path, visit) {
  visit.present(root, {
    title: title(),
    periodMs: PERIOD_MS,
    read: (reading) => read(reading, fromPath(path)),
    render: (data) => [space(data), mostHistory(data), traffic(data)],
    denial: () => note("This view names prefixes and users, so it requires the root role."),
  });
}

export const title = () => "Usage";
