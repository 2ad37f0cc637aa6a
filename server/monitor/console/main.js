// main.js: the user's session, routing, the navigation bar and the theme.

import { hasToken, logOut, userName, whenUnauthenticated } from "./api.js";
import { cluster, follow, forget, nameOf, onChange, otherUrls } from "./cluster.js";
import { age, h, show } from "./dom.js";
import { signIn } from "./login.js";
import { Visit } from "./visit.js";
import * as alarms from "./alarms.js";
import * as backups from "./backups.js";
import * as changes from "./incidents.js";
import * as keys from "./keys.js";
import * as leases from "./leases.js";
import * as overview from "./overview.js";
import * as usage from "./usage.js";
import * as users from "./users.js";
import * as watch from "./watch.js";

const VIEWS = new Map(Object.entries({ "": overview, keys, watch, leases, usage, users, backups, changes, alarms }));
const byId = (id) => document.getElementById(id);

let session; // the Visit of the current user, and the parent of all others; undefined while nobody is signed in
let page;    // { name, title, visit, move }

// ---- views: #/keys/registry/pods ----

// Replaces the element too, so that nothing of the old page can reach the new one.
function replacePage(name, title) {
  page?.visit.end();
  page = { name, title, visit: new Visit(session) };
  byId("main").replaceWith(h("main", { id: "main", tabindex: "-1", class: name || "overview" }));
}

function route() {
  if (!session) return;
  const [, wanted, path = ""] = /^#\/([a-z]*)(?:\/(.*))?$/s.exec(location.hash) ?? [];
  const name = VIEWS.has(wanted) ? wanted : "";
  const view = VIEWS.get(name);
  if (page?.name === name && page.move) {
    page.title = view.title(path);
    page.move(path);
  } else {
    replacePage(name, view.title(path));
    page.move = view.open(byId("main"), path, page.visit);
  }
  showBar();
}

// ---- sessions ----

function endSession() {
  session?.end();
  session = undefined;
  forget();
}

// The user is the one that the token names, or else the browser's certificate, or else anonymous.
function beginSession() {
  endSession();
  replacePage("starting", "");
  session = new Visit();
  follow(session);
  route();
}

function signOut(hasExpired) {
  logOut();
  endSession();
  replacePage("login", "Sign in");
  showBar();
  signIn(byId("main"), page.visit, hasExpired, beginSession);
}

// ---- navigation bar ----

function staleNotice() {
  const links = otherUrls().map((url) => [" ", h("a", { href: `${url}/console${location.hash}` }, url)]);
  return [cluster.seenAt > 0 ? ["The data shown is stale (read ", age(cluster.seenAt), ")"] : "The cluster's state is unknown",
    `: ${cluster.error}.`, links.length > 0 && [" Try another member:", links]];
}

function showBar() {
  document.title = [page.title, cluster.id, "Holdfast"].filter(Boolean).join(" – ");
  show(byId("cluster"), cluster.id && `Cluster ${cluster.id}`);
  show(byId("served"), cluster.self !== "0" && `via ${nameOf(cluster.self)}`);
  byId("views").hidden = !session;
  for (const link of byId("views").children) link.ariaCurrent = link.hash.split("/")[1] === page.name ? "page" : null;
  Object.assign(byId("views").querySelector('[href="#/alarms"]').dataset,
    { count: cluster.problems.length || "", level: cluster.problems[0]?.level ?? "" });
  byId("user").hidden = !hasToken();
  show(byId("user"), hasToken() && `Sign out ${userName()}`);
  byId("notice").hidden = !cluster.isStale;
  show(byId("notice"), cluster.isStale && staleNotice());
}

// ---- theme: follows the system until the user picks one ----

const THEMES = { system: "light dark", light: "light", dark: "dark" };

function setTheme(name) {
  const theme = name in THEMES ? name : "system";
  document.documentElement.style.colorScheme = THEMES[theme];
  localStorage.setItem("theme", theme);
  byId("theme").textContent = `Theme: ${theme}`;
}

function nextTheme() {
  const names = Object.keys(THEMES);
  setTheme(names[(names.indexOf(localStorage.getItem("theme")) + 1) % names.length]);
}

setTheme(localStorage.getItem("theme"));
byId("theme").onclick = nextTheme;
byId("user").onclick = () => signOut(false);
document.querySelector(".skip").onclick = (event) => { event.preventDefault(); byId("main").focus(); };
whenUnauthenticated(() => session && signOut(hasToken()));
onChange(showBar);
addEventListener("hashchange", route);
beginSession();
