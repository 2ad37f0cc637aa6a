// incidents.js: the Changes view, which lists bulk changes with a sample of each. It needs the root role.

import { decode, readable } from "./bytes.js";
import { command, ctl } from "./commands.js";
import { h, note, number, timestamp } from "./dom.js";
import { isSecret } from "./kubernetes.js";

const ALIKE_PERMILLE = 700;

const text = (base64) => readable(decode(base64));
const score = (permille) => ((permille ?? 0) / 1000).toFixed(2);
const kindOf = (i) => [i.has_deletions && "deleted", i.has_overwrites && "overwritten"].filter(Boolean).join(" or ");
const isOpen = (i) => !i.is_resolved && !i.is_ongoing;

// The scores in plain words, as `holdfastctl undo` lists them.
function effect(i) {
  const remaining = i.jaccard_permille ?? 0;
  const words = [
    i.has_deletions && remaining <= 1000 && (remaining === 0 && !i.has_overwrites
      ? `None of the ${number(Number(i.keys))} keys remain.` : `${Math.floor(remaining / 10)}% of the keys there remain.`),
    i.has_overwrites && `The new values ${i.cosine_permille >= ALIKE_PERMILLE ? "resemble" : "are unlike"} the old ones.`];
  return words.filter(Boolean).join(" ");
}

function sample({ sample: s, is_compacted: isCompacted }) {
  if (!s) return h("p", { class: "quiet" }, isCompacted ? "No sample: the history has been compacted." : "No sample.");
  const isHidden = [s.before, s.after].some((value) => isSecret(decode(s.key), decode(value)));
  const shown = (value) => (isHidden ? "(hidden)" : text(value));
  return h("pre", { class: "text" },
    `Key:    ${text(s.key)}\nBefore: ${shown(s.before)}\nAfter:  ${s.is_deleted ? "(deleted)" : shown(s.after)}`);
}

function incident(i, all) {
  const isAlert = i.is_alert && !i.is_resolved;
  const runs = all.filter((j) => isOpen(j) && j.user === i.user && j.prefix === i.prefix && kindOf(j) === kindOf(i));
  const facts = [`Incident ${i.id}`, `revisions ${i.first_revision} to ${i.last_revision}`,
    (i.jaccard_permille ?? 0) <= 1000 && `Jaccard ${score(i.jaccard_permille)}`,
    i.has_overwrites && `cosine ${score(i.cosine_permille)}`];
  return h("details", { class: isAlert ? "finding warn" : "finding", open: isAlert, "data-key": i.id },
    h("summary", null, `${isAlert ? "Alert: " : ""}${timestamp(Number(i.first_ms ?? 0))}: ${number(Number(i.keys))} keys ` +
      `${kindOf(i)} under "${text(i.prefix)}"${i.user ? ` by ${i.user}` : ""}` +
      (i.is_resolved ? " (resolved)" : i.is_ongoing ? " (ongoing)" : "")),
    h("div", { class: "runbook" }, h("p", null, effect(i)), sample(i),
      h("p", { class: "quiet" }, `${facts.filter(Boolean).join(", ")}.`),
      isOpen(i) && [h("p", null, "To undo it:"), command(ctl(["undo"], i.id))],
      isOpen(i) && runs.length > 1 && [h("p", null, "To undo all runs:"), command(ctl(["undo"], ...runs.map((j) => j.id)))]));
}

export function open(root, path, visit) {
  visit.present(root, {
    title: title(),
    read: (reading) => reading.call("/v3/holdfast/incidents", { with_samples: true }),
    render: ({ incidents = [] }) => (incidents.length === 0
      ? h("p", { class: "quiet" }, "None. Bursts that delete or overwrite 20 keys or more appear here.")
      : h("section", null, incidents.map((i) => incident(i, incidents)).reverse())),
    denial: () => note("This list requires the root role."),
  });
}

export const title = () => "Bulk changes";
