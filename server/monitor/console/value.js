// value.js: the pane that shows and edits one key's value and history.
//
// Every change is a transaction conditional on the displayed revision, so a concurrent write is never
// silently overwritten.

import { call, decode, encode, readable } from "./api.js";
import { diffLines, withContext } from "./diff.js";
import { bytes, h, headRow, number, plural, show } from "./dom.js";
import { FORMATS, formatsOf } from "./forms.js";
import { conceal, disclose, isBlank, isSecret, secretLines } from "./kubernetes.js";

const VERSIONS = 10; // versions per page
const SHOWN_BYTES = 64 * 1024;

function readKv(kv) {
  return {
    value: decode(kv.value), revision: Number(kv.mod_revision), version: Number(kv.version),
    created: Number(kv.create_revision), lease: kv.lease ?? "0",
  };
}

// Returns undefined if the key does not exist at that revision.
async function readKey(key, revision = 0) {
  const response = await call("/v3/kv/range", { key: encode(key), revision: String(revision) });
  return response.kvs?.[0] && readKv(response.kvs[0]);
}

class Pane {
  constructor(root, key, onKeysChange) {
    Object.assign(this, { root, key, onKeysChange, versions: [], from: 0, to: 0, format: "", note: "", draft: null });
  }

  get kv() {
    return this.versions[0];
  }

  isHidden(kv) {
    return !this.showsSecret && isSecret(this.key, kv.value);
  }

  async read() {
    this.note = "";
    this.draft = null;
    try {
      const kv = await readKey(this.key);
      this.versions = kv ? [kv] : [];
      this.isRead = true;
      this.oldest = "";
      this.from = this.to = 0;
      if (kv && !formatsOf(kv.value).includes(this.format)) [this.format] = formatsOf(kv.value);
    } catch (error) {
      this.note = error.message;
    }
    this.draw();
    if (this.kv) await this.readOlder();
  }

  // Loads older versions by reading the key one revision before each modification.
  async readOlder() {
    const wanted = this.versions.length + VERSIONS;
    try {
      while (this.versions.length < wanted && !this.oldest) {
        const last = this.versions.at(-1);
        if (last.version === 1) this.oldest = `created at revision ${number(last.revision)}`;
        else this.versions.push(await readKey(this.key, last.revision - 1));
      }
    } catch (error) {
      if (!/compacted/.test(error.message)) this.note = error.message;
      this.oldest = "older versions have been compacted";
    }
    this.draw();
  }

  // Applies `request` if the key's mod revision is still `revision` (0: if the key does not exist).
  async change(request, revision) {
    try {
      const response = await call("/v3/kv/txn", {
        compare: [{ key: encode(this.key), target: "MOD", result: "EQUAL", mod_revision: String(revision) }],
        success: [request],
        failure: [{ request_range: { key: encode(this.key) } }],
      });
      if (response.succeeded) return true;
      const kv = response.responses?.[0]?.response_range?.kvs?.[0];
      this.conflict = kv ? readKv(kv) : { revision: 0 };
      this.note = kv ? `Another client modified this key at revision ${number(this.conflict.revision)}. Your edits are kept below.`
        : "Another client deleted this key. Your edits are kept below.";
    } catch (error) {
      this.note = error.message;
    }
    this.draw();
    return false;
  }

  async save(event) {
    event.preventDefault();
    this.draft = new FormData(event.target).get("text");
    let value;
    try {
      value = FORMATS[this.format].parse(this.draft.replace(/\r\n/g, "\n"));
    } catch (error) {
      this.note = `Invalid ${this.format}: ${error.message}`;
      this.draw();
      return;
    }
    const revision = this.conflict?.revision ?? this.kv?.revision ?? 0;
    const isNew = revision === 0;
    const put = { key: encode(this.key), value: encode(value), ignore_lease: !isNew };
    if (await this.change({ request_put: put }, revision)) {
      this.conflict = undefined;
      await this.read();
      if (isNew) this.onKeysChange();
    }
  }

  async remove() {
    const request = { request_delete_range: { key: encode(this.key) } };
    if (!confirm(`Delete ${readable(this.key)}?`)) return;
    if (await this.change(request, this.kv.revision)) {
      await this.read();
      this.onKeysChange();
    }
  }

  edit(text) {
    this.conflict = undefined;
    this.note = "";
    this.draft = text;
    this.draw();
    this.root.querySelector("textarea")?.focus();
  }

  draw() {
    show(this.root, this.view());
  }

  // ---- rendering ----

  view() {
    if (this.key === "") return h("p", { class: "quiet hint" }, "Select a key.");
    const title = h("h2", null, readable(this.key));
    const note = this.note && h("p", { class: "note", role: "alert" }, this.note);
    if (!this.isRead) return [title, note || h("p", { class: "quiet" }, "Loading…")];
    if (this.draft !== null) return [title, note, this.editor()];
    if (!this.kv) {
      return [title, note, h("p", null, "Key not found."),
        h("p", { class: "actions" }, h("button", { type: "button", onclick: () => { this.format = "Text"; this.edit(""); } }, "Create key"))];
    }
    return [title, this.facts(), note, this.actions(), this.content(), this.history()];
  }

  facts() {
    const { kv } = this;
    const fact = (name, ...value) => h("div", null, h("dt", null, name), h("dd", null, value));
    return h("dl", { class: "facts" },
      fact("Revision", number(kv.revision)), fact("Version", number(kv.version)), fact("Created at", number(kv.created)),
      fact("Size", bytes(kv.value.length)),
      kv.lease !== "0" && fact("Lease", h("a", { href: `#/leases/${kv.lease}` }, BigInt(kv.lease).toString(16))));
  }

  actions() {
    const canEdit = this.to === this.from && FORMATS[this.format].edit && !this.isHidden(this.kv);
    const toggleSecret = () => { this.showsSecret = !this.showsSecret; this.draw(); };
    return h("div", { class: "actions" },
      this.versions.some((kv) => isSecret(this.key, kv.value)) &&
        h("button", { type: "button", onclick: toggleSecret }, this.showsSecret ? "Hide secret" : "Show secret"),
      !this.isHidden(this.kv) && h("div", { class: "choice", role: "group", "aria-label": "Format" }, formatsOf(this.kv.value).map((format) => h("button", {
        type: "button", "aria-pressed": String(format === this.format), onclick: () => { this.format = format; this.draw(); },
      }, format))),
      h("button", { type: "button", onclick: () => this.read() }, "Reload"),
      canEdit && h("button", { type: "button", onclick: () => this.edit(FORMATS[this.format].edit(this.kv.value)) }, "Edit"),
      h("button", { type: "button", onclick: () => this.remove() }, "Delete"));
  }

  formatOf(kv) {
    const formats = formatsOf(kv.value);
    return formats.includes(this.format) ? this.format : formats[0];
  }

  // A Kubernetes object can be decoded only as a whole.
  isTruncated(kv) {
    return kv.value.length > SHOWN_BYTES && !this.isHidden(kv) && this.formatOf(kv) !== "Kubernetes";
  }

  linesOf(kv, hasBlanks = false) {
    if (this.isHidden(kv)) return secretLines(kv.value, hasBlanks);
    const format = this.formatOf(kv);
    if (!this.isTruncated(kv)) return FORMATS[format].lines(kv.value, hasBlanks);
    const start = kv.value.slice(0, SHOWN_BYTES);
    return format === "Hex" ? FORMATS.Hex.lines(start) : start;
  }

  content() {
    const from = this.versions[this.from];
    const to = this.versions[this.to];
    const display = this.showsSecret ? disclose : conceal; // after the diff, which then shows which entries changed
    if (from === to) {
      return h("div", null,
        h("pre", { class: `text ${this.format.toLowerCase()}`, tabindex: "0", "aria-label": "Value" }, display(this.linesOf(to))),
        this.isTruncated(to) && h("p", { class: "quiet" }, `Showing the first ${bytes(SHOWN_BYTES)} of ${bytes(to.value.length)}.`));
    }
    const diff = diffLines(this.linesOf(from, true), this.linesOf(to, true));
    if (diff.every((line) => line.sign === " ")) {
      return h("p", { class: "quiet", role: "status" },
        from.value === to.value ? "The values are identical." : "The values differ, but not in what is shown here.");
    }
    const lines = withContext(diff.filter((line) => line.sign !== " " || !isBlank(line.text)));
    const names = { "-": "removed", "+": "added", " ": "" };
    return h("pre", { class: "text", tabindex: "0", "aria-label": `From revision ${from.revision} to ${to.revision}` },
      lines.map((line) => (line === null ? h("span", { class: "gap" }, "⋯\n")
        : h("span", { class: names[line.sign] }, `${line.sign} ${display(line.text)}\n`))));
  }

  history() {
    const pick = (name, i) => h("input", {
      type: "radio", name, checked: this[name] === i, "aria-label": `${name === "from" ? "Compare from" : "to"} revision ${this.versions[i].revision}`,
      onchange: () => { this[name] = i; this.draw(); },
    });
    return h("section", null,
      h("h3", null, "History"),
      this.versions.length > 1 && this.from === this.to && h("p", { class: "quiet" }, "Select two versions to compare them."),
      this.versions.length > 1 && h("table", null,
        h("thead", null, headRow(["From", "To"], ["Revision", "Version", "Size"])),
        h("tbody", null, this.versions.map((kv, i) => h("tr", { "data-key": kv.revision },
          h("td", null, pick("from", i)), h("td", null, pick("to", i)),
          h("td", { class: "number" }, number(kv.revision)), h("td", { class: "number" }, number(kv.version)),
          h("td", { class: "number" }, bytes(kv.value.length)))))),
      h("p", { class: "quiet" }, this.oldest ? `${plural(this.versions.length, "version")}; ${this.oldest}.`
        : h("button", { type: "button", onclick: () => this.readOlder() }, "Older versions")));
  }

  editor() {
    const revision = this.conflict?.revision ?? this.kv?.revision ?? 0;
    return h("form", { class: "editor", onsubmit: (event) => this.save(event) },
      h("textarea", { name: "text", "aria-label": `Value as ${this.format}`, spellcheck: "false", "data-own": true }, this.draft),
      h("p", { class: "actions" },
        h("button", { class: "primary" }, this.conflict ? `Overwrite revision ${number(revision)}` : "Save"),
        h("button", { type: "button", onclick: () => this.read() }, "Cancel"),
        h("span", { class: "quiet" }, revision ? `Saved only if the key is still at revision ${number(revision)}.` : "Saved only if the key does not exist yet.")));
  }
}

export function valuePane(root, key, onKeysChange) {
  const pane = new Pane(root, key, onKeysChange);
  if (key === "") pane.draw();
  else pane.read();
}
