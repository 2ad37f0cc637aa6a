// leases.js: the Leases view: leases, their attached keys, and the locks and elections built on them.

import { call, decode, encode, endOf, isDenied, readable, toPath } from "./api.js";
import { h, headRow, number, plural, show, span } from "./dom.js";
import { summary } from "./kubernetes.js";

const SHOWN = 200;
const CONCURRENCY = 5;

const hex = (id) => BigInt(id).toString(16);

async function readLease(id) {
  const response = await call("/v3/lease/timetolive", { ID: id, keys: true });
  return { id, left: Number(response.TTL ?? 0), granted: Number(response.grantedTTL ?? 0), keys: (response.keys ?? []).map(decode) };
}

async function readLeases(ids) {
  const left = [...ids];
  const leases = [];
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    for (let id = left.shift(); id; id = left.shift()) leases.push(await readLease(id));
  }));
  return leases.filter((l) => l.left > 0).sort((a, b) => a.left - b.left);
}

// A lock or election is a prefix under which each contender creates a key that ends in its lease ID. The
// oldest key is the holder.
function lockPrefixes(leases) {
  const found = leases.flatMap((l) => l.keys.filter((key) => key.endsWith(`/${hex(l.id)}`)).map((key) => key.slice(0, key.lastIndexOf("/") + 1)));
  return [...new Set(found)].sort();
}

async function readLock(prefix) {
  const response = await call("/v3/kv/range", {
    key: encode(prefix), range_end: encode(endOf(prefix)), sort_order: "ASCEND", sort_target: "CREATE", limit: "100",
  });
  const [holder] = response.kvs ?? [];
  return holder && { prefix, holder: decode(holder.key), value: decode(holder.value), lease: holder.lease, waiting: Number(response.count) - 1 };
}

function lockTable(locks) {
  return h("section", null, h("h2", null, "Locks and elections"),
    locks.length === 0 ? h("p", { class: "quiet" }, "None held.") : h("table", null,
      h("thead", null, headRow(["Name", "Held by lease", "Value"], ["Waiting"])),
      h("tbody", null, locks.map((l) => h("tr", { "data-key": l.prefix },
        h("th", { scope: "row", class: "key" }, h("a", { href: `#/keys/${toPath(l.holder)}` }, readable(l.prefix.slice(0, -1)))),
        h("td", { class: "key" }, hex(l.lease ?? 0)), h("td", { class: "preview" }, summary(l.holder, l.value, 100)),
        h("td", { class: "number" }, number(l.waiting)))))));
}

function leaseRow(l) {
  return h("tr", { "data-key": l.id, id: `lease-${l.id}` },
    h("th", { scope: "row", class: "key" }, hex(l.id)),
    h("td", { class: "time" }, `${span(l.left)} `, h("span", { class: "quiet" }, `of ${span(l.granted)}`),
      h("meter", { value: l.left, max: l.granted, "aria-label": "Remaining TTL" })),
    h("td", { class: "key" }, l.keys.slice(0, 5).map((key) => h("div", null, h("a", { href: `#/keys/${toPath(key)}` }, readable(key)))),
      l.keys.length > 5 && h("div", { class: "quiet" }, `and ${number(l.keys.length - 5)} more`),
      l.keys.length === 0 && h("span", { class: "quiet" }, "none")));
}

export function open(root, path) {
  const state = { leases: [], locks: [], count: 0, text: "Loading…" };
  const draw = () => show(root,
    h("div", { class: "section-head" }, h("h1", null, "Leases"), h("button", { type: "button", onclick: () => read() }, "Reload")),
    state.text ? h("p", { class: "quiet", role: "status" }, state.text) : [
      lockTable(state.locks),
      h("section", null, h("h2", null, state.count === 0 ? "No leases" : plural(state.count, "lease")),
        state.count > SHOWN && h("p", { class: "quiet" }, `Showing ${SHOWN} of them, ordered by remaining TTL.`),
        state.leases.length > 0 && h("table", { class: "lines" },
          h("thead", null, headRow(["Lease", "Remaining TTL", "Keys"])),
          h("tbody", null, state.leases.map(leaseRow)))),
    ]);
  const read = async () => {
    try {
      const ids = ((await call("/v3/lease/leases")).leases ?? []).map((l) => l.ID);
      const first = path ? [path, ...ids.filter((id) => id !== path)] : ids;
      state.count = ids.length;
      state.leases = await readLeases(first.slice(0, SHOWN));
      state.locks = (await Promise.all(lockPrefixes(state.leases).slice(0, 50).map(readLock))).filter(Boolean);
      state.text = "";
    } catch (error) {
      state.text = isDenied(error) ? "Listing leases requires read permission on all of their keys." : error.message;
    }
    draw();
    if (path) document.getElementById(`lease-${path}`)?.scrollIntoView({ block: "center" });
  };
  draw();
  read();
  return () => {};
}

export const title = () => "Leases";
