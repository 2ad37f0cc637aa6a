// api.js: requests to the member's JSON API, authenticated with the user's token.
//
// Keys and values are byte strings. They are represented with one character per byte, as atob returns them,
// so they compare and concatenate like the keys in the store.

let token = sessionStorage.getItem("token");
let onLogin = async () => {};

export class ApiError extends Error {
  constructor(status, code, message) {
    super(message.replace(/^etcdserver: /, ""));
    this.status = status;
    this.code = code; // gRPC status code
  }
}

// Sets the callback that runs when authentication is required. The request is retried after it resolves.
export function setLogin(prompt) {
  onLogin = prompt;
}

export const isDenied = (error) => /permission denied/.test(error.message);

function needsLogin(error) {
  return error.status === 401 || /user name is empty|invalid auth token/.test(error.message);
}

async function send(path, request, signal) {
  const headers = { "Content-Type": "application/json" };
  if (token) headers.Authorization = token;
  const response = await fetch(path, {
    method: "POST", headers, signal, cache: "no-store",
    credentials: "same-origin", // by the Fetch standard, "omit" also withholds the client certificate
    body: typeof request === "string" ? request : JSON.stringify(request),
  });
  if (response.ok) return response;
  const text = await response.text();
  let error = { message: text || response.statusText };
  try {
    error = JSON.parse(text);
  } catch { /* not JSON: probably a proxy's error page */ }
  throw new ApiError(response.status, error.code, error.message ?? text);
}

// `signalOf` is called for each attempt, so that the time spent signing in does not count against a timeout.
async function sendAsUser(path, request, signalOf) {
  try {
    return await send(path, request, signalOf());
  } catch (error) {
    if (!(error instanceof ApiError) || !needsLogin(error)) throw error;
  }
  await onLogin();
  return send(path, request, signalOf());
}

export async function call(path, request = {}, timeoutMs = 10000) {
  return (await sendAsUser(path, request, () => AbortSignal.timeout(timeoutMs))).json();
}

// Calls `onMessage` for each message of a stream, until the stream ends or `signal` aborts it.
export async function stream(path, request, signal, onMessage) {
  const response = await sendAsUser(path, request, () => signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const message = JSON.parse(line);
      if (message.error) throw new ApiError(0, message.error.code, message.error.message);
      onMessage(message.result);
    }
  }
}

export async function logIn(name, password) {
  token = null;
  const response = await (await send("/v3/auth/authenticate", { name, password })).json();
  token = response.token;
  sessionStorage.setItem("token", token);
  setUserName(name);
}

export function logOut() {
  sessionStorage.removeItem("token");
  sessionStorage.removeItem("user");
  location.reload();
}

export const userName = () => sessionStorage.getItem("user");
export const setUserName = (name) => sessionStorage.setItem("user", name);
export const hasToken = () => Boolean(token);

// ---- bytes ----

export const encode = (text) => btoa(text);
export const decode = (base64) => atob(base64 ?? "");

export function toBytes(text) {
  return Uint8Array.from(text, (c) => c.charCodeAt(0));
}

// Decodes a byte string as UTF-8. Returns undefined if it is not valid UTF-8.
export function toText(text) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toBytes(text));
  } catch {
    return undefined;
  }
}

export function fromText(text) {
  return Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join("");
}

// Formats a key for display, escaping control characters and invalid UTF-8 as \x00.
export function readable(key) {
  const escape = (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const text = toText(key);
  return text === undefined ? key.replace(/[^ -~]/g, escape) : text.replace(/[\x00-\x1f\x7f-\x9f]/g, escape);
}

// Returns the range end for a prefix. "\0" means the end of the keyspace.
export function endOf(prefix) {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix.charCodeAt(i);
    if (byte < 255) return prefix.slice(0, i) + String.fromCharCode(byte + 1);
  }
  return "\0";
}

// Percent-encodes a key for the page's URL, leaving safe characters readable.
export function toPath(key) {
  return key.replace(/[^\w/.:@-]/g, (c) => `%${c.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

export function fromPath(path) {
  return path.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}
