// leases.js: the Leases view: leases, their attached keys, and the locks and elections built on them.

import { decode, encode, endOf, readable, toPath } from "./bytes.js";
import { commandTable } from "./commands.js";
import { h, headRow, note, number, plural, span } from "./dom.js";
import { summary } from "./kubernetes.js";
import { readEach } from "./visit.js";

const COMPARED = 5000; // leases: the list has no TTLs, so each takes a request
const SHOWN = 200;
const KEYS_SHOWN = 20; // of each lease in the list
const LOCKS_SHOWN = 50;

export const leaseName = (id) => BigInt(id).toString(16);

// A lock or election is a prefix under which each contender creates a key that ends in its lease ID. The oldest
// key is the holder. Go prints a negative ID with a sign, and other languages do not (tools/ctl/undo/lock_key.c).
export function isLockKey(key, id) {
  return id !== "0" && [id, BigInt.asUintN(64, BigInt(id))].some((form) => key.endsWith(`/${leaseName(form)}`));
}

// Returns those that have not ended.
async function readLeases(visit, ids, withKeys, progress) {
  let count = 0;
  const leases = await readEach(ids, async (id) => {
    if (++count % 50 === 0) progress?.(`Loading lease ${number(count)} of ${number(ids.length)}…`);
    const response = await visit.call("/v3/lease/timetolive", { ID: id, keys: withKeys });
    const left = Number(response.TTL ?? 0);
    return { id, left, endsAt: Date.now() + 1000 * left, granted: Number(response.grantedTTL ?? 0), keys: (response.keys ?? []).map(decode) };
  });
  return leases.filter((l) => l.left >= 0).sort((a, b) => a.endsAt - b.endsAt);
}

async function readLock(visit, prefix) {
  const response = await visit.call("/v3/kv/range", {
    key: encode(prefix), range_end: encode(endOf(prefix)), sort_order: "ASCEND", sort_target: "CREATE", limit: "1",
  });
  const [holder] = response.kvs ?? [];
  return holder && { prefix, holder: decode(holder.key), value: decode(holder.value), lease: holder.lease, waiting: Number(response.count) - 1 };
}

async function readAll(visit, progress) {
  const all = ((await visit.call("/v3/lease/leases")).leases ?? []).map((l) => l.ID ?? "0");
  const ids = all.length <= SHOWN ? all : (await readLeases(visit, all.slice(0, COMPARED), false, progress)).slice(0, SHOWN).map((l) => l.id);
  const leases = await readLeases(visit, ids, true);
  const prefixes = [...new Set(leases.flatMap((l) => l.keys.filter((key) => isLockKey(key, l.id)))
    .map((key) => key.slice(0, key.lastIndexOf("/") + 1)))].sort();
  const locks = await readEach(prefixes.slice(0, LOCKS_SHOWN), (prefix) => readLock(visit, prefix));
  return { leases, count: all.length <= SHOWN ? leases.length : all.length, locks: locks.filter(Boolean), lockCount: prefixes.length };
}

function lockTable({ locks, lockCount, count }) {
  return h("section", null, h("h2", null, "Locks and elections"),
    count > SHOWN && h("p", { class: "quiet" }, "Only those of the leases below are listed."),
    lockCount > LOCKS_SHOWN && h("p", { class: "quiet" }, `Showing ${LOCKS_SHOWN} of ${number(lockCount)}.`),
    locks.length === 0 ? count <= SHOWN && h("p", { class: "quiet" }, "None held.") : h("table", { class: "locks" },
      h("thead", null, headRow(["Name", "Held by lease", "Value"], ["Waiting"])),
      h("tbody", null, locks.map((l) => h("tr", { "data-key": l.prefix },
        h("th", { scope: "row", class: "key" }, h("a", { href: `#/keys/${toPath(l.holder)}` }, readable(l.prefix.slice(0, -1)))),
        h("td", { class: "key id" }, leaseName(l.lease ?? 0)), h("td", { class: "preview" }, summary(l.holder, l.value, 100)),
        h("td", { class: "number" }, number(l.waiting)))))));
}

function leaseTable(leases, keysShown) {
  const row = (l) => h("tr", { "data-key": l.id },
    h("th", { scope: "row", class: "key" }, h("a", { href: `#/leases/${l.id}` }, leaseName(l.id))),
    h("td", { class: "time" }, `${span(l.left)} `, h("span", { class: "quiet" }, `of ${span(l.granted)}`),
      h("meter", { value: l.left, max: l.granted, "aria-label": "Remaining TTL" })),
    h("td", { class: "key" }, l.keys.slice(0, keysShown).map((key) => h("div", null, h("a", { href: `#/keys/${toPath(key)}` }, readable(key)))),
      l.keys.length > keysShown && h("a", { class: "more", href: `#/leases/${l.id}` }, `Show all ${number(l.keys.length)} keys`),
      l.keys.length === 0 && h("span", { class: "quiet" }, "none")));
  return leases.length > 0 && h("table", { class: "lines" },
    h("thead", null, headRow(["Lease", "Remaining TTL", "Keys"])), h("tbody", null, leases.map(row)));
}

function renderAll(all) {
  const { leases, count } = all;
  return [lockTable(all),
    h("section", null, h("h2", null, "Change a lease"),
      h("p", { class: "quiet" }, "Select a lease for the commands that renew it (lease keep-alive) or end it (lease revoke)."),
      commandTable([["Grant one for 60 s", ["lease", "grant"], "60"]])),
    h("section", null, h("h2", null, count === 0 ? "No leases" : plural(count, "lease")),
      count > SHOWN && h("p", { class: "quiet" },
        `Showing the ${SHOWN} that expire first${count > COMPARED ? `, among the ${number(COMPARED)} with the lowest IDs` : ""}.`),
      leaseTable(leases, KEYS_SHOWN))];
}

function renderOne([lease]) {
  if (!lease) return h("p", null, "This lease has ended, or never existed.");
  return [commandTable([
    ["Renew it once", ["lease", "keep-alive", "--once"], leaseName(lease.id)],
    ["Revoke it, and delete its keys", ["lease", "revoke"], leaseName(lease.id)]]), leaseTable([lease], Infinity)];
}

const isId = (path) => /^-?\d{1,19}$/.test(path);

export function open(root, path, visit) {
  visit.present(root, {
    title: title(path),
    ...isId(path) ? { read: (reading) => readLeases(reading, [path], true), render: renderOne } : { read: readAll, render: renderAll },
    denial: () => note("Reading a lease requires read permission on all of its keys, and listing leases on those of every lease."),
  });
}

export const title = (path) => (isId(path) ? `Lease ${leaseName(path)}` : "Leases");
