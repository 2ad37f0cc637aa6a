// recovery.js: the Cluster view's table of disasters: whether the cluster would recover from each.

import { cluster } from "./cluster.js";
import { sentence } from "./commands.js";
import { h, headRow } from "./dom.js";

function row(r) {
  const cell = (label, ...content) => h("td", { "data-label": label }, content);
  return h("tr", { "data-key": r.disaster },
    h("th", { scope: "row" }, r.disaster),
    cell("Recovers", h("span", { class: `dot ${r.level}` }, r.answer)),
    cell("Data loss", r.loss),
    cell("Time", r.time),
    cell("Last shown", r.shown),
    cell("Details", h("span", { class: "quiet" }, sentence(r.text))));
}

export function recoveryTable() {
  return !cluster.isStale && cluster.recoveries.length > 0 &&
    h("section", { class: "recovery", "aria-labelledby": "recovery-title" },
      h("h2", { id: "recovery-title" }, "Disaster recovery"),
      h("table", { class: "stacks" },
        h("thead", null, headRow(["If you lose", "Recovers", "Data loss", "Time", "Last shown", "Details"])),
        h("tbody", null, cluster.recoveries.map(row))));
}
