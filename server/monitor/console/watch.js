// watch.js: the Watch view, a live list of the events under a prefix.

import { decode, encode, endOf, fromPath, fromText, isDenied, readable, stream, toPath } from "./api.js";
import { bytes, clock, h, number, plural, show } from "./dom.js";
import { summary } from "./kubernetes.js";

const KEPT = 500;
const DRAW_MS = 200;

class Watch {
  constructor(prefix, redraw) {
    Object.assign(this, { prefix, redraw, events: [], seen: 0, next: 0, state: "connecting", paused: null, stop: new AbortController() });
    this.run();
  }

  async run() {
    while (!this.stop.signal.aborted) {
      try {
        await stream("/v3/watch", { create_request: {
          key: encode(this.prefix || "\0"), range_end: encode(this.prefix ? endOf(this.prefix) : "\0"), start_revision: String(this.next),
        } }, this.stop.signal, (message) => this.onMessage(message));
        this.state = "The stream ended; reconnecting.";
      } catch (error) {
        if (this.stop.signal.aborted) return;
        if (isDenied(error)) {
          this.state = "Permission denied. The Users view lists the prefixes that you may read.";
          return this.scheduleRedraw();
        }
        this.state = `${error.message}; retrying.`;
      }
      this.scheduleRedraw();
      await new Promise((resolve) => { setTimeout(resolve, 2000); });
    }
  }

  onMessage(message) {
    if (message.created) this.state = "";
    if (message.canceled) throw new Error(message.cancel_reason || "the watch was cancelled");
    this.next = Number(message.header.revision) + 1; // resume here after reconnecting
    for (const event of message.events ?? []) {
      this.seen++;
      const key = decode(event.kv.key);
      const value = decode(event.kv.value);
      this.events.unshift({ at: Date.now(), id: this.seen, isDelete: event.type === "DELETE", key,
        preview: summary(key, value, 200), size: value.length, revision: Number(event.kv.mod_revision) });
    }
    this.events.length = Math.min(this.events.length, KEPT);
    this.scheduleRedraw();
  }

  scheduleRedraw() {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      this.redraw();
    }, DRAW_MS);
  }
}

function rowOf(e) {
  return h("tr", null,
    h("td", { class: "quiet" }, clock(e.at)), h("td", { class: "number" }, number(e.revision)),
    h("td", { class: e.isDelete ? "bad" : "" }, e.isDelete ? "delete" : "put"),
    h("td", { class: "key" }, h("a", { href: `#/keys/${toPath(e.key)}` }, readable(e.key))),
    h("td", { class: "preview" }, e.isDelete ? "" : [e.preview, e.size > 200 && h("span", { class: "quiet" }, ` … ${bytes(e.size)}`)]));
}

export function open(root, path) {
  const prefix = fromPath(path);
  let watch;
  const start = () => {
    watch?.stop.abort();
    watch = new Watch(prefix, () => draw());
    draw();
  };
  const go = (event) => {
    event.preventDefault();
    const hash = `#/watch/${toPath(fromText(new FormData(event.target).get("prefix")))}`;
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
      events.length > 0 && h("table", { class: "events lines" },
        h("thead", null, h("tr", null, h("th", { scope: "col" }, "Time"), h("th", { scope: "col", class: "number" }, "Revision"),
          ["Type", "Key", "Value"].map((t) => h("th", { scope: "col" }, t)))),
        h("tbody", null, events.map(rowOf))));
  };
  if (prefix) start(); // watch all keys only on request
  else draw();
  return () => watch?.stop.abort();
}

export const title = () => "Watch";
