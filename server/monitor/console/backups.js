// backups.js: the Backups view, which shows the state of the archive and the timeline of its restore points.

import { cluster, onChange } from "./cluster.js";
import { h, timestamp, show, span } from "./dom.js";

// Returns the archive status from the leader or, if there is no leader, from any member.
function backupNow() {
  const members = cluster.members.filter((m) => m.reachable && m.now.backup);
  const now = (members.find((m) => m.id === cluster.leader) ?? members[0])?.now;
  return now && { ...now.backup, at: now.at };
}

const ago = (ms) => `${span(ms / 1000)} ago`;

// Members track the archive only from its newest base backup on. `choice.at` is the selected recovery target,
// in seconds; undefined: the latest.
function timeline(b, choice, redraw) {
  const base = b.at - b.baseAge;
  const [first, last] = [Math.ceil(base / 1000), Math.floor(b.restorable / 1000)];
  const target = timestamp(1000 * Math.min(Math.max(choice.at ?? last, first), last));
  const part = (name, ms, title) => h("div", { class: name, title, style: { "flex-grow": String(Math.max(ms, 1)) } });
  return h("section", null, h("h2", null, "Restore points"),
    h("p", null, "You can restore to any point in time in the solid range. Changes in the hatched range are not archived yet."),
    h("div", { class: "timeline" },
      part("restorable", b.restorable - base, `Restorable until ${timestamp(b.restorable)}`),
      part("pending", b.at - b.restorable, "Not archived yet")),
    h("div", { class: "ends" }, h("span", null, `Last base backup: ${timestamp(base)}`), h("span", null, `Now: ${timestamp(b.at)}`)),
    first <= last && [
      h("label", { class: "target" }, `Recovery target: ${target}`,
        h("input", { type: "range", min: first, max: last, value: choice.at ?? last, "aria-valuetext": target,
          oninput: (event) => { choice.at = Number(event.target.value); redraw(); } })),
      h("pre", { class: "text" }, `holdfastctl restore --repository URL --time "${target}" --data-dir DIRECTORY`)],
    h("p", { class: "quiet" }, "The archive may reach further back. For the whole recovery window and the named restore points, run ",
      h("code", null, "holdfastctl backup status --repository URL"), "."));
}

function archived(b, choice, redraw) {
  const fact = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
  return [
    h("h1", { class: b.error ? "bad" : b.restorable ? "good" : "warn" },
      b.restorable ? `Latest restore point: ${timestamp(b.restorable)}` : "No restore point yet"),
    b.error && h("p", { class: "note", role: "alert" }, `Repository error: ${b.error}. Retrying. `,
      h("a", { href: "#/alarms/HoldfastArchiveBehind" }, "See the runbook")),
    h("dl", { class: "facts" },
      fact("Archive lag", span(b.behind / 1000)),
      fact("Last base backup", b.baseAge ? ago(b.baseAge) : "none"),
      fact("Last verified", b.verificationAge ? ago(b.verificationAge) : "unknown")),
    b.baseAge > 0 && b.restorable > 0 && timeline(b, choice, redraw),
    h("p", null, "To test a restore into a temporary directory and measure the recovery time, run:"),
    h("pre", { class: "text" }, "holdfastctl backup drill --repository URL"),
    h("p", { class: "quiet" }, "See docs/recovery.md for point-in-time recovery of a key prefix or the whole cluster."),
  ];
}

function notArchived() {
  return [
    h("h1", { class: "warn" }, "No archive is configured"),
    h("p", null, "Set --backup-repository to archive every change outside the cluster and enable point-in-time recovery."),
    h("p", null, "To save a one-off snapshot of all keys and their history, run:"),
    h("pre", { class: "text" }, `holdfastctl --endpoints=${cluster.members[0]?.url ?? "http://127.0.0.1:2379"} snapshot save backup.db`),
    h("p", { class: "quiet" }, "See docs/backup.md for both methods."),
  ];
}

export function open(root) {
  const choice = {};
  const draw = () => {
    const backup = backupNow();
    const isKnown = cluster.members.some((m) => m.reachable);
    show(root, backup ? archived(backup, choice, draw) : isKnown ? notArchived() : h("h1", null, "Backups"));
  };
  draw();
  return onChange(draw);
}

export const title = () => "Backups";
