// access.js: what the user may read, and reading it. Every user may read their own roles and permissions.

import { hasToken, isDenied, setUserName, userName } from "./api.js";
import { decode, encode } from "./bytes.js";
import { freshness, h } from "./dom.js";

const LEADER_TIMEOUT_MS = 3000;

// Sorts after every byte string, so that the end of the keyspace compares like any other range end.
const KEYSPACE_END = "\u0100";

const ALL_KEYS = { from: "\0", to: KEYSPACE_END };

// Converts a range end from the API's form, in which "" means a single key and "\0" the end of the keyspace.
export const rangeOf = (from, end) => ({ from: from || "\0", to: end === "\0" ? KEYSPACE_END : end || `${from}\0` });

export const requestFor = ({ from, to }) => ({ key: encode(from), range_end: encode(to === KEYSPACE_END ? "\0" : to) });

// Reads keys for one part of a view. Without a leader, it falls back to serializable reads, and says so.
export class Reader {
  firstReadAt = 0;
  isLocal = false;

  constructor(visit) {
    this.visit = visit;
  }

  async range(request) {
    const at = Date.now();
    const response = await this.visit.call("/v3/kv/range", { ...request, serializable: this.isLocal }, this.isLocal ? undefined : LEADER_TIMEOUT_MS)
      .catch((error) => {
        if (error.name !== "TimeoutError" && error.status !== 503) throw error;
        this.isLocal = true;
        return this.visit.call("/v3/kv/range", { ...request, serializable: true });
      });
    this.firstReadAt ||= at;
    return response;
  }

  freshness(reload) {
    return freshness(this.firstReadAt, reload, this.isLocal && h("span", { class: "warn" }, " from this node's copy, which may be behind"));
  }
}

export async function rolesOf(visit, name) {
  return (await visit.call("/v3/auth/user/get", { name })).roles ?? [];
}

// Returns [{ type: "READ", "WRITE" or "READWRITE", key, end }].
export async function permissionsOf(visit, role) {
  const response = await visit.call("/v3/auth/role/get", { role });
  return (response.perm ?? []).map((p) => ({ type: p.permType ?? "READ", key: decode(p.key), end: decode(p.range_end) }));
}

function merge(ranges) {
  const merged = [];
  for (const range of ranges.sort((a, b) => (a.from < b.from ? -1 : 1))) {
    const last = merged.at(-1);
    if (!last || range.from > last.to) merged.push(range);
    else if (range.to > last.to) last.to = range.to;
  }
  return merged;
}

// Returns the key ranges that the user may read, sorted and disjoint. The server denies a whole request if
// any part of its range is not permitted, so the console must stay within these. All keys are tried first,
// because looking up the roles needs a leader and the user's name.
export async function readableRanges(visit) {
  try {
    await visit.call("/v3/kv/range", { ...requestFor(ALL_KEYS), limit: "1", keys_only: true, serializable: true });
    return [ALL_KEYS];
  } catch (error) {
    if (!isDenied(error) || !userName()) throw error;
  }
  const roles = await rolesOf(visit, userName());
  const permissions = (await Promise.all(roles.map((role) => permissionsOf(visit, role)))).flat();
  return merge(permissions.filter((p) => p.type !== "WRITE").map((p) => rangeOf(p.key, p.end)));
}

// Returns the parts of `ranges` that lie within `bounds`.
export function clip(ranges, bounds) {
  return ranges.map((r) => ({ from: r.from > bounds.from ? r.from : bounds.from, to: r.to < bounds.to ? r.to : bounds.to }))
    .filter((r) => r.from < r.to);
}

// The API does not tell a client which user its certificate names, so the console has to ask. The server
// denies requests for the roles of any other user. Returns nothing unless `error` is a denial of that kind.
export function nameForm(error, retry) {
  const submit = (event) => {
    event.preventDefault();
    setUserName(new FormData(event.target).get("name"));
    retry();
  };
  return error && isDenied(error) && !hasToken() && h("form", { class: "go", onsubmit: submit },
    h("input", { name: "name", "aria-label": "User name", placeholder: "Common name of your certificate", required: true }),
    h("button", null, "Continue"));
}
