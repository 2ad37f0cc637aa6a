// login.js: the sign-in page, which takes the place of every view until a user has signed in.
//
// Signing in needs a quorum, so the page also says when there is none, and what to do. It shows only what the
// member serves to anyone: /health, /metrics and the runbook.

import { describe, isUnavailable, logIn } from "./api.js";
import { h, show } from "./dom.js";
import { readRunbook, renderSection } from "./runbook.js";

const PERIOD_MS = 2000;

const SECTIONS = { HoldfastQuorumLost: "If quorum is lost", "Emergency access": "Without signing in" }; // of the runbook

// One member cannot tell whether the others have a quorum without it.
const NO_QUORUM = {
  title: "Unavailable: quorum is lost, or this member is cut off",
  text: "This member has no leader, so nobody can sign in here. If another member's console works, only this one is cut off.",
  sections: ["HoldfastQuorumLost", "Emergency access"],
};

// Returns undefined if the member is healthy.
async function readTrouble(visit) {
  const get = (path) => visit.guard(fetch(path, { signal: AbortSignal.any([visit.signal, AbortSignal.timeout(10000)]) }).then((r) => r.text()));
  try {
    const { reason } = JSON.parse(await get("/health?exclude=NOSPACE&exclude=CORRUPT"));
    if (!reason || /^holdfast_standby 1$/m.test(await get("/metrics"))) return undefined;
    if (/no leader/i.test(reason)) return NO_QUORUM;
    return { title: "This member is not serving clients", text: reason.replace(/^RANGE ERROR:(etcdserver: )?/, ""), sections: ["Emergency access"] };
  } catch (error) {
    return { title: "State unknown", text: `The health check failed: ${describe(error)}.`, sections: [] };
  }
}

// Calls `done` once a user has signed in, or need not.
export function signIn(root, visit, hasExpired, done) {
  const state = { trouble: undefined, runbook: new Map(), error: "", isBusy: false };
  const submit = async (event) => {
    event.preventDefault();
    const { name, password } = Object.fromEntries(new FormData(event.target));
    update({ isBusy: true, error: "" });
    try {
      await visit.guard(logIn(name, password, AbortSignal.any([visit.signal, AbortSignal.timeout(15000)])));
      done();
    } catch (error) {
      if (error.message.endsWith("authentication is not enabled")) done();
      else update({ isBusy: false, error: isUnavailable(error) ? `Signing in needs a quorum: ${describe(error)}.` : error.message });
    }
  };
  const update = (change) => {
    const { trouble, runbook, error, isBusy } = Object.assign(state, change);
    show(root,
      h("section", { class: "headline", role: "status", hidden: !trouble }, trouble && [
        h("h1", { class: "bad" }, trouble.title), h("p", null, trouble.text),
        h("div", { class: "runbook" }, trouble.sections.map((name) => [h("h2", null, SECTIONS[name]), renderSection(runbook.get(name))]))]),
      h("dialog", { open: true, "aria-labelledby": "login-title" }, // not modal, so Escape does not close it
        h("form", { onsubmit: submit },
          h("h2", { id: "login-title" }, "Sign in"),
          h("p", null, hasExpired ? "Your session has ended. Sign in to continue." : "Authentication is enabled. Sign in to continue."),
          h("label", null, "User name", h("input", { name: "name", autocomplete: "username", autocapitalize: "off", required: true })),
          h("label", null, "Password", h("input", { name: "password", type: "password", autocomplete: "current-password", required: true })),
          h("p", { id: "login-error", class: "bad", role: "alert" }, error),
          h("button", { class: "primary", disabled: isBusy }, isBusy ? "Signing in…" : "Sign in"))));
  };
  const follow = async () => {
    for (state.runbook = await readRunbook(visit); ; await visit.sleep(PERIOD_MS)) update({ trouble: await readTrouble(visit) });
  };
  update({});
  root.querySelector("input").focus();
  follow();
}
