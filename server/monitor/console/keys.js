// keys.js: the Keys view: a tree of keys, split at "/", and the value of the selected key.
//
// Each level is loaded when it is expanded, with paginated keys-only ranges. A hundred names take a few
// requests, regardless of how many keys are below them.

import { call, decode, encode, endOf, fromPath, fromText, readable, toPath } from "./api.js";
import { h, number, show } from "./dom.js";
import { valuePane } from "./value.js";

const PAGE = 100;
const BATCH_MAX = 256;
const COUNT_CONCURRENCY = 4;

// Falls back to a serializable read if the cluster has no leader.
async function range(request) {
  try {
    return await call("/v3/kv/range", request, AbortSignal.timeout(3000));
  } catch (error) {
    if (error.name !== "TimeoutError" && error.status !== 503) throw error;
    return call("/v3/kv/range", { ...request, serializable: true });
  }
}

// Truncates a key after the first "/" that follows the prefix, ignoring one directly after the prefix.
function nameBelow(prefix, key) {
  const slash = key.indexOf("/", prefix.length + 1);
  return slash < 0 ? { key, isLeaf: true } : { key: key.slice(0, slash + 1), isLeaf: false };
}

// Reads a page of names, starting at `from`. Returns { entries, next }; next is undefined on the last page.
async function readLevel(prefix, from = prefix) {
  const end = prefix === "" ? "\0" : endOf(prefix);
  const entries = [];
  let next = from === "" ? "\0" : from;
  let batch = 32;
  while (entries.length < PAGE) {
    const response = await range({ key: encode(next), range_end: encode(end), limit: String(batch), keys_only: true });
    const before = entries.length;
    for (const kv of response.kvs ?? []) {
      const entry = nameBelow(prefix, decode(kv.key));
      if (entries.at(-1)?.key !== entry.key) entries.push(entry);
      next = entry.isLeaf ? `${entry.key}\0` : endOf(entry.key);
    }
    if (!response.more) return { entries, next: undefined };
    // Use smaller batches when most keys fall under the same name, since those keys are skipped anyway.
    batch = entries.length - before > 4 ? Math.min(2 * batch, BATCH_MAX) : Math.max(batch >> 1, 4);
  }
  return { entries, next };
}

// ---- the tree ----

class Level {
  constructor(prefix) {
    this.prefix = prefix;
    this.entries = [];
    this.open = new Map(); // entry key -> its Level
    this.counts = new Map();
    this.next = prefix;
    this.error = "";
    this.isReading = false;
  }

  async read(redraw) {
    if (this.isReading || this.next === undefined) return;
    this.isReading = true;
    redraw();
    try {
      const { entries, next } = await readLevel(this.prefix, this.next);
      this.entries.push(...entries);
      this.next = next;
      this.count(entries.filter((e) => !e.isLeaf), redraw);
    } catch (error) {
      this.error = error.message;
    }
    this.isReading = false;
    redraw();
  }

  async count(entries, redraw) {
    const left = [...entries];
    await Promise.allSettled(Array.from({ length: COUNT_CONCURRENCY }, async () => {
      for (let e = left.shift(); e; e = left.shift()) {
        const response = await range({ key: encode(e.key), range_end: encode(endOf(e.key)), count_only: true });
        this.counts.set(e.key, Number(response.count ?? 0));
        redraw();
      }
    }));
  }
}

function rowsOf(level, depth, state, rows = []) {
  level.entries.forEach((entry, i) => {
    const below = level.open.get(entry.key);
    rows.push({ entry, level, depth, below, place: i + 1, count: level.counts.get(entry.key) });
    if (below) rowsOf(below, depth + 1, state, rows);
  });
  if (level.isReading) rows.push({ text: "Loading…", depth });
  else if (level.error) rows.push({ text: level.error, depth, isBad: true });
  else if (level.next !== undefined) rows.push({ more: level, depth });
  return rows;
}

function toggle(row, state) {
  if (row.below) {
    row.level.open.delete(row.entry.key);
    state.redraw();
    return;
  }
  const below = new Level(row.entry.key);
  row.level.open.set(row.entry.key, below);
  below.read(state.redraw);
}

function choose(row, state) {
  if (row.more) row.more.read(state.redraw);
  else if (row.entry?.isLeaf) location.hash = `#/keys/${toPath(row.entry.key)}`;
  else if (row.entry) toggle(row, state);
}

// Handles keyboard navigation (WAI-ARIA Tree View Pattern).
function onKey(event, rows, state) {
  const i = rows.findIndex((row) => idOf(row) === event.target.id);
  const row = rows[i];
  if (!row) return;
  state.active = idOf(row);
  const to = { ArrowDown: i + 1, ArrowUp: i - 1, Home: 0, End: rows.length - 1 }[event.key];
  if (to !== undefined) state.active = idOf(rows[Math.min(Math.max(to, 0), rows.length - 1)]);
  else if (event.key === "ArrowRight" && row.entry && !row.entry.isLeaf && !row.below) toggle(row, state);
  else if (event.key === "ArrowLeft" && row.below) toggle(row, state);
  else if (event.key === "ArrowLeft" && row.depth > 0) state.active = idOf(rows.slice(0, i).findLast((r) => r.depth < row.depth));
  else if (event.key === "Enter" || event.key === " ") choose(row, state);
  else return;
  event.preventDefault();
  state.redraw();
  document.getElementById(state.active)?.focus();
}

const idOf = (row) => `row-${toPath(row.entry?.key ?? `${row.more?.prefix ?? ""}%more`)}`;

function rowView(row, state, rows) {
  if (row.text) return h("li", { role: "none", class: row.isBad ? "bad" : "quiet", style: { "--depth": row.depth } }, row.text);
  const isActive = idOf(row) === state.active || (!rows.some((r) => idOf(r) === state.active) && row === rows[0]);
  const name = row.entry && readable(row.entry.key.slice(row.level.prefix.length));
  return h("li", {
    id: idOf(row), role: "treeitem", tabindex: isActive ? "0" : "-1", "data-key": idOf(row),
    "aria-level": row.depth + 1, "aria-posinset": row.place, "aria-setsize": row.level && (row.level.next === undefined ? row.level.entries.length : -1),
    "aria-expanded": row.entry && !row.entry.isLeaf && String(Boolean(row.below)),
    "aria-selected": String(row.entry?.key === state.key),
    class: row.more ? "more" : row.entry.isLeaf ? "leaf" : "branch", style: { "--depth": row.depth },
    onclick: () => { state.active = idOf(row); choose(row, state); state.redraw(); },
  }, h("span", { class: "name" }, row.more ? `Next ${PAGE}` : name),
  row.count !== undefined && h("span", { class: "count" }, number(row.count)));
}

// ---- the view ----

// Expands the ancestors of the key in the URL.
async function reveal(root, key, state) {
  let level = root;
  while (level.entries.length > 0) {
    const entry = level.entries.find((e) => !e.isLeaf && key.startsWith(e.key) && key !== e.key);
    if (!entry) return;
    if (!level.open.has(entry.key)) {
      level.open.set(entry.key, new Level(entry.key));
      await level.open.get(entry.key).read(state.redraw);
    }
    level = level.open.get(entry.key);
  }
}

const tree = { root: new Level("") }; // keeps its state while other views are shown

export function open(root, path) {
  const state = { key: fromPath(path), active: "", redraw: () => {} };
  const pane = h("article", { class: "value", "data-own": true });
  const go = (event) => {
    event.preventDefault();
    location.hash = `#/keys/${toPath(fromText(new FormData(event.target).get("key")))}`;
  };
  const restart = () => {
    tree.root = new Level("");
    tree.root.read(state.redraw).then(() => reveal(tree.root, state.key, state));
  };
  state.redraw = () => {
    const rows = rowsOf(tree.root, 0, state);
    const places = rows.filter((r) => !r.text);
    show(root,
      h("h1", { class: "hidden" }, "Keys"),
      h("div", { class: `browser ${state.key ? "has-key" : ""}` },
        h("div", { class: "tree" },
          h("form", { class: "go", onsubmit: go },
            h("input", { name: "key", "aria-label": "Key", placeholder: "Go to key", value: readable(state.key), spellcheck: "false", autocapitalize: "off" }),
            h("button", null, "Go"), h("button", { type: "button", onclick: restart }, "Reload")),
          rows.length === 0 ? h("p", { class: "quiet" }, "No keys.") :
            h("ul", { role: "tree", "aria-label": "Keys", onkeydown: (event) => onKey(event, places, state) },
              rows.map((row) => rowView(row, state, places)))),
        pane));
  };
  state.redraw();
  valuePane(root.querySelector(".value"), state.key, restart);
  if (tree.root.next === "") restart();
  else reveal(tree.root, state.key, state);
  return () => { state.redraw = () => {}; };
}

export const title = (path) => (path ? readable(fromPath(path)) : "Keys");
