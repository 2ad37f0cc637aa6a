// alarms.js: the Alarms view, which shows the findings of `doctor`, each alert with its section of the runbook.

import { cluster, onChange, selfUrl } from "./cluster.js";
import { sentence } from "./commands.js";
import { freshness, h, show } from "./dom.js";
import { headingOf, readRunbook, renderSection } from "./runbook.js";

// It has the names of keys and users, in which a backtick must not begin a command.
const detail = (f) => f.detail && h("p", { class: "address" }, f.detail);

function problem(f, isOpen, runbook) {
  return h("details", { class: `finding ${f.level}`, open: isOpen, "data-key": f.subject },
    h("summary", null, sentence(f.text)),
    h("div", { class: "runbook" }, detail(f), h("p", null, sentence(f.fix ?? "")),
      runbook.has(f.subject) && [renderSection(runbook.get(f.subject)), h("p", { class: "quiet" }, `docs/runbook.md, ${f.subject}`)]));
}

function checkTable(title, findings) {
  return findings.length > 0 && h("section", null, h("h2", null, title),
    h("table", { class: "checks" }, h("tbody", null, findings.map((f) => h("tr", null,
      h("th", { scope: "row" }, h("span", { class: `dot ${f.level}`, title: f.status }, f.subject)),
      h("td", null, h("p", null, sentence(f.text)), detail(f), f.fix && h("p", { class: "quiet" }, sentence(f.fix))))))));
}

function heading() {
  if (cluster.isStale || cluster.seenAt === 0) return "State unknown";
  if (cluster.problems.length > 0) return "Problems detected";
  return cluster.advice.length > 0 ? "No alarms" : "No problems detected";
}

export function open(root, path, visit) {
  let runbook = new Map();
  const draw = () => {
    const { problems, advice, passed } = cluster;
    show(root,
      h("div", { class: "section-head" }, h("h1", null, heading()), freshness(cluster.seenAt)),
      h("div", { class: "content" },
        problems.length > 0 && h("section", { "data-key": "problems" },
          problems.map((f) => problem(f, path ? f.subject === path : problems.length === 1, runbook))),
        checkTable("Warnings, and checks that could not be made", advice), checkTable("Passed", passed)),
      h("p", { class: "quiet" }, "To be alerted, load share/holdfast/observability/alerts.yaml into Prometheus."),
      h("section", null, h("h2", null, "Runbook"),
        h("p", { class: "quiet" }, "Its commands use the operator's context. Without one, add ", h("code", null, `--endpoints=${selfUrl()}`), "."),
        [...runbook].map(([name, text]) => h("details", { class: "finding", "data-key": name },
          h("summary", null, headingOf(name)), h("div", { class: "runbook" }, renderSection(text))))));
  };
  draw();
  readRunbook(visit).then((sections) => { runbook = sections; draw(); });
  onChange(draw, visit);
}

export const title = () => "Alarms";
