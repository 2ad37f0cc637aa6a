// users.js: the Users view: users, roles and permissions. Without the root role, a user sees only their own.

import { nameForm, permissionsOf, rolesOf } from "./access.js";
import { call, endOf, isDenied, readable, userName } from "./api.js";
import { h, headRow, number, show } from "./dom.js";

const SHOWN = 200; // users, and roles: each takes a request
const TYPES = { READ: "read", WRITE: "write", READWRITE: "read and write" };

async function readEach(names, read) {
  const rows = [];
  for (const name of names.slice(0, SHOWN)) rows.push({ name, items: await read(name) });
  return { rows, count: names.length };
}

async function readNames() {
  try {
    return { users: (await call("/v3/auth/user/list")).users ?? [], roles: (await call("/v3/auth/role/list")).roles ?? [] };
  } catch (error) {
    if (!isDenied(error) || !userName()) throw error;
    return { users: [userName()], roles: await rolesOf(userName()), isOwn: true };
  }
}

async function readAll() {
  const isEnabled = (await call("/v3/auth/status")).enabled;
  const { users, roles, isOwn } = await readNames();
  return { isEnabled, isOwn, users: await readEach(users, rolesOf),
    roles: await readEach(roles, (role) => (role === "root" ? [] : permissionsOf(role))) };
}

function keysOf({ key, end }) {
  const code = (text) => h("code", null, readable(text));
  if (end === "") return ["key ", code(key)];
  if (end === "\0") return key <= "\0" ? "all keys" : ["keys from ", code(key)];
  return end === endOf(key) ? ["prefix ", code(key)] : ["keys from ", code(key), " up to ", code(end)];
}

function permissionList({ name, items }) {
  if (name === "root") return "everything";
  return items.length === 0 ? "none" : items.map((p) => h("div", null, `${TYPES[p.type]}: `, keysOf(p)));
}

function table(title, headings, { rows, count }, describe) {
  return h("section", null, h("h2", null, title),
    count > SHOWN && h("p", { class: "quiet" }, `Showing ${SHOWN} of ${number(count)}.`),
    count === 0 ? h("p", { class: "quiet" }, "None.") : h("table", null, h("thead", null, headRow(headings)),
      h("tbody", null, rows.map((row) => h("tr", null, h("th", { scope: "row" }, row.name), h("td", null, describe(row)))))));
}

function content(all) {
  return [
    !all.isEnabled && h("p", { class: "warn" }, "Authentication is disabled: anyone who can connect can read and write every key."),
    all.isOwn && h("p", { class: "quiet" }, "Listing other users and roles requires the root role."),
    table("Users", ["User", "Roles"], all.users, (user) => user.items.join(", ") || "none"),
    table("Roles", ["Role", "Permissions"], all.roles, permissionList),
  ];
}

export function open(root) {
  let isOpen = true;
  const draw = (...children) => isOpen && show(root, h("h1", null, "Users and roles"), children);
  const read = () => readAll().then((all) => draw(content(all)),
    (error) => draw(h("p", { class: "note", role: "alert" }, error.message), nameForm(error, read)));
  draw(h("p", { class: "quiet" }, "Loading…"));
  read();
  return () => { isOpen = false; };
}

export const title = () => "Users and roles";
