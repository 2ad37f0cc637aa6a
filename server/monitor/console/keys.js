// keys.js: the Keys view: a tree of keys, split at "/", and the value of the selected key.
//
// Each level is loaded when it is expanded, with paginated keys-only ranges. A hundred names take a few
// requests, regardless of how many keys are below them. Requests cover only the ranges that the user may read.

import { clip, nameForm, rangeOf, readableRanges, requestFor } from "./access.js";
import { call, decode, endOf, fromPath, fromText, readable, toPath } from "./api.js";
import { h, number, plural, show } from "./dom.js";
import { valuePane } from "./value.js";

const PAGE = 100;
const BATCH_MAX = 256;
const COUNT_CONCURRENCY = 4;
const SEARCH_BATCH = 1000;
const SEARCH_KEYS = 50000; // a search pauses after this many keys, to limit the load that one click causes

// Keeps its state while other views are shown. `root` is a Level, and `search` a Search that replaces it.
const tree = { ranges: [], root: undefined, search: undefined, redraw: () => {} };

// Redraws the view if it is open. A request may outlive the view that sent it.
const redraw = () => tree.redraw();

// Falls back to a serializable read if the cluster has no leader.
async function range(request) {
  try {
    return await call("/v3/kv/range", request, 3000);
  } catch (error) {
    if (error.name !== "TimeoutError" && error.status !== 503) throw error;
    return call("/v3/kv/range", { ...request, serializable: true });
  }
}

// Returns the readable parts of a prefix, from the key `from` on.
const rangesBelow = (prefix, from = prefix) => clip(tree.ranges, rangeOf(from, endOf(prefix)));

// Reads up to `limit` readable keys with a prefix, starting at `from`. `next` is undefined after the last one.
async function readKeys(prefix, from, limit) {
  const [first, second] = rangesBelow(prefix, from);
  if (!first) return { keys: [], next: undefined };
  const response = await range({ ...requestFor(first), limit: String(limit), keys_only: true });
  const keys = (response.kvs ?? []).map((kv) => decode(kv.key));
  return { keys, next: response.more ? `${keys.at(-1)}\0` : second?.from };
}

// Truncates a key after the first "/" that follows the prefix, ignoring one directly after the prefix.
function nameBelow(prefix, key) {
  const slash = key.indexOf("/", prefix.length + 1);
  return slash < 0 ? { key, isLeaf: true } : { key: key.slice(0, slash + 1), isLeaf: false };
}

// Reads a page of names, starting at `from`. Returns { entries, next }; next is undefined on the last page.
async function readLevel(prefix, from) {
  const entries = [];
  let next = from;
  let batch = 32;
  while (entries.length < PAGE && next !== undefined) {
    const page = await readKeys(prefix, next, batch);
    const before = entries.length;
    for (const key of page.keys) {
      const entry = nameBelow(prefix, key);
      if (entries.at(-1)?.key !== entry.key) entries.push(entry);
    }
    const last = entries.at(-1);
    next = last && !last.isLeaf && page.next?.startsWith(last.key) ? endOf(last.key) : page.next;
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
    this.error = undefined;
    this.isReading = false;
  }

  async read() {
    if (this.isReading || this.next === undefined) return;
    this.isReading = true;
    redraw();
    try {
      if (this.prefix === "") tree.ranges = await readableRanges();
      const { entries, next } = await readLevel(this.prefix, this.next);
      this.entries.push(...entries);
      this.next = next;
      this.count(entries.filter((e) => !e.isLeaf));
    } catch (error) {
      this.error = error;
    }
    this.isReading = false;
    redraw();
  }

  async count(entries) {
    const left = [...entries];
    await Promise.allSettled(Array.from({ length: COUNT_CONCURRENCY }, async () => {
      for (let e = left.shift(); e; e = left.shift()) {
        let count = 0;
        for (const part of rangesBelow(e.key)) count += Number((await range({ ...requestFor(part), count_only: true })).count ?? 0);
        this.counts.set(e.key, count);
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
  else if (level.error) rows.push({ text: level.error.message, depth, isBad: true });
  else if (level.next !== undefined) rows.push({ more: level, depth });
  return rows;
}

function toggle(row) {
  if (row.below) {
    row.level.open.delete(row.entry.key);
    redraw();
    return;
  }
  const below = new Level(row.entry.key);
  row.level.open.set(row.entry.key, below);
  below.read();
}

function choose(row) {
  if (row.more) row.more.read();
  else if (row.entry?.isLeaf) location.hash = `#/keys/${toPath(row.entry.key)}`;
  else if (row.entry) toggle(row);
}

// Handles keyboard navigation (WAI-ARIA Tree View Pattern).
function onKey(event, rows, state) {
  const i = rows.findIndex((row) => idOf(row) === event.target.id);
  const row = rows[i];
  if (!row) return;
  state.active = idOf(row);
  const to = { ArrowDown: i + 1, ArrowUp: i - 1, Home: 0, End: rows.length - 1 }[event.key];
  if (to !== undefined) state.active = idOf(rows[Math.min(Math.max(to, 0), rows.length - 1)]);
  else if (event.key === "ArrowRight" && row.entry && !row.entry.isLeaf && !row.below) toggle(row);
  else if (event.key === "ArrowLeft" && row.below) toggle(row);
  else if (event.key === "ArrowLeft" && row.depth > 0) state.active = idOf(rows.slice(0, i).findLast((r) => r.depth < row.depth));
  else if (event.key === "Enter" || event.key === " ") choose(row);
  else return;
  event.preventDefault();
  redraw();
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
    onclick: () => { state.active = idOf(row); choose(row); redraw(); },
  }, h("span", { class: "name" }, row.more ? `Next ${PAGE}` : name),
  row.count !== undefined && h("span", { class: "count" }, number(row.count)));
}

// ---- search: the API has none, so the console scans the names of the keys ----

class Search {
  constructor(text) {
    Object.assign(this, { text, matches: [], scanned: 0, next: "", error: undefined, isReading: false });
  }

  async read() {
    const [matchesMax, scannedMax] = [this.matches.length + PAGE, this.scanned + SEARCH_KEYS];
    this.isReading = true;
    this.error = undefined;
    try {
      tree.ranges = await readableRanges();
      while (tree.search === this && this.next !== undefined && this.matches.length < matchesMax && this.scanned < scannedMax) {
        redraw();
        const { keys, next } = await readKeys("", this.next, SEARCH_BATCH);
        this.matches.push(...keys.filter((key) => key.includes(this.text)));
        this.scanned += keys.length;
        this.next = next;
      }
    } catch (error) {
      this.error = error;
    }
    this.isReading = false;
    redraw();
  }

  view() {
    return [
      h("p", { class: this.error ? "bad" : "quiet", role: "status" }, this.error?.message ??
        `${plural(this.matches.length, "match", "matches")} in ${plural(this.scanned, "key")}${this.next === undefined ? "." : " so far."}`),
      h("ul", { class: "matches" }, this.matches.map((key) =>
        h("li", { class: "key" }, h("a", { href: `#/keys/${toPath(key)}` }, readable(key))))),
      h("p", { class: "actions" },
        !this.isReading && this.next !== undefined && h("button", { type: "button", onclick: () => this.read() }, "Search further"),
        h("button", { type: "button", onclick: () => { tree.search = undefined; redraw(); } }, "Back to the tree")),
    ];
  }
}

// ---- the view ----

// Expands the ancestors of the key in the URL.
async function reveal(root, key) {
  let level = root;
  while (level.entries.length > 0) {
    const entry = level.entries.find((e) => !e.isLeaf && key.startsWith(e.key) && key !== e.key);
    if (!entry) return;
    if (!level.open.has(entry.key)) {
      level.open.set(entry.key, new Level(entry.key));
      await level.open.get(entry.key).read();
    }
    level = level.open.get(entry.key);
  }
}

export function open(root, path) {
  const state = { key: fromPath(path), active: "" };
  const pane = h("article", { class: "value", "data-own": true });
  const go = (event) => {
    event.preventDefault();
    location.hash = `#/keys/${toPath(fromText(new FormData(event.target).get("key")))}`;
  };
  const search = (event) => {
    const text = fromText(new FormData(event.target.form).get("key"));
    tree.search = text ? new Search(text) : undefined;
    tree.search?.read();
    redraw();
    location.hash = "#/keys/"; // a narrow screen shows either a value or the matches
  };
  const restart = () => {
    tree.search = undefined;
    tree.root = new Level("");
    tree.root.read().then(() => reveal(tree.root, state.key));
  };
  tree.redraw = () => {
    const rows = rowsOf(tree.root, 0, state);
    const places = rows.filter((r) => !r.text);
    show(root,
      h("h1", { class: "hidden" }, "Keys"),
      h("div", { class: `browser ${state.key ? "has-key" : ""}` },
        h("div", { class: "tree" },
          h("form", { class: "go", onsubmit: go },
            h("input", { name: "key", "aria-label": "Key", placeholder: "Key, or text to find", value: readable(state.key), spellcheck: "false", autocapitalize: "off" }),
            h("button", null, "Go"), h("button", { type: "button", onclick: search }, "Search"),
            h("button", { type: "button", onclick: restart }, "Reload")),
          tree.search ? tree.search.view() : rows.length === 0 ? h("p", { class: "quiet" }, tree.ranges.length > 0 ? "No keys." : "You may not read any keys.") :
            h("ul", { role: "tree", "aria-label": "Keys", onkeydown: (event) => onKey(event, places, state) },
              rows.map((row) => rowView(row, state, places))),
          nameForm(tree.root.error, restart)),
        pane));
  };
  tree.root ??= new Level("");
  redraw();
  valuePane(root.querySelector(".value"), state.key, restart);
  if (tree.root.next === "") restart();
  else reveal(tree.root, state.key);
  return () => { tree.redraw = () => {}; };
}

export const title = (path) => (path ? readable(fromPath(path)) : "Keys");
