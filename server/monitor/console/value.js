// value.js: the pane that shows one key's value and history, and changes it.
//
// Every change is a transaction conditional on the displayed revision, so a concurrent write is never
// silently overwritten.

import { Reader } from "./access.js";
import { describe, isUnavailable } from "./api.js";
import { encode, head, readable } from "./bytes.js";
import { diffLines, withContext } from "./diff.js";
import { bytes, fact, h, headRow, note, number, plural, show } from "./dom.js";
import { FORMATS, editorOf, formatsOf } from "./forms.js";
import { History, readKv } from "./history.js";
import { conceal, disclose, isBlank, isSecret, secretLines } from "./kubernetes.js";
import { isLockKey, leaseName } from "./leases.js";
import { Visit } from "./visit.js";

const SHOWN_BYTES = 256 * 1024;

const button = (text, onclick) => h("button", { type: "button", "data-key": text, onclick }, text);

class Pane {
  format = "";
  isWriting = false;

  constructor(root, key, visit, onKeysChange) {
    Object.assign(this, { root, key, visit, onKeysChange });
  }

  // Sets the given members, and redraws.
  update(change) {
    show(this.root, Object.assign(this, change).view());
  }

  // ---- reading ----

  async read() {
    this.reading?.end();
    this.reading = new Visit(this.visit);
    const history = new History(new Reader(this.reading), this.key);
    // `to` is the position of the version that is shown, and `from` that of the one it is compared with.
    this.update({ history: undefined, from: 0, to: 0, note: "", draft: undefined, isReading: false });
    try {
      await history.readCurrent();
    } catch (error) {
      this.update({ note: describe(error) });
      return;
    }
    this.update({ history });
    if (history.current?.version !== 1) await this.readOlder();
  }

  async readOlder() {
    this.update({ isReading: true });
    try {
      await this.history.readOlder();
    } catch (error) {
      this.note = describe(error);
    }
    this.update({ isReading: false });
  }

  // ---- writing ----

  // Applies `request` if the key's mod revision is still `revision` (0: if the key does not exist). Otherwise
  // returns { theirs }, the key as it is now, or { error }. `isDone` recognizes the effect of an earlier attempt.
  async change(request, revision, isDone) {
    if (this.isWriting) return {};
    this.update({ isWriting: true });
    try {
      const response = await this.visit.write("/v3/kv/txn", {
        compare: [{ key: encode(this.key), target: "MOD", result: "EQUAL", mod_revision: String(revision) }],
        success: [request],
        failure: [{ request_range: { key: encode(this.key) } }],
      });
      this.isWriting = false;
      const kv = response.responses?.[0]?.response_range?.kvs?.[0];
      if (!response.succeeded && !isDone(kv && readKv(kv))) {
        this.update({ note: kv ? `Another client modified this key at revision ${number(Number(kv.mod_revision))}.` : "Another client deleted this key." });
        return { theirs: kv ? readKv(kv) : { revision: 0 } };
      }
    } catch (error) {
      this.update({ isWriting: false, note: describe(error) + (isUnavailable(error) ? ". The change may have been applied; it is safe to try again." : "") });
      return { error };
    }
    if (revision === 0 || request.request_delete_range) this.onKeysChange();
    this.read();
    return {};
  }

  edit(value, format) {
    this.update({ note: "", draft: { ...editorOf(value, format), revision: this.history.current?.revision ?? 0 } });
    this.root.querySelector("textarea").focus();
  }

  async save(event) {
    event.preventDefault();
    const { draft } = this;
    let value;
    try {
      value = draft.parse(event.target.elements.text.value);
    } catch (error) {
      this.update({ note: error.message });
      return;
    }
    const doubt = value !== draft.doubted && draft.doubt?.(value);
    if (doubt) {
      draft.doubted = value;
      this.update({ note: `${doubt} Save again to store it anyway.` });
      return;
    }
    const put = { key: encode(this.key), value: encode(value), ignore_lease: draft.revision !== 0 };
    const { theirs } = await this.change({ request_put: put }, draft.revision, (kv) => kv?.value === value);
    if (!theirs) return;
    Object.assign(draft, { revision: theirs.revision, hasConflict: true });
    this.update({ note: `${this.note} Your edits are kept below.` });
  }

  // Follows the rules of `holdfastctl undo`: a version returns with its lease, and a lock that was released does not.
  async restore(version, lease = version.lease) {
    const { current } = this.history;
    const isLock = isLockKey(this.key, version.lease);
    if (isLock && current?.created !== version.created) {
      this.update({ note: "This key was a lock or an election. It cannot be restored, because another client may hold it now." });
      return;
    }
    const put = { key: encode(this.key), value: encode(version.value), lease };
    const { error } = await this.change({ request_put: put }, current?.revision ?? 0, (kv) => kv?.value === version.value && kv.lease === lease);
    if (!/lease not found/.test(error?.message)) return;
    this.update({ note: ["The lease of this version has ended, so it would be gone by now. ",
      !isLock && ["Without a lease, it would never expire. ", button("Restore without a lease", () => this.restore(version, "0"))]] });
  }

  remove() {
    if (!confirm(`Delete ${readable(this.key)}?`)) return;
    this.change({ request_delete_range: { key: encode(this.key) } }, this.history.current.revision, (kv) => !kv);
  }

  // ---- rendering ----

  view() {
    const { history } = this;
    const top = [
      h("div", { class: "section-head" }, h("h2", null, readable(this.key)),
        !this.draft && (history?.reader ?? new Reader()).freshness(() => this.read())),
      h("div", { hidden: !this.note }, this.note && note(this.note))];
    if (!history) return [top, !this.note && h("p", { class: "quiet" }, "Loading…")];
    if (this.draft) return [top, this.editor()];
    const shown = history.versions[this.to];
    return [top, h("div", { class: "content" },
      h("div", { class: "actions", role: "status", hidden: shown && shown === history.current }, this.status(shown)),
      shown && [this.facts(shown), this.actions(shown), this.content(), this.historyTable()])];
  }

  status(shown) {
    const { current, versions } = this.history;
    if (current) return shown !== current && h("p", { class: "warn" }, `This is an earlier version. The current one is at revision ${number(current.revision)}.`);
    return [
      shown ? h("p", { class: "warn" }, `This key was deleted at revision ${number(versions[0].deletedAt)}.`)
        : h("p", null, this.isReading ? "Key not found. Looking for a deleted version…" : "Key not found."),
      button("Create key", () => this.edit("", "Text"))];
  }

  facts(kv) {
    return h("dl", { class: "facts" },
      fact("Revision", number(kv.revision)), fact("Version", number(kv.version)), fact("Created at", number(kv.created)),
      fact("Size", bytes(kv.value.length)),
      kv.lease !== "0" && fact("Lease", h("a", { href: `#/leases/${kv.lease}` }, leaseName(kv.lease))));
  }

  actions(kv) {
    const { current, versions } = this.history;
    const isAlone = this.to === this.from;
    const format = this.formatOf(kv);
    return h("div", { class: "actions" },
      versions.some(({ value }) => isSecret(this.key, value)) &&
        h("button", { type: "button", onclick: () => this.update({ showsSecret: !this.showsSecret }) }, this.showsSecret ? "Hide secret" : "Show secret"),
      !this.isHidden(kv) && h("div", { class: "choice", role: "group", "aria-label": "Format" }, formatsOf(kv.value).map((name) =>
        h("button", { type: "button", "aria-pressed": String(name === format), onclick: () => this.update({ format: name }) }, name))),
      current && isAlone && format !== "Kubernetes" && !this.isHidden(kv) && button("Edit", () => this.edit(kv.value, format)),
      kv === current ? button("Delete", () => this.remove()) : isAlone && button("Restore this version", () => this.restore(kv)));
  }

  isHidden(kv) {
    return !this.showsSecret && isSecret(this.key, kv.value);
  }

  formatOf(kv) {
    const formats = formatsOf(kv.value);
    return formats.includes(this.format) ? this.format : formats[0];
  }

  // A Kubernetes object can be decoded only as a whole.
  isTruncated(kv) {
    return kv.value.length > SHOWN_BYTES && !this.showsAll && !this.isHidden(kv) && this.formatOf(kv) !== "Kubernetes";
  }

  linesOf(kv, hasBlanks = false) {
    if (this.isHidden(kv)) return secretLines(kv.value, hasBlanks);
    const format = this.formatOf(kv);
    if (!this.isTruncated(kv)) return FORMATS[format](kv.value, hasBlanks);
    return FORMATS[format === "JSON" ? "Text" : format](head(kv.value, SHOWN_BYTES));
  }

  content() {
    const [from, to] = [this.history.versions[this.from], this.history.versions[this.to]];
    const display = this.showsSecret ? disclose : conceal; // after the diff, which then shows which entries changed
    return h("div", null,
      from !== to ? this.difference(from, to, display)
        : h("pre", { class: `text ${this.formatOf(to).toLowerCase()}`, tabindex: "0", "aria-label": "Value" }, display(this.linesOf(to))),
      [from, to].some((kv) => this.isTruncated(kv)) && h("p", { class: "actions quiet" },
        `Showing the first ${bytes(SHOWN_BYTES)}.`, button("Show all", () => this.update({ showsAll: true }))));
  }

  difference(from, to, display) {
    const diff = diffLines(this.linesOf(from, true), this.linesOf(to, true));
    if (diff.every((line) => line.sign === " ")) {
      return h("p", { class: "quiet same", role: "status" },
        from.value === to.value ? "The values are identical." : "The values differ, but not in what is shown here.");
    }
    const lines = withContext(diff.filter((line) => line.sign !== " " || !isBlank(line.text)));
    const names = { "-": "removed", "+": "added", " ": "" };
    return h("pre", { class: "text", tabindex: "0", "aria-label": `From revision ${from.revision} to ${to.revision}` },
      lines.map((line) => (line === null ? h("span", { class: "gap" }, "⋯\n")
        : h("span", { class: names[line.sign] }, `${line.sign} ${display(line.text)}\n`))));
  }

  historyTable() {
    const { versions, end } = this.history;
    const hasDeletions = versions.some((kv) => kv.deletedAt);
    const pick = (name, label, i, change) => h("td", null, h("input", {
      type: "radio", name, checked: this[name] === i, "aria-label": `${label} revision ${versions[i].revision}`,
      onchange: () => this.update({ ...change, note: "" }),
    }));
    return h("section", null,
      h("h3", null, "History"),
      versions.length > 1 && h("table", null,
        h("thead", null, headRow(["Show", "Compare with"], ["Revision", "Version", "Size", ...hasDeletions ? ["Deleted"] : []])),
        h("tbody", null, versions.map((kv, i) => h("tr", { "data-key": kv.revision },
          pick("to", "Show", i, { to: i, from: i }), pick("from", "Compare with", i, { from: i }),
          [number(kv.revision), number(kv.version), bytes(kv.value.length), ...hasDeletions ? [kv.deletedAt ? number(kv.deletedAt) : "–"] : []]
            .map((text) => h("td", { class: "number" }, text)))))),
      h("p", { class: "actions quiet" }, `${plural(versions.length, "version")}${end && `; ${end}`}.`,
        !end && (this.isReading ? "Loading…" : button("Older versions", () => this.readOlder()))));
  }

  editor() {
    const { draft: { format, text, hint, revision, hasConflict }, isWriting } = this;
    return h("form", { class: "editor", onsubmit: (event) => this.save(event) },
      h("textarea", { name: "text", "aria-label": `Value as ${format}`, spellcheck: "false", autocapitalize: "off", autocorrect: "off", "data-own": true }, text),
      hint && h("p", { class: "quiet" }, hint),
      h("p", { class: "actions" },
        h("button", { class: "primary", disabled: isWriting }, hasConflict && revision ? `Overwrite revision ${number(revision)}` : "Save"),
        h("button", { type: "button", disabled: isWriting, onclick: () => this.read() }, "Cancel"),
        h("span", { class: "quiet" }, revision ? `Saved only if the key is still at revision ${number(revision)}.` : "Saved only if the key does not exist yet.")));
  }
}

export function valuePane(root, key, visit, onKeysChange) {
  root.replaceChildren();
  if (key === "") show(root, h("p", { class: "quiet hint" }, "Select a key."));
  else new Pane(root, key, visit, onKeysChange).read();
}
