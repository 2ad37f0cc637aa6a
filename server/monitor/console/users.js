// users.js: the Users view: users, roles and permissions. Without the root role, a user sees only their own.

import { nameForm, permissionsOf, rolesOf } from "./access.js";
import { isDenied, userName } from "./api.js";
import { endOf, readable } from "./bytes.js";
import { onChange } from "./cluster.js";
import { commandTable, field } from "./commands.js";
import { h, headRow, note, number } from "./dom.js";
import { readEach } from "./visit.js";

const SHOWN = 200; // users, and roles: each takes a request
const TYPES = { READ: "read", WRITE: "write", READWRITE: "read and write" };

async function readRows(names, read) {
  return { rows: await readEach(names.slice(0, SHOWN), async (name) => ({ name, items: await read(name) })), count: names.length };
}

async function readNames(visit) {
  try {
    return { users: (await visit.call("/v3/auth/user/list")).users ?? [], roles: (await visit.call("/v3/auth/role/list")).roles ?? [] };
  } catch (error) {
    if (!isDenied(error) || !userName()) throw error;
    return { users: [userName()], roles: await rolesOf(visit, userName()), isOwn: true };
  }
}

async function read(visit) {
  const isEnabled = (await visit.call("/v3/auth/status")).enabled;
  const { users, roles, isOwn } = await readNames(visit);
  return { isEnabled, isOwn, users: await readRows(users, (user) => rolesOf(visit, user)),
    roles: await readRows(roles, (role) => (role === "root" ? [] : permissionsOf(visit, role))) };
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

function commands(values, redraw) {
  const { user, role, prefix } = values;
  return h("section", null, h("h2", null, "Change users and roles"),
    h("p", { class: "quiet" }, "These commands require the root role. For a user with a certificate, see docs/security.md#add-an-application."),
    h("div", { class: "fields" }, field("User", values, "user", redraw), field("Role", values, "role", redraw), field("Prefix", values, "prefix", redraw)),
    commandTable([
      ["Add a user", ["user", "add"], user],
      ["Change the password", ["user", "passwd"], user],
      ["Add a role", ["role", "add"], role],
      ["Allow a prefix", ["role", "grant-permission", "--prefix"], role, "readwrite", prefix],
      ["Grant the role", ["user", "grant-role"], user, role],
      ["Revoke the role", ["user", "revoke-role"], user, role],
      ["Delete the user", ["user", "delete"], user]]));
}

export function open(root, path, visit) {
  const values = {};
  const render = (all) => [
    !all.isEnabled && h("p", { class: "warn" }, "Authentication is disabled: anyone who can connect can read and write every key."),
    all.isOwn && h("p", { class: "quiet" }, "Listing other users and roles requires the root role."),
    table("Users", ["User", "Roles"], all.users, (user) => user.items.join(", ") || "none"),
    table("Roles", ["Role", "Permissions"], all.roles, permissionList),
    commands(values, draw)];
  const denial = (error, reload) => [note(error.message), nameForm(error, reload)];
  const draw = visit.present(root, { title: title(), read, render, denial, periodMs: 0 });
  onChange(draw, visit);
}

export const title = () => "Users and roles";
