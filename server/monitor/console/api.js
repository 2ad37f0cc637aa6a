// api.js: requests to the member's JSON API, authenticated with the user's token. Views send theirs through a Visit.

let token = sessionStorage.getItem("token");
let onUnauthenticated = () => {};

export class ApiError extends Error {
  constructor(status, message) {
    super(message.replace(/^etcdserver: /, ""));
    this.status = status;
  }
}

// Sets the callback for a request that lacks a valid token. The request is not retried, because the next user to
// sign in may be another one.
export function whenUnauthenticated(fn) {
  onUnauthenticated = fn;
}

export const isDenied = (error) => /permission denied/.test(error.message);

// Returns whether the cluster has not responded. A write may then have been applied.
export const isUnavailable = (error) => ["TimeoutError", "TypeError"].includes(error.name) || error.status >= 503;

export function describe(error) {
  return { TimeoutError: "the request timed out", TypeError: "this member is unreachable" }[error.name] ?? error.message;
}

// `body` is a request, or a list of them for a stream.
export async function send(path, body, signal, headers = {}) {
  const sentToken = token;
  const response = await fetch(path, {
    method: "POST", signal, cache: "no-store",
    headers: { "Content-Type": "application/json", ...(token && { Authorization: token }), ...headers },
    credentials: "same-origin", // by the Fetch standard, "omit" also withholds the client certificate
    body: [body].flat().map((request) => JSON.stringify(request)).join("\n"),
  });
  if (response.ok) return response;
  let message = await response.text() || response.statusText;
  try {
    const json = JSON.parse(message);
    message = json.message ?? json.error?.message ?? message;
  } catch { /* not JSON: probably a proxy's error page */ }
  const lacksLogin = response.status === 401 || /user name is empty|invalid auth token/.test(message);
  if (lacksLogin && token === sentToken) onUnauthenticated();
  throw new ApiError(response.status, message);
}

export async function logIn(name, password, signal) {
  ({ token } = await (await send("/v3/auth/authenticate", { name, password }, signal)).json());
  sessionStorage.setItem("token", token);
  setUserName(name);
}

export function logOut() {
  token = null;
  sessionStorage.removeItem("token");
  sessionStorage.removeItem("user");
}

export const userName = () => sessionStorage.getItem("user");
export const setUserName = (name) => sessionStorage.setItem("user", name);
export const hasToken = () => Boolean(token);
