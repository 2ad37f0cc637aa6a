// alarms.js: the Alarms view, which shows each finding with its section of the runbook.

import { cluster, findings, onChange } from "./cluster.js";
import { h, show } from "./dom.js";

let sections; // alert name -> lines of its section

async function readRunbook() {
  const text = await (await fetch("/console/runbook.md")).text();
  sections = new Map(text.split(/^## /m).slice(1).map((section) => {
    const [name, ...lines] = section.split("\n");
    return [name, lines];
  }));
}

// ---- the subset of Markdown that the runbook uses ----

function inline(text) {
  return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((part) => {
    if (part.startsWith("`")) return h("code", null, part.slice(1, -1));
    if (part.startsWith("**")) return h("strong", null, part.slice(2, -2));
    const link = /^\[([^\]]+)\]\(([^)]+)\)$/.exec(part);
    return link ? h("em", { title: `docs/${link[2].replace(/^#/, "runbook.md#")}` }, link[1]) : part;
  });
}

function tableOf(lines) {
  const cells = (line) => line.replace(/^\||\|$/g, "").split("|").map((c) => c.trim());
  return h("table", null,
    h("thead", null, h("tr", null, cells(lines[0]).map((c) => h("th", { scope: "col" }, inline(c))))),
    h("tbody", null, lines.slice(2).map((l) => h("tr", null, cells(l).map((c) => h("td", null, inline(c)))))));
}

function render(lines) {
  const blocks = [];
  for (const block of lines.join("\n").split(/\n\n+|\n(?=- )/)) {
    if (block.trim() === "") continue;
    if (block.startsWith("|")) blocks.push(tableOf(block.split("\n")));
    else if (/^ {4}/.test(block)) blocks.push(h("pre", null, block.replace(/^ {4,6}/gm, "")));
    else blocks.push(h("p", null, inline(block.replace(/^- /, "").replace(/\s*\n\s*/g, " "))));
  }
  return blocks;
}

// ---- the view ----

// Turns HoldfastCAExpires into "CA expires". Other sections have ordinary headings.
function headingOf(name) {
  if (!/^Holdfast[A-Z]\w*$/.test(name)) return name;
  const words = name.match(/[A-Z]+(?![a-z])|[A-Z][a-z]+|\d+/g).slice(1);
  return words.map((word, i) => (i > 0 && /[a-z]/.test(word) ? word.toLowerCase() : word)).join(" ");
}

function finding(f, opened) {
  return h("details", { class: `finding ${f.level}`, open: opened, "data-key": f.subject + f.text },
    h("summary", null, f.text),
    h("div", { class: "runbook" }, h("p", null, inline(f.fix)), render(sections?.get(f.subject) ?? []),
      h("p", { class: "quiet" }, `docs/runbook.md, ${f.subject}`)));
}

export function open(root, path) {
  const draw = () => {
    const found = findings();
    show(root,
      h("h1", null, cluster.isStale ? "State unknown" : found.length === 0 ? "No problems detected" : "Problems detected"),
      found.length === 0 && h("p", null, "The console runs only basic checks. For full coverage, load share/holdfast/observability/alerts.yaml into Prometheus."),
      found.length > 0 && h("section", null, found.map((f) => finding(f, path ? f.subject === path : found.length === 1))),
      h("section", null, h("h2", null, "Runbook"),
        [...(sections?.keys() ?? [])].map((name) => h("details", { class: "finding", "data-key": name },
          h("summary", null, headingOf(name)),
          h("div", { class: "runbook" }, render(sections.get(name)))))));
  };
  draw();
  if (!sections) readRunbook().then(draw);
  return onChange(draw);
}

export const title = () => "Alarms";
