// commands.js: holdfastctl commands that work when pasted, and act on this cluster.
//
// With --endpoints, holdfastctl takes the credentials from its context only if that is this cluster's
// (tools/ctl/context.h). A command has no placeholders: what only the user knows comes from a field.

import { hasToken, userName } from "./api.js";
import { fromReadable, fromText, hexOf, readable, toText } from "./bytes.js";
import { cluster, otherUrls, selfUrl } from "./cluster.js";
import { h } from "./dom.js";

// Quotes a byte string for a POSIX shell.
function quote(word) {
  if (/^[\w.,:/@%+-][\w.,:/@%+=-]*$/.test(word)) return word;
  if (readable(word) === toText(word)) return `'${toText(word).replaceAll("'", "'\\''")}'`;
  return `$'${word.replace(/[^\w.,:/@%+=-]/g, (byte) => `\\x${hexOf(byte)}`)}'`;
}

// The context has the repository and its keys, and --repository would make holdfastctl ignore those keys.
function repositoryFlags() {
  const url = cluster.members.find((m) => m.now?.backup)?.now.backup.plainUrl;
  return url ? [`--repository=${url}`] : [];
}

// Returns the quoted words of a command. `words` has its name and flags, and `operands` are byte strings.
export function ctl(words, ...operands) {
  const endpoints = cluster.isStale && otherUrls().length > 0 ? otherUrls() : [selfUrl()];
  const flags = [`--endpoints=${endpoints.join(",")}`, ...hasToken() ? [`--user=${userName()}`] : [],
    ...["backup", "restore"].includes(words[0]) ? repositoryFlags() : []].map(fromText);
  const rest = operands.some((operand) => operand.startsWith("-")) ? [...flags, "--", ...operands] : [...operands, ...flags];
  return ["holdfastctl", ...words, ...rest].map(quote);
}

// Each word is an element, because browsers would otherwise also wrap a command after a hyphen.
const spans = (words) => words.map((word, i) => [i > 0 && " ", h("span", null, word)]);

export const command = (words) => h("pre", { class: "text command" }, spans(words));

export const inlineCommand = (words) => h("code", { class: "command" }, spans(words));

// Renders a sentence of the assessment, in which backticks mark code. Its other commands are for another cluster.
export function sentence(text) {
  return text.replace(/ \(runbook: [^)]*\)/, "").split("`").map((part, i) => {
    if (i % 2 === 0) return part;
    const isForUs = /^holdfastctl (backup|du|survive|top|undo|witness)\b/.test(part);
    return isForUs ? inlineCommand(ctl(part.split(" ").slice(1))) : h("code", null, part);
  });
}

// A labelled input, which keeps what is typed in `values[name]`, as a byte string.
export function field(label, values, name, redraw) {
  const oninput = (event) => { values[name] = fromReadable(event.target.value); redraw(); };
  return h("label", { class: "field" }, label,
    h("input", { name, value: readable(values[name] ?? ""), spellcheck: "false", autocapitalize: "off", autocomplete: "off", oninput }));
}

// Lists commands, each as [purpose, words, ...operands]. One that lacks an operand is only named.
export function commandTable(rows) {
  return h("table", { class: "commands" }, h("tbody", null, rows.map(([purpose, words, ...operands]) => h("tr", null,
    h("th", { scope: "row" }, purpose),
    h("td", null, operands.every(Boolean) ? inlineCommand(ctl(words, ...operands))
      : h("span", { class: "quiet" }, `Fill in the fields for the ${words.filter((w) => !w.startsWith("-")).join(" ")} command.`))))));
}
