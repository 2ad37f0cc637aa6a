// backups.js: the Backups view, which shows the state of the archive and what can be restored from it.

import { describe } from "./api.js";
import { cluster, onChange, requestStats, statOf } from "./cluster.js";
import { command, ctl, field, inlineCommand, sentence } from "./commands.js";
import { bytes, fact, freshness, h, headRow, note, timestamp, show, span } from "./dom.js";

const POLL_MS = 5000;
const LISTING_POLL_MS = 500; // while the member lists the repository

// Returns the member whose archive status is shown: the leader or, if there is none, any member.
function sourceMember() {
  const members = cluster.members.filter((m) => m.reachable && m.now.backup);
  return members.find((m) => m.id === cluster.leader) ?? members[0];
}

// Returns undefined until the member has listed the repository.
function readInventory(i) {
  return i?.unix_ms && {
    at: Number(i.unix_ms),
    timeline: i.timeline,
    since: Number(i.since_ms ?? 0),
    bases: (i.bases ?? []).map((b) => ({ at: Number(b.unix_ms ?? 0), revision: b.revision ?? "0", size: Number(b.bytes ?? 0) })),
    basesOmitted: Number(i.bases_omitted ?? 0),
    points: (i.restore_points ?? []).map((p) => (
      { at: Number(p.created_ms ?? 0), revision: p.revision ?? "0", name: p.name, isAuthentic: Boolean(p.is_authentic) })),
    pointsOmitted: Number(i.restore_points_omitted ?? 0),
    error: i.error ?? "",
  };
}

const ago = (ms) => `${span(ms / 1000)} ago`;

const manual = (page) => h("a", { href: `/console/${page}`, target: "_blank" }, `docs/${page}`);

// Without an inventory, the recovery window is known only from the newest base backup on. `view.target` is the
// selected recovery target, in seconds; undefined: the latest.
function timeline(b, view, redraw) {
  const { since: listedSince, bases = [], points = [] } = view.inventory ?? {};
  const since = listedSince || b.at - b.baseAge;
  const [first, last] = [Math.ceil(since / 1000), Math.floor(b.restorable / 1000)];
  const target = timestamp(1000 * Math.min(Math.max(view.target ?? last, first), last));
  const part = (name, ms, title) => h("div", { class: name, title, style: { "flex-grow": String(Math.max(ms, 1)) } });
  const marker = (name, at, title) => at >= since &&
    h("i", { class: `marker ${name}`, title, style: { left: `${Math.min(100, (100 * (at - since)) / (b.at - since))}%` } });
  return h("section", null, h("h2", null, "Recovery window"),
    h("p", null, b.isDamaged ? "Some points in time in the solid range may be lost." : "You can restore to any point in time in the solid range.",
      " Changes in the hatched range are not archived yet."),
    h("div", { class: "timeline" },
      part("restorable", b.restorable - since, `Restorable until ${timestamp(b.restorable)}`),
      part("pending", b.at - b.restorable, "Not archived yet"),
      bases.map((base) => marker("base", base.at, `Base backup: ${timestamp(base.at)}`)),
      points.map((point) => marker("point", point.at, `Restore point ${point.name}: created ${timestamp(point.at)}`))),
    h("div", { class: "ends" }, h("span", null, `${listedSince ? "Since" : "Last base backup"}: ${timestamp(since)}`),
      h("span", null, `Now: ${timestamp(b.at)}`)),
    first <= last && [
      h("label", { class: "target" }, `Recovery target: ${target}`,
        h("input", { type: "range", min: first, max: last, value: view.target ?? last, "aria-valuetext": target,
          oninput: (event) => { view.target = Number(event.target.value); redraw(); } })),
      field("Prefix to bring back", view, "prefix", redraw),
      view.prefix ? command(ctl(["restore", `--prefix=${view.prefix}`, `--time=${target}`]))
        : h("p", { class: "quiet" }, "Enter a prefix for the command that restores its keys to this target.")]);
}

const omitted = (count) => count > 0 && h("p", { class: "quiet" }, "Older ones are not shown.");

function pointTable({ points, pointsOmitted, error }) {
  if (points.length === 0 && error) return undefined;
  return h("section", { id: "points" }, h("h2", null, h("i", { class: "marker point" }), "Named restore points"),
    points.length === 0 ? h("p", { class: "quiet" }, "None. To create one: ", inlineCommand(ctl(["backup", "mark"], "before-upgrade"))) : [
      h("table", null, h("thead", null, headRow(["Name", "Created"], ["Revision"])),
        h("tbody", null, points.map((p) => h("tr", null,
          h("th", { scope: "row", class: "key" }, p.name, !p.isAuthentic && h("span", { class: "warn" }, " (unsigned)")),
          h("td", null, timestamp(p.at)), h("td", { class: "number" }, p.revision))))),
      omitted(pointsOmitted),
      h("p", { class: "quiet" }, "To restore to one, use ", h("code", null, "--mark NAME"), " instead of ", h("code", null, "--time"), ".")]);
}

function baseTable({ bases, basesOmitted, since }) {
  return bases.length > 0 && h("section", { id: "bases" }, h("h2", null, h("i", { class: "marker base" }), "Base backups"),
    h("table", null, h("thead", null, headRow(["Taken"], ["Revision", "Size"])),
      h("tbody", null, bases.map((base) => h("tr", null,
        h("th", { scope: "row" }, timestamp(base.at), base.at < since && h("span", { class: "quiet" }, " (before the window)")),
        h("td", { class: "number" }, base.revision), h("td", { class: "number" }, bytes(base.size)))))),
    omitted(basesOmitted));
}

function inventory(view) {
  const status = inlineCommand(ctl(["backup", "status"]));
  if (cluster.isRestricted) {
    return h("p", { class: "quiet" }, "The archive may reach further back. Older base backups and named restore points " +
      "require the root role, or ", status, " with access to the repository.");
  }
  const error = view.error || view.inventory?.error;
  return [
    error && note(`The repository could not be listed completely: ${error}.`),
    view.inventory && [
      h("div", { class: "columns" }, pointTable(view.inventory), baseTable(view.inventory)),
      h("p", { class: "quiet" }, `Timeline ${view.inventory.timeline}, as of ${timestamp(view.inventory.at)}. ` +
        "To check for lost files: ", status)],
    !view.inventory && !error && h("p", { class: "quiet" }, "The repository has not been listed yet."),
  ];
}

// The findings of `doctor` that are about the backup.
const isAboutBackup = (f) => /^(backups$|Holdfast(Archive|FenceCheck|Repository))/.test(f.subject);

function findingNote(f) {
  return h("p", { class: `note ${f.level}`, role: "alert" }, sentence(f.text), ". ", h("a", { href: `#/alarms/${f.subject}` }, "What to do"));
}

function lastVerified(b) {
  if (b.failureAge > 0) return `failed ${ago(b.failureAge)}`;
  if (b.verificationAge === 0) return "unknown";
  return b.isNeverVerified ? "never" : ago(b.verificationAge);
}

const heading = (level, text) => h("div", { class: "section-head" }, h("h1", { class: level }, text), freshness(cluster.seenAt));

function archived(b, view, redraw) {
  const findings = [...cluster.problems, ...cluster.advice].filter(isAboutBackup);
  return [
    heading(findings[0]?.level ?? "good", b.failureAge > 0 ? "The backup has failed verification"
      : b.restorable ? ["Latest restore point: ", h("time", null, timestamp(b.restorable))] : "No restore point yet"),
    h("div", { class: "content" }, findings.map(findingNote), b.error && note(`Repository error: ${b.error}. Retrying.`),
      h("dl", { class: "facts" },
        fact("Archive lag", span(b.behind / 1000)),
        fact("Last base backup", b.baseAge ? ago(b.baseAge) : "none"),
        fact("Last verified", lastVerified(b)))),
    b.baseAge > 0 && b.restorable > 0 && !b.failureAge && timeline(b, view, redraw),
    inventory(view),
    h("p", null, "To test a restore into a temporary directory and measure the recovery time, run:"),
    command(ctl(["backup", "drill"])),
    !b.plainUrl && h("p", { class: "quiet" }, "These commands take the repository and its keys from the operator's context. Without one, add ",
      h("code", null, "--repository"), " and ", h("code", null, "--keys"), "."),
    h("p", { class: "quiet" }, "See ", manual("recovery.md"), " for point-in-time recovery of a key prefix or the whole cluster, ",
      manual("undo.md"), " to bring back deleted keys, and ", manual("failover.md"), " for the loss of a region."),
  ];
}

function notArchived() {
  return [
    heading("warn", "No archive is configured"),
    h("p", null, "Set --backup-repository to archive every change outside the cluster and enable point-in-time recovery."),
    h("p", null, "To save a one-off snapshot of all keys and their history, run:"),
    command(ctl(["snapshot", "save"], "backup.db")),
    h("p", { class: "quiet" }, "See ", manual("backup.md"), " to set up the archive."),
  ];
}

export function open(root, path, visit) {
  const view = {};
  const draw = () => {
    const now = sourceMember()?.now;
    const isDamaged = statOf(sourceMember(), "holdfast_archive_damage_age_seconds") > 0;
    const isKnown = cluster.members.some((m) => m.reachable);
    show(root, now ? archived({ ...now.backup, at: now.at, isDamaged }, view, draw) : isKnown ? notArchived() : heading("", "Backups"));
  };
  // Returns whether there will soon be more to show.
  const list = async () => {
    if (!sourceMember() || cluster.isRestricted) return true;
    try {
      const response = await requestStats(visit, sourceMember(), { lists_backups: true });
      Object.assign(view, { inventory: readInventory(response.inventory) ?? view.inventory, error: "" });
      return response.inventory?.is_listing;
    } catch (error) {
      view.error = describe(error);
      return false;
    } finally {
      draw();
    }
  };
  const follow = async () => {
    for (;;) await visit.sleep(await list() ? LISTING_POLL_MS : POLL_MS);
  };
  draw();
  onChange(draw, visit);
  follow();
}

export const title = () => "Backups";
