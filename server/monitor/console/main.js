// main.js: routing, theme and login.

import { hasToken, logIn, logOut, setLogin, userName } from "./api.js";
import { begin, cluster, findings, nameOf, onChange } from "./cluster.js";
import { show } from "./dom.js";
import * as alarms from "./alarms.js";
import * as backups from "./backups.js";
import * as changes from "./incidents.js";
import * as keys from "./keys.js";
import * as leases from "./leases.js";
import * as overview from "./overview.js";
import * as users from "./users.js";
import * as watch from "./watch.js";

const VIEWS = { "": overview, keys, watch, leases, users, backups, changes, alarms };
const byId = (id) => document.getElementById(id);

// ---- views: #/keys/registry/pods ----

let close = () => {};
let viewTitle = "";

function showTitle() {
  document.title = [viewTitle, cluster.id, "Holdfast"].filter(Boolean).join(" – ");
}

function route() {
  if (location.hash !== "" && !location.hash.startsWith("#/")) return;
  const [, name, path] = /^#?\/?([a-z]*)(?:\/(.*))?$/s.exec(location.hash) ?? [];
  const view = VIEWS[name ?? ""] ?? overview;
  close();
  const main = byId("main");
  main.replaceChildren();
  main.className = name || "overview";
  for (const link of document.querySelectorAll("#views a")) {
    const isCurrent = link.hash.split("/")[1] === (name ?? "");
    if (isCurrent) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  close = view.open(main, path ?? "");
  viewTitle = view.title(path ?? "");
  showTitle();
}

// ---- theme: follows the system until the user picks one ----

const THEMES = { system: "light dark", light: "light", dark: "dark" };

function setTheme(name) {
  const theme = name in THEMES ? name : "system";
  document.documentElement.style.colorScheme = THEMES[theme];
  localStorage.setItem("theme", theme);
  byId("theme").textContent = { system: "Theme: system", light: "Theme: light", dark: "Theme: dark" }[theme];
}

function nextTheme() {
  const names = Object.keys(THEMES);
  setTheme(names[(names.indexOf(localStorage.getItem("theme")) + 1) % names.length]);
}

// ---- login ----

let pendingLogin;

function promptLogin() {
  pendingLogin ??= new Promise((resolve) => {
    const dialog = byId("login");
    const form = dialog.querySelector("form");
    form.onsubmit = async (event) => {
      event.preventDefault();
      const { name, password } = Object.fromEntries(new FormData(form));
      try {
        await logIn(name, password);
        form.reset();
        byId("login-error").textContent = "";
        dialog.close();
        pendingLogin = undefined;
        showUser();
        resolve();
      } catch (error) {
        byId("login-error").textContent = error.message;
      }
    };
    dialog.showModal();
  });
  return pendingLogin;
}

function showUser() {
  byId("user").hidden = !hasToken();
  byId("user").textContent = `Sign out ${userName()}`;
}

// ---- navigation bar ----

function showBar() {
  const found = findings();
  show(byId("cluster"), cluster.id && `Cluster ${cluster.id}`);
  showTitle();
  show(byId("served"), cluster.self === "0" ? "" : `via ${nameOf(cluster.self)}`);
  const link = document.querySelector('#views a[href="#/alarms"]');
  link.dataset.count = found.length || "";
  link.dataset.level = found[0]?.level ?? "";
  byId("notice").hidden = !cluster.isStale;
  byId("notice").textContent = cluster.error && `The data shown is stale: ${cluster.error}.`;
}

setTheme(localStorage.getItem("theme"));
byId("theme").onclick = nextTheme;
byId("user").onclick = logOut;
document.querySelector(".skip").onclick = (event) => { event.preventDefault(); byId("main").focus(); };
setLogin(promptLogin);
showUser();
onChange(showBar);
addEventListener("hashchange", route);
route();
begin();
