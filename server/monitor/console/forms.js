// forms.js: the display formats of a value: text, pretty-printed JSON, Kubernetes object and hex dump.

import { fromText, toText } from "./api.js";
import { isObject, objectLines } from "./kubernetes.js";

// Indentation is capped, or the output would grow quadratically with the nesting depth.
const INDENT_LEVELS_MAX = 20;

// Pretty-prints JSON without altering its tokens, so that large numbers keep all their digits.
export function jsonLines(text) {
  JSON.parse(text); // throws if the JSON is invalid
  const tokens = text.match(/"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g);
  let lines = "";
  let depth = 0;
  const newLine = () => { lines += `\n${"  ".repeat(Math.min(depth, INDENT_LEVELS_MAX))}`; };
  tokens.forEach((token, i) => {
    if (/^[}\]]$/.test(token)) {
      depth--;
      if (!/^[{[]$/.test(tokens[i - 1])) newLine();
    }
    lines += token === ":" ? ": " : token;
    if (/^[{[]$/.test(token)) {
      depth++;
      if (!/^[}\]]$/.test(tokens[i + 1])) newLine();
    } else if (token === ",") newLine();
  });
  return lines;
}

const hexOf = (c) => c.charCodeAt(0).toString(16).padStart(2, "0");

// 00000010  7b 22 61 22 …  |{"a"…|
export function hexLines(value) {
  const lines = [];
  for (let at = 0; at < value.length; at += 16) {
    const row = value.slice(at, at + 16);
    const numbers = Array.from(row, hexOf).join(" ").padEnd(47);
    lines.push(`${at.toString(16).padStart(8, "0")}  ${numbers}  ${row.replace(/[^ -~]/g, "·")}`);
  }
  return lines.join("\n");
}

const plainHex = (value) => (Array.from(value, hexOf).join(" ").match(/.{1,48}/g) ?? []).join("\n");

function parseHex(text) {
  const digits = text.replace(/\s/g, "");
  if (!/^([0-9a-f]{2})*$/i.test(digits)) throw new Error("expected an even number of hexadecimal digits");
  return digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)));
}

function isJson(value) {
  try {
    return /^\s*[{[]/.test(value) && (JSON.parse(toText(value)), true);
  } catch {
    return false;
  }
}

// For each format: how to display a value, how to present it for editing, and how to parse the edited text.
export const FORMATS = {
  Text: { lines: toText, edit: toText, parse: fromText },
  JSON: { lines: (v) => jsonLines(toText(v)), edit: (v) => jsonLines(toText(v)), parse: (t) => { JSON.parse(t); return fromText(t); } },
  Kubernetes: { lines: objectLines }, // read-only
  Hex: { lines: hexLines, edit: plainHex, parse: parseHex },
};

export function formatsOf(value) {
  if (isObject(value)) return ["Kubernetes", "Hex"];
  if (toText(value) === undefined || value.includes("\0")) return ["Hex"];
  return isJson(value) ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
}
