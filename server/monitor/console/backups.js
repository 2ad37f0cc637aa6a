// backups.js: whether the cluster is archived, and until which moment it could be restored.

import { cluster, onChange } from "./cluster.js";
import { h, moment, show, span } from "./dom.js";

// The leader's word; without a leader that of any member.
function backupNow() {
  const members = cluster.members.filter((m) => m.answers && m.now.backup);
  return (members.find((m) => m.id === cluster.leader) ?? members[0])?.now.backup;
}

const ago = (ms) => `${span(ms / 1000)} ago`;

function archived(b) {
  const fact = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
  return [
    h("h1", { class: b.trouble ? "bad" : "good" },
      b.restorable ? `Restorable until ${moment(b.restorable)}` : "Nothing can be restored yet"),
    b.trouble && h("p", { class: "note", role: "alert" }, `The repository fails: ${b.trouble}. It is tried again. `,
      h("a", { href: "#/alarms/HoldfastArchiveBehind" }, "What to do")),
    h("dl", { class: "facts" },
      fact("Behind", span(b.behind / 1000)),
      fact("Last complete state", b.baseAge ? ago(b.baseAge) : "none"),
      fact("Untested for", b.proofAge ? span(b.proofAge / 1000) : "an unknown time")),
    h("p", null, "A test restores it into a temporary folder, and says how long that takes:"),
    h("pre", { class: "text" }, "holdfastctl backup drill --repository URL"),
    h("p", { class: "quiet" }, "docs/recovery.md says how to bring back keys, or the whole cluster, as of any moment."),
  ];
}

function notArchived() {
  return [
    h("h1", { class: "warn" }, "No archive is configured"),
    h("p", null, "With --backup-repository every change is kept outside the cluster, and any moment can be restored."),
    h("p", null, "A snapshot holds all keys and their history as of one moment:"),
    h("pre", { class: "text" }, `holdfastctl --endpoints=${cluster.members[0]?.url ?? "http://127.0.0.1:2379"} snapshot save backup.db`),
    h("p", { class: "quiet" }, "docs/backup.md explains both."),
  ];
}

export function open(root) {
  const draw = () => {
    const backup = backupNow();
    const isKnown = cluster.members.some((m) => m.answers);
    show(root, backup ? archived(backup) : isKnown ? notArchived() : h("h1", null, "Backups"));
  };
  draw();
  return onChange(draw);
}

export const title = () => "Backups";
