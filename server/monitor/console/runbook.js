// runbook.js: the sections of docs/runbook.md, which the member serves without a login.

import { h } from "./dom.js";

// Returns a map from each section's name to its text. It is empty if the member is unreachable.
export async function readRunbook(visit) {
  const text = await visit.guard(fetch("/console/runbook.md", { signal: visit.signal }).then((r) => r.text(), () => ""));
  return new Map(text.split(/^## /m).slice(1).map((section) => /^(.*)\n([^]*)/.exec(section).slice(1)));
}

// Turns HoldfastCAExpires into "CA expires". Other sections have ordinary headings.
export function headingOf(name) {
  if (!/^Holdfast[A-Z]\w*$/.test(name)) return name;
  const words = name.match(/[A-Z]+(?![a-z])|[A-Z][a-z]+|\d+/g).slice(1);
  return words.map((word, i) => (i > 0 && /[a-z]/.test(word) ? word.toLowerCase() : word)).join(" ");
}

// ---- the subset of Markdown that the runbook uses ----

function inline(text) {
  return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((part) => {
    if (part.startsWith("`")) return h("code", null, part.slice(1, -1));
    if (part.startsWith("**")) return h("strong", null, inline(part.slice(2, -2)));
    const link = /^\[([^\]]+)\]\(([^)]+)\)$/.exec(part);
    if (!link) return part;
    return [h("em", null, inline(link[1])), !link[2].startsWith("#") && h("span", { class: "quiet" }, ` (docs/${link[2]})`)];
  });
}

function tableOf(lines) {
  const cells = (line) => line.replace(/^\||\|$/g, "").split("|").map((c) => c.trim());
  return h("table", null,
    h("thead", null, h("tr", null, cells(lines[0]).map((c) => h("th", { scope: "col" }, inline(c))))),
    h("tbody", null, lines.slice(2).map((l) => h("tr", null, cells(l).map((c) => h("td", null, inline(c)))))));
}

export function renderSection(text = "") {
  return text.split(/\n\n+|\n(?=- |\d+\. )/).filter((block) => block.trim() !== "").map((block) => {
    if (block.startsWith("|")) return tableOf(block.trim().split("\n"));
    if (/^ {4}/.test(block)) return h("pre", null, block.replace(/^ {4,7}/gm, ""));
    return h("p", null, inline(block.replace(/^- /, "").replace(/\s*\n\s*/g, " ")));
  });
}
