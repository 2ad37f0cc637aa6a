// keys.js: the Keys view: a tree of keys, split at "/", and the value of the selected key.
//
// Each level is loaded when it is expanded, with paginated keys-only ranges. A hundred names take a few
// requests, regardless of how many keys are below them. Requests cover only the ranges that the user may read.

import { Reader, clip, nameForm, rangeOf, readableRanges, requestFor } from "./access.js";
import { describe } from "./api.js";
import { decode, encode, endOf, fromPath, fromReadable, readable, toPath } from "./bytes.js";
import { h, number, plural, show } from "./dom.js";
import { valuePane } from "./value.js";
import { Visit, readEach } from "./visit.js";

const PAGE = 100;
const BATCH_MAX = 256;
const SEARCH_BATCH = 1000;
const SEARCH_KEYS = 50000; // a search pauses after this many keys, to limit the load that one click causes

// The keys that the user may read, for one tree or one search.
class Keyspace extends Reader {
  ranges = undefined;

  // Returns the readable parts of a prefix, from the key `from` on.
  async rangesBelow(prefix, from = prefix) {
    this.ranges ??= await readableRanges(this.visit);
    return clip(this.ranges, rangeOf(from, endOf(prefix)));
  }

  // Reads up to `limit` keys with a prefix, starting at `from`. `next` is undefined after the last one.
  async readKeys(prefix, from, limit) {
    const [first, second] = await this.rangesBelow(prefix, from);
    if (!first) return { keys: [], next: undefined };
    const response = await this.range({ ...requestFor(first), limit: String(limit), keys_only: true });
    const keys = (response.kvs ?? []).map((kv) => decode(kv.key));
    return { keys, next: response.more ? `${keys.at(-1)}\0` : second?.from };
  }

  async count(prefix) {
    let count = 0;
    for (const part of await this.rangesBelow(prefix)) count += Number((await this.range({ ...requestFor(part), count_only: true })).count ?? 0);
    return count;
  }

  async has(key) {
    const isReadable = (await this.rangesBelow(key))[0]?.from === key;
    return isReadable && Boolean((await this.range({ key: encode(key), count_only: true })).count);
  }
}

// Truncates a key after the first "/" that follows the prefix, ignoring one directly after the prefix.
function nameBelow(prefix, key) {
  const slash = key.indexOf("/", prefix.length + 1);
  return slash < 0 ? { key, isLeaf: true } : { key: key.slice(0, slash + 1), isLeaf: false };
}

// Reads a page of names, starting at `from`. Returns { entries, next }; next is undefined on the last page.
async function readLevel(keyspace, prefix, from) {
  const entries = [];
  let next = from;
  let batch = 32;
  while (entries.length < PAGE && next !== undefined) {
    const page = await keyspace.readKeys(prefix, next, batch);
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
  entries = [];
  open = new Map(); // entry key -> its Level
  counts = new Map();
  error = undefined;
  isReading = false;

  constructor(keyspace, prefix, redraw) {
    Object.assign(this, { keyspace, prefix, redraw, next: prefix });
  }

  async read() {
    if (this.isReading || this.next === undefined) return;
    this.isReading = true;
    this.redraw();
    try {
      const { entries, next } = await readLevel(this.keyspace, this.prefix, this.next);
      this.entries.push(...entries);
      this.next = next;
      readEach(entries.filter((e) => !e.isLeaf), (e) => this.count(e.key));
    } catch (error) {
      this.error = error;
    }
    this.isReading = false;
    this.redraw();
  }

  // A count that cannot be read is left out.
  async count(key) {
    this.counts.set(key, await this.keyspace.count(key).catch(() => undefined));
    this.redraw();
  }

  async expand(key) {
    this.open.set(key, new Level(this.keyspace, key, this.redraw));
    await this.open.get(key).read();
  }

  // Expands the ancestors of a key.
  async reveal(key) {
    const entry = this.entries.find((e) => !e.isLeaf && key.startsWith(e.key) && key !== e.key);
    if (entry && !this.open.has(entry.key)) await this.expand(entry.key);
    await this.open.get(entry?.key)?.reveal(key);
  }
}

function rowsOf(level, depth, rows = []) {
  level.entries.forEach((entry, i) => {
    const below = level.open.get(entry.key);
    rows.push({ entry, level, depth, below, place: i + 1, count: level.counts.get(entry.key) });
    if (below) rowsOf(below, depth + 1, rows);
  });
  if (level.isReading) rows.push({ text: "Loading…", depth });
  else if (level.error) rows.push({ text: describe(level.error), depth, isBad: true });
  else if (level.next !== undefined) rows.push({ more: level, depth });
  return rows;
}

function toggle(row) {
  if (row.below) row.level.open.delete(row.entry.key);
  else row.level.expand(row.entry.key);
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
    onclick: () => { state.active = idOf(row); choose(row); state.redraw(); },
  }, h("span", { class: "name" }, row.more ? `Next ${PAGE}` : name),
  row.count !== undefined && h("span", { class: "count" }, number(row.count)));
}

function treeView(root, state) {
  const rows = rowsOf(root, 0);
  const places = rows.filter((r) => !r.text);
  if (rows.length === 0) return h("p", { class: "quiet" }, root.keyspace.ranges.length > 0 ? "No keys." : "You may not read any keys.");
  return h("ul", { role: "tree", "aria-label": "Keys", onkeydown: (event) => onKey(event, places, state) },
    rows.map((row) => rowView(row, state, places)));
}

// ---- search: the API has none, so the console scans the names of the keys ----

class Search {
  matches = [];
  scanned = 0;
  next = "";

  constructor(keyspace, text, redraw) {
    Object.assign(this, { keyspace, text, redraw });
  }

  async read() {
    const [matchesMax, scannedMax] = [this.matches.length + PAGE, this.scanned + SEARCH_KEYS];
    this.isReading = true;
    this.error = undefined;
    try {
      while (this.next !== undefined && this.matches.length < matchesMax && this.scanned < scannedMax) {
        this.redraw();
        const { keys, next } = await this.keyspace.readKeys("", this.next, SEARCH_BATCH);
        this.matches.push(...keys.filter((key) => key.includes(this.text)));
        this.scanned += keys.length;
        this.next = next;
      }
    } catch (error) {
      this.error = error;
    }
    this.isReading = false;
    this.redraw();
  }

  view(onBack) {
    return [
      h("p", { class: this.error ? "bad" : "quiet", role: "status" }, this.error ? describe(this.error)
        : `${plural(this.matches.length, "match", "matches")} in ${plural(this.scanned, "key")}${this.next === undefined ? "." : " so far."}`),
      h("ul", { class: "matches" }, this.matches.map((key) =>
        h("li", { class: "key" }, h("a", { href: `#/keys/${toPath(key)}` }, readable(key))))),
      h("p", { class: "actions" },
        !this.isReading && this.next !== undefined && h("button", { type: "button", onclick: () => this.read() }, "Search further"),
        h("button", { type: "button", onclick: onBack }, "Back to the tree")),
    ];
  }
}

// ---- the view ----

export function open(root, path, visit) {
  const state = { key: fromPath(path), active: "", redraw };
  const typed = () => fromReadable(root.querySelector("input").value);
  let list; // a Level or a Search
  let paneVisit;

  function redraw() {
    show(root,
      h("h1", { class: "hidden" }, "Keys"),
      h("div", { class: `browser ${state.key ? "has-key" : ""}` },
        h("div", { class: "tree" },
          h("form", { class: "go", onsubmit: (event) => { event.preventDefault(); search(typed()); } },
            h("input", { name: "key", "aria-label": "Key", placeholder: "Key, or text to find", spellcheck: "false", autocapitalize: "off" }),
            h("button", null, "Search"),
            h("button", { type: "button", title: "Open this key, or create it", onclick: () => { location.hash = `#/keys/${toPath(typed())}`; } }, "Go")),
          list.keyspace.freshness(() => load(list.text)),
          list instanceof Search ? list.view(() => load()) : treeView(list, state),
          nameForm(list.error, () => { load(); select(toPath(state.key)); })),
        h("article", { class: "value", "data-own": true })));
  }

  async function load(text) {
    list?.keyspace.visit.end();
    const keyspace = new Keyspace(new Visit(visit));
    list = text ? new Search(keyspace, text, redraw) : new Level(keyspace, "", redraw);
    await list.read();
    await list.reveal?.(state.key);
  }

  // Also opens the key with exactly that name. A narrow screen shows either a value or the matches.
  async function search(text) {
    load(text);
    const isKey = text !== "" && await list.keyspace.has(text).catch(() => false);
    location.hash = `#/keys/${isKey ? toPath(text) : ""}`;
  }

  function select(newPath) {
    state.key = fromPath(newPath);
    redraw();
    if (state.key || !list.text) root.querySelector("input").value = readable(state.key);
    paneVisit?.end();
    paneVisit = new Visit(visit);
    valuePane(root.querySelector(".value"), state.key, paneVisit, () => load(list.text));
    list.reveal?.(state.key);
  }

  load();
  select(path);
  return select;
}

export const title = (path) => (path ? readable(fromPath(path)) : "Keys");
