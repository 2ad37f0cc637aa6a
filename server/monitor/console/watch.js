// watch.js: the Watch view, a live list of the events under a prefix.
//
// After a disconnect, the watch resumes where it left off. If compaction has removed that part of the history, the
// view says so for as long as it is open.

import { describe, isDenied } from "./api.js";
import { decode, encode, endOf, fromPath, fromReadable, readable, toPath } from "./bytes.js";
import { cluster } from "./cluster.js";
import { bytes, clock, h, note, number, plural, show } from "./dom.js";
import { summary } from "./kubernetes.js";
import { Visit } from "./visit.js";

const KEPT = 500;
const DRAW_MS = 200;
const RETRY_MS = 2000;

class Watch {
  events = [];  // newest first
  gaps = [];    // { first, last }: the revisions whose events are lost
  seen = 0;
  next = 0;     // the first revision that has not been received; 0: the watch has yet to begin
  state = "Connecting…";
  paused = null;

  constructor(visit, prefix, redraw) {
    Object.assign(this, { visit, prefix, redraw });
  }

  async run() {
    for (; ; await this.visit.sleep(RETRY_MS)) {
      try {
        await this.follow();
        this.state = "Reconnecting…";
      } catch (error) {
        this.state = isDenied(error) ? "Permission denied. The Users view lists the prefixes that you may read." : `Not watching: ${describe(error)}. Retrying…`;
        if (isDenied(error)) return;
      } finally {
        this.scheduleRedraw();
      }
    }
  }

  async follow() {
    const request = { key: encode(this.prefix || "\0"), range_end: encode(endOf(this.prefix)), start_revision: String(this.next), progress_notify: true };
    const headers = cluster.isStandby ? {} : { "Grpc-Metadata-Hasleader": "true" }; // a member without a leader would fall silent
    for await (const message of this.visit.stream("/v3/watch", { create_request: request }, headers)) {
      if (message.compact_revision) {
        this.gaps.push({ first: this.next, last: Number(message.compact_revision) - 1 });
        this.next = Number(message.compact_revision);
        return;
      }
      if (message.canceled) throw new Error(message.cancel_reason || "the watch was cancelled");
      // Only in a progress notification does the header say how far the events have been sent.
      if (message.events) message.events.forEach((event) => this.add(event));
      else if (!message.created || this.next === 0) this.next = Math.max(this.next, Number(message.header.revision) + 1);
      this.state = "";
      this.scheduleRedraw();
    }
  }

  add({ type, kv }) {
    const [key, value, revision] = [decode(kv.key), decode(kv.value), Number(kv.mod_revision)];
    this.events.unshift({ at: Date.now(), isDelete: type === "DELETE", key, preview: summary(key, value, 200), size: value.length, revision });
    this.events.length = Math.min(this.events.length, KEPT);
    this.seen++;
    this.next = revision + 1;
  }

  async scheduleRedraw() {
    if (this.isDrawDue) return;
    this.isDrawDue = true;
    await this.visit.sleep(DRAW_MS);
    this.isDrawDue = false;
    this.redraw();
  }
}

function gapNote({ first, last }) {
  const revisions = first === last ? `revision ${number(first)}` : `revisions ${number(first)} to ${number(last)}`;
  return note(`Events may be missing: compaction removed ${revisions} before the watch could resume.`);
}

function rowOf(e) {
  return h("tr", null,
    h("td", { class: "quiet" }, clock(e.at)), h("td", { class: "number" }, number(e.revision)),
    h("td", { class: e.isDelete ? "bad" : "" }, e.isDelete ? "delete" : "put"),
    h("td", { class: "key" }, h("a", { href: `#/keys/${toPath(e.key)}` }, readable(e.key))),
    h("td", { class: "preview" }, e.isDelete ? "" : [e.preview, e.size > 200 && h("span", { class: "quiet" }, ` … ${bytes(e.size)}`)]));
}

export function open(root, path, visit) {
  const prefix = fromPath(path);
  let watch;
  const start = () => {
    watch?.visit.end();
    watch = new Watch(new Visit(visit), prefix, () => draw());
    watch.run();
    draw();
  };
  const go = (event) => {
    event.preventDefault();
    const hash = `#/watch/${toPath(fromReadable(new FormData(event.target).get("prefix")))}`;
    if (hash === location.hash) start();
    else location.hash = hash;
  };
  const draw = () => {
    const events = watch?.paused ?? watch?.events ?? [];
    const togglePause = () => { watch.paused = watch.paused ? null : [...watch.events]; draw(); };
    show(root,
      h("h1", null, "Watch"),
      h("form", { class: "go", onsubmit: go },
        h("input", { name: "prefix", "aria-label": "Prefix", placeholder: "Prefix (empty for all keys)", value: readable(prefix), spellcheck: "false", autocapitalize: "off" }),
        h("button", { class: "primary" }, "Watch"),
        watch && h("button", { type: "button", "aria-pressed": String(Boolean(watch.paused)), onclick: togglePause }, watch.paused ? "Resume" : "Pause")),
      watch && h("p", { class: "quiet", role: "status" }, watch.state || (watch.seen === 0 ? "No events yet."
        : `${plural(watch.seen, "event")}${watch.seen > KEPT ? `; showing the last ${KEPT}` : ""}.`)),
      watch?.gaps.map(gapNote),
      events.length > 0 && h("table", { class: "events lines" },
        h("thead", null, h("tr", null, h("th", { scope: "col" }, "Received"), h("th", { scope: "col", class: "number" }, "Revision"),
          ["Type", "Key", "Value"].map((t) => h("th", { scope: "col" }, t)))),
        h("tbody", null, events.map(rowOf))));
  };
  if (prefix) start(); // watch all keys only on request
  else draw();
}

export const title = () => "Watch";
