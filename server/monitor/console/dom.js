// dom.js: builds DOM elements and updates them in place.
//
// Data from the cluster enters the page only as text nodes and attributes, never as HTML.

const SVG = "http://www.w3.org/2000/svg";
const HANDLERS = ["onclick", "onchange", "oninput", "onkeydown", "onsubmit", "onpointermove", "onpointerleave"];

function build(element, properties, children) {
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (HANDLERS.includes(name)) element[name] = value;
    else if (name === "style") {
      for (const [key, text] of Object.entries(value)) element.style.setProperty(key, text);
    } else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((c) => c !== undefined && c !== null && c !== false));
  return element;
}

export function h(tag, properties, ...children) {
  return build(document.createElement(tag), properties, children);
}

export function svg(tag, properties, ...children) {
  return build(document.createElementNS(SVG, tag), properties, children);
}

// Patches `old` to match `fresh`, preserving focus, selection and scroll position. An element with data-own
// manages its own content.
function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName || old.dataset?.key !== fresh.dataset?.key) {
    old.replaceWith(fresh);
    return;
  }
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  if (old.hasAttribute("data-own")) return;
  const isOurs = (name) => name !== "style" && !(name === "open" && old.nodeName === "DETAILS"); // set by the user
  for (const { name } of [...old.attributes]) {
    if (isOurs(name) && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (isOurs(name) && old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  if (old.style.cssText !== fresh.style.cssText) old.style.cssText = fresh.style.cssText;
  if (old.type === "radio") old.checked = fresh.hasAttribute("checked"); // once clicked, it ignores the attribute
  for (const name of HANDLERS) old[name] = fresh[name];
  patchChildren(old, [...fresh.childNodes]);
}

function patchChildren(parent, fresh) {
  const old = [...parent.childNodes];
  fresh.forEach((node, i) => (old[i] ? patch(old[i], node) : parent.append(node)));
  old.slice(fresh.length).forEach((node) => node.remove());
}

// Updates the content of `parent` to `children`.
export function show(parent, ...children) {
  patchChildren(parent, [...build(document.createDocumentFragment(), null, children).childNodes]);
}

// Builds a table's header row: text columns, followed by numeric columns.
export function headRow(texts, numbers = []) {
  return h("tr", null, texts.map((t) => h("th", { scope: "col" }, t)),
    numbers.map((t) => h("th", { scope: "col", class: "number" }, t)));
}

export const fact = (name, ...value) => h("div", null, h("dt", null, name), h("dd", null, value));

export const note = (...content) => h("p", { class: "note", role: "alert" }, content);

// ---- the age of data ----

const ago = (at) => `${span(Math.max(0, Date.now() - at) / 1000)} ago`;

// Shows the time since `at`, and keeps counting.
export const age = (at) => h("time", { "data-at": at, title: timestamp(at) }, ago(at));

setInterval(() => {
  for (const time of document.querySelectorAll("time[data-at]")) time.firstChild.data = ago(Number(time.dataset.at));
}, 1000);

// Says when data was read, if it has been, and optionally offers to read it again.
export function freshness(at, reload, source = "") {
  return h("p", { class: "freshness quiet" }, h("span", null, at > 0 && ["Read ", age(at), source]),
    reload && h("button", { type: "button", onclick: () => reload() }, "Reload"));
}

// ---- formatting ----

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const precise = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

export function number(value) {
  return value >= 100 || Number.isInteger(value) ? whole.format(value) : precise.format(value);
}

// Formats 1234567 as "1.23 M", for narrow labels.
export function short(value) {
  const units = ["", " k", " M", " G"];
  let i = 0;
  for (; value >= 1000 && i < units.length - 1; i++) value /= 1000;
  return (i === 0 ? number(value) : precise.format(value)) + units[i];
}

export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; value >= 1024 && i < units.length - 1; i++) value /= 1024;
  return `${value >= 100 || i === 0 ? whole.format(value) : precise.format(value)} ${units[i]}`;
}

export function duration(us) {
  if (us < 1000) return `${whole.format(us)} µs`;
  if (us < 1e6) return `${precise.format(us / 1000)} ms`;
  return `${precise.format(us / 1e6)} s`;
}

// Formats 3725 seconds as "1 h 2 min".
export function span(seconds) {
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86400) return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
  return `${Math.floor(seconds / 86400)} d ${Math.floor((seconds % 86400) / 3600)} h`;
}

export function clock(ms) {
  return new Date(ms).toLocaleTimeString("en-GB");
}

// Formats a time as "2026-12-21 04:01:02Z", which can be pasted into `holdfastctl restore --time`. Without
// the Z, that command would use its own time zone, which may differ from the browser's. A file in the
// repository may claim a time that is beyond the range of Date.
export function timestamp(ms) {
  return new Date(ms).toJSON()?.replace("T", " ").replace(/\..*/, "Z") ?? "invalid time";
}

export function plural(count, one, many = `${one}s`) {
  return `${number(count)} ${count === 1 ? one : many}`;
}
