/* The single-page front end: routes on the URL path, calls the services and renders the result. User content
 * is only ever inserted as text nodes, which prevents script injection. */
import { words } from "./words.js";

const $ = (id) => document.getElementById(id);
let language = localStorage.language || (navigator.language.startsWith("zh") ? "zh" : "en");
let me = "";
let visit = new AbortController(); // ends the requests and live streams of the current page
let refreshList = null; // reloads the topics, if the current page lists any

const t = (word, ...values) =>
  (words[language][word] || word).replace(/\{(\d)\}/g, (_, i) => values[i]);

/* Creates an element: make("a", { href: "/" }, "text", child). */
function make(tag, options = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(options)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value !== undefined) element.setAttribute(name, value);
  }
  element.append(...children.filter((child) => child !== false && child !== undefined));
  return element;
}

/* Leaving a page cancels its reads, which then throw an AbortError. */
async function api(path, body) {
  const { signal } = visit;
  const response = await fetch(path, !body ? { signal } : {
    method: "POST", body: JSON.stringify(body), headers: { "Content-Type": "application/json" },
  }).catch(() => null);
  const value = response && await response.json().catch(() => null);
  if (!body) signal.throwIfAborted();
  if (response?.ok && value) return value;
  throw new Error(value?.error || "try again");
}

function notice(text) {
  $("notice").textContent = text;
  $("notice").hidden = !text;
}

function subscribe(path, onEvent) {
  const stream = new EventSource(path); // the browser reconnects automatically
  stream.onmessage = (event) => {
    const value = JSON.parse(event.data);
    if (value) onEvent(value);
  };
  visit.signal.addEventListener("abort", () => stream.close());
}

/* ---- components ---- */

/* Renders a relative time ("5 minutes ago"), with the exact time as a tooltip. */
function when(ms) {
  const units = [["day", 86400], ["hour", 3600], ["minute", 60], ["second", 1]];
  const seconds = Math.max(1, (Date.now() - ms) / 1000);
  const [unit, size] = units.find(([, size]) => seconds >= size);
  return make("time", {
    datetime: new Date(ms).toISOString(), title: new Date(ms).toLocaleString(language),
  }, new Intl.RelativeTimeFormat(language).format(-Math.floor(seconds / size), unit));
}

function avatar(name) {
  let hue = 0;
  for (const letter of name) hue = (hue * 31 + letter.codePointAt(0)) % 360;
  const element = make("span", { class: "face", "aria-hidden": "true" }, [...name][0].toUpperCase());
  element.style.setProperty("--hue", hue);
  return element;
}

const person = (name) => name === me ? make("span", {}, name)
  : make("a", { href: `/messages/${encodeURIComponent(name)}`, title: t("write to", name) }, name);

const post = ({ author, at, text }, isNew) => make("article", { class: isNew ? "post new" : "post" },
  avatar(author),
  make("div", {}, make("div", { class: "about" }, person(author), " · ", when(at)),
    make("p", { class: "text" }, text)));

/* Creates a form that keeps its input if submission fails, and says why next to its button. Each field is [name, kind]. */
function form(button, fields, send) {
  const inputs = fields.map(([name, kind]) => make(kind === "area" ? "textarea" : "input", {
    name, required: "", type: kind === "area" ? undefined : kind,
    autocomplete: kind === "password" ? "current-password" : "off",
  }));
  const submit = make("button", { class: "main" }, t(button));
  const problem = make("p", { class: "problem", role: "alert", hidden: "" });
  const element = make("form", {
    onsubmit: async (event) => {
      event.preventDefault();
      submit.disabled = true;
      problem.hidden = true;
      try {
        await send(Object.fromEntries(inputs.map((input) => [input.name, input.value])));
        element.reset();
      } catch (error) {
        Object.assign(problem, { textContent: t(error.message), hidden: false });
        problem.scrollIntoView({ block: "nearest" });
      }
      submit.disabled = false;
    },
  }, ...inputs.map((input) => make("label", {}, t(input.name), input)), problem, submit);
  return element;
}

const toWrite = (element) => me ? element
  : make("p", { class: "empty" }, make("a", { href: "/enter" }, t("sign in to write")));

/* ---- pages: each returns the contents of <main> ---- */

const topicRow = (boards) => (topic) => make("div", { class: "row" },
  avatar(topic.author),
  make("div", {},
    make("a", { class: "what", href: `/${topic.board}/${topic.id}` }, topic.title),
    make("div", { class: "about" }, boards.find(({ id }) => id === topic.board)?.[language] ?? "", " · ",
      person(topic.author), " · ", when(topic.last_at),
      ...(topic.replies ? [" · ", t("last by", topic.last_by)] : []))),
  make("span", { class: "replies", title: t("replies", topic.replies) }, String(topic.replies)));

async function topicList(boards, board, path) {
  const topics = await api(path);
  const rows = topics.map(topicRow(boards));
  const more = board && topics.length === 50 && make("button", {
    class: "link", onclick: async () => {
      const next = await api(`${path}?after=${topics.at(-1).place}`);
      topics.push(...next);
      more.before(...next.map(topicRow(boards)));
      if (next.length < 50) more.remove();
    },
  }, t("older"));
  return [...(rows.length ? rows : [make("p", { class: "empty" }, t("nothing here"))]), more].filter(Boolean);
}

async function listPage(boards, board) {
  const path = board ? `/api/posts/board/${board}` : "/api/posts/recent";
  const list = make("div", { class: "list" }, ...await topicList(boards, board, path));
  refreshList = async () => list.replaceChildren(...await topicList(boards, board, path));
  const write = board && toWrite(make("section", {}, make("h2", {}, t("new topic")),
    form("publish", [["title", "text"], ["text", "area"]],
      async (fields) => go(`/${board}/${(await api(path, fields)).id}`))));
  return [list, write].filter(Boolean);
}

async function topicPage(board, id) {
  const place = `${board}/${id}`;
  const topic = await api(`/api/posts/topic/${place}`);
  for (let part = topic; part.more;) {
    part = await api(`/api/posts/topic/${place}?after=${topic.answers.at(-1).id}`);
    topic.answers.push(...part.answers);
  }
  const seen = new Set(topic.answers.map((answer) => answer.id));
  const write = toWrite(form("reply", [["text", "area"]],
    (fields) => api(`/api/posts/topic/${place}`, fields)));
  subscribe(`/api/posts/live/${place}?after=${topic.revision}`, (answer) => {
    if (!seen.has(answer.id)) write.before(post(answer, true));
    seen.add(answer.id);
  });
  const first = post(topic);
  first.lastChild.prepend(make("h1", {}, topic.title));
  return [first, ...topic.answers.map((answer) => post(answer)), write];
}

async function messagesPage() {
  const { talks } = await api("/api/messages/talks");
  return talks.length ? talks.map((talk) => make("div", { class: "row" }, avatar(talk.name),
    make("div", {}, make("a", { class: "what", href: `/messages/${encodeURIComponent(talk.name)}` }, talk.name),
      make("div", { class: "about" }, talk.text.slice(0, 80), " · ", when(talk.at))),
    talk.unread ? make("span", { class: "count" }, String(talk.unread)) : ""))
    : [make("p", { class: "empty" }, t("no messages"))];
}

async function talkPage(other) {
  const path = `/api/messages/talk/${encodeURIComponent(other)}`;
  const { revision } = await api("/api/messages/talks"); // first, so that no message falls in between
  const draw = async () => (await api(path)).map((message) => post(message));
  const list = make("section", {}, ...await draw());
  const renew = async () => list.replaceChildren(...await draw());
  subscribe(`/api/messages/live?after=${revision}`, ({ name }) => name === other && renew().catch(() => {}));
  return [make("h1", {}, t("write to", other)), list,
    form("send", [["text", "area"]], async (fields) => { await api(path, fields); await renew(); })];
}

function enterPage(isNew) {
  const word = isNew ? "join" : "enter";
  return [make("h1", {}, t(word)),
    form(word, [["name", "text"], ["password", "password"]],
      async (fields) => { await api(`/enter/${word}`, fields); await go("/"); }),
    make("p", {}, make("a", { href: isNew ? "/enter" : "/join" },
      t(isNew ? "have account" : "need account")))];
}

/* ---- the recovery drill ---- */

const incidentCard = ({ id, keys, prefix, command }) => make("div", { class: "incident" },
  make("strong", {}, t("incident", id, keys, prefix)), t("undo"),
  make("code", {}, ...command.split(/( )/).map((part) => part === " " ? part : make("span", {}, part))),
  make("button", { onclick: () => navigator.clipboard.writeText(command) }, t("copy")));

const jobCard = () => make("div", {}, t("drill"), make("button", {
  onclick: ({ target }) => {
    target.replaceWith(make("strong", {}, t("job started")));
    api("/api/drill/job", {}).catch((error) => notice(t(error.message)));
  },
}, t("run job")));

/* Polls for incidents, and reloads the topics as the board empties and fills. Forms keep their input. */
async function followDrill() {
  let shownCards, shownKeys;
  for (;;) {
    try {
      const { incidents, keys } = await api("/api/drill/status");
      const cards = JSON.stringify([language, incidents]);
      if (cards !== shownCards) $("drill").replaceChildren(...(incidents.length ? incidents.map(incidentCard) : [jobCard()]));
      shownCards = cards;
      $("drill").hidden = false;
      if (keys !== shownKeys) await refreshList?.();
      shownKeys = keys;
    } catch (error) {
      if (error.name !== "AbortError") $("drill").hidden = true; // the drill service is optional
    }
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}

/* ---- layout and navigation ---- */

function account() {
  $("account").replaceChildren(...(me ? [
    make("a", { href: "/messages" }, t("messages"), make("span", { id: "unread", class: "count", hidden: "" })),
    make("span", {}, me),
    make("button", { class: "link", onclick: async () => { await api("/leave", {}); go("/"); } }, t("leave")),
  ] : [make("a", { href: "/enter" }, t("enter")), make("a", { href: "/join" }, t("join"))]));
}

/* Polls, because a browser allows only six streams for all tabs of a site. */
async function followUnread({ signal }) {
  while (me && !signal.aborted) {
    const found = !document.hidden && await api("/api/messages/talks").catch(() => null);
    const unread = found?.talks?.reduce((sum, talk) => sum + talk.unread, 0);
    if (found) Object.assign($("unread"), { textContent: unread, hidden: unread === 0 });
    await new Promise((resolve) => setTimeout(resolve, 2000));
  }
}

const pageInputs = () => [...$("page").querySelectorAll("input, textarea")];

/* Shows the page for the URL. If that is the same page again, what has been typed is kept. */
async function draw(isSamePage = false) {
  visit.abort();
  visit = new AbortController();
  refreshList = null;
  notice("");
  document.documentElement.lang = language;
  document.querySelectorAll("[data-word]").forEach((element) => { element.textContent = t(element.dataset.word); });
  $("language").textContent = t("language");
  const [first, second] = location.pathname.split("/").slice(1).map(decodeURIComponent);
  try {
    const [user, boards, online] = await Promise.all(
      [api("/me"), api("/api/posts/boards"), api("/api/users/online")]);
    me = user.name;
    account();
    $("online").textContent = t("online", online.length);
    $("boards").replaceChildren(...[{ id: "", [language]: t("all") }, ...boards].map((board) =>
      make("a", { href: `/${board.id}`, "aria-current": board.id === (first || "") && "page" }, board[language])));
    const page = first === "enter" || first === "join" ? enterPage(first === "join")
      : first === "messages" ? await (second ? talkPage(second) : messagesPage())
        : await (second ? topicPage(first, second) : listPage(boards, first));
    const draft = new Map(isSamePage ? pageInputs().map(({ name, value }) => [name, value]) : []);
    $("page").replaceChildren(...page);
    for (const input of pageInputs()) input.value = draft.get(input.name) ?? "";
  } catch (error) {
    if (error.name === "AbortError") return;
    if (!isSamePage) $("page").replaceChildren();
    notice(t(error.message));
  }
  document.title = $("page").querySelector("h1")?.textContent || t("forum");
  followUnread(visit);
}

async function go(path) {
  history.pushState(null, "", path);
  await draw();
  scrollTo(0, 0);
  $("page").focus({ preventScroll: true });
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/']");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
  event.preventDefault();
  go(link.getAttribute("href"));
});
addEventListener("popstate", () => draw());
$("language").addEventListener("click", () => {
  language = localStorage.language = language === "en" ? "zh" : "en";
  draw(true);
});
draw().then(followDrill);
