// backups.js: the Backups view, which shows the state of the archive and the latest restore point.

import { cluster, onChange } from "./cluster.js";
import { h, timestamp, show, span } from "./dom.js";

// Returns the archive status from the leader or, if there is no leader, from any member.
function backupNow() {
  const members = cluster.members.filter((m) => m.reachable && m.now.backup);
  return (members.find((m) => m.id === cluster.leader) ?? members[0])?.now.backup;
}

const ago = (ms) => `${span(ms / 1000)} ago`;

function archived(b) {
  const fact = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
  return [
    h("h1", { class: b.error ? "bad" : "good" },
      b.restorable ? `Latest restore point: ${timestamp(b.restorable)}` : "No restore point yet"),
    b.error && h("p", { class: "note", role: "alert" }, `Repository error: ${b.error}. Retrying. `,
      h("a", { href: "#/alarms/HoldfastArchiveBehind" }, "See the runbook")),
    h("dl", { class: "facts" },
      fact("Archive lag", span(b.behind / 1000)),
      fact("Last base backup", b.baseAge ? ago(b.baseAge) : "none"),
      fact("Last verified", b.verificationAge ? ago(b.verificationAge) : "unknown")),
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
  const draw = () => {
    const backup = backupNow();
    const isKnown = cluster.members.some((m) => m.reachable);
    show(root, backup ? archived(backup) : isKnown ? notArchived() : h("h1", null, "Backups"));
  };
  draw();
  return onChange(draw);
}

export const title = () => "Backups";
