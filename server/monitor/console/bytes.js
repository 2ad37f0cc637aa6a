// bytes.js: keys and values, which are byte strings.
//
// They are represented with one character per byte, as atob returns them, so they compare and concatenate like the
// keys in the store. Text is only ever a view of them.

export const encode = (bytes) => btoa(bytes);
export const decode = (base64) => atob(base64 ?? "");

export const hexOf = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");
export const byteOf = (hex) => String.fromCharCode(parseInt(hex, 16));

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

// Decodes a byte string as UTF-8. Returns undefined if it is not valid UTF-8.
export function toText(bytes) {
  try {
    return utf8.decode(new Uint8Array(bytes.length).map((_, i) => bytes.charCodeAt(i)));
  } catch {
    return undefined;
  }
}

export function fromText(text) {
  return Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join("");
}

// Returns at most `size` bytes from the start, without splitting a UTF-8 character.
export function head(bytes, size) {
  let end = size;
  while (end > size - 3 && /[\x80-\xbf]/.test(bytes.charAt(end))) end--;
  return bytes.slice(0, end);
}

// A backslash that looks like an escape, or a byte outside printable ASCII with the rest of its character.
const SPECIAL = /\\(?=x[\da-fA-F]{2})|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]/g;

// Formats bytes for display, escaping invalid UTF-8 and invisible characters as \x00. fromReadable is its inverse.
export function readable(bytes) {
  return bytes.replace(SPECIAL, (part) => {
    const text = part.length > 1 && toText(part);
    return text && !/[\p{Cc}\p{Bidi_Control}\ufeff]/u.test(text) ? text : part.replace(/./gs, (byte) => `\\x${hexOf(byte)}`);
  });
}

export const fromReadable = (text) => fromText(text).replace(/\\x([\da-fA-F]{2})/g, (_, hex) => byteOf(hex));

// Returns the range end for a prefix. "\0" means the end of the keyspace.
export function endOf(prefix) {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix.charCodeAt(i);
    if (byte < 255) return prefix.slice(0, i) + String.fromCharCode(byte + 1);
  }
  return "\0";
}

// Percent-encodes a key for the page's URL, leaving safe characters readable.
export const toPath = (key) => key.replace(/[^\w/.:@-]/g, (byte) => `%${hexOf(byte)}`);

export const fromPath = (path) => path.replace(/%([\da-f]{2})/gi, (_, hex) => byteOf(hex));
