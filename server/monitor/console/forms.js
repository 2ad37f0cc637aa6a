// forms.js: the formats in which a value is shown, and those in which it is edited.
//
// A display format may indent and abridge. An editor must be exact: parsing its text yields the same bytes.

import { byteOf, fromText, hexOf, toText } from "./bytes.js";
import { isObject, objectLines } from "./kubernetes.js";

// Indentation is capped, or the output would grow quadratically with the nesting depth.
const INDENT_LEVELS_MAX = 20;

// Pretty-prints JSON without altering its tokens, so that large numbers keep all their digits.
function jsonLines(text) {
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

// 00000010  7b 22 61 22 …  |{"a"…|
function hexLines(value) {
  const lines = [];
  for (let at = 0; at < value.length; at += 16) {
    const row = value.slice(at, at + 16);
    const numbers = Array.from(row, hexOf).join(" ").padEnd(47);
    lines.push(`${at.toString(16).padStart(8, "0")}  ${numbers}  ${row.replace(/[^ -~]/g, "·")}`);
  }
  return lines.join("\n");
}

function isJson(value) {
  try {
    return /^\s*[{[]/.test(value) && (JSON.parse(toText(value)), true);
  } catch {
    return false;
  }
}

export const FORMATS = { Text: toText, JSON: (value) => jsonLines(toText(value)), Kubernetes: objectLines, Hex: hexLines };

export function formatsOf(value) {
  if (isObject(value)) return ["Kubernetes", "Hex"];
  if (toText(value) === undefined || value.includes("\0")) return ["Hex"];
  return isJson(value) ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
}

// ---- editing ----

const CR_SYMBOL = "\u21b5"; // unlike U+240D, it is in the common fonts

function parseHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) throw new Error("Invalid hex: expected two digits for each byte.");
  return digits.replace(/../g, byteOf);
}

function jsonDoubt(value) {
  try {
    JSON.parse(toText(value));
    return "";
  } catch (error) {
    return `This is not valid JSON: ${error.message}.`;
  }
}

// Returns { format, text, parse, hint, doubt }. parse(text) returns the bytes or throws, and doubt(bytes) says why
// the user may not want to save them. JSON is edited as it is stored. A text area turns every CR into LF, so a
// symbol stands in for it.
export function editorOf(value, format) {
  const text = format === "Hex" ? undefined : toText(value);
  if (text === undefined || (text.includes("\r") && text.includes(CR_SYMBOL))) {
    const lines = Array.from(value, hexOf).join(" ").match(/.{1,48}/g) ?? [];
    return { format: "Hex", text: lines.join("\n"), parse: parseHex, hint: "Each byte is two hexadecimal digits." };
  }
  const doubt = format === "JSON" ? jsonDoubt : undefined;
  if (!text.includes("\r")) return { format, text, parse: fromText, doubt };
  return { format, text: text.replaceAll("\r", CR_SYMBOL), parse: (edited) => fromText(edited.replaceAll(CR_SYMBOL, "\r")), doubt,
    hint: `${CR_SYMBOL} stands for a carriage return. The Enter key adds only a line feed.` };
}
