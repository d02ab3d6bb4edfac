// The console asks the leading meta for the overview every two seconds, and for what the present page needs besides. When the
// meta that it came from is gone it goes on with the others.

import { onChange } from "./ask.js";
import { el, show, site } from "./dom.js";
import { clock, plural } from "./format.js";
import { leads, look, plight } from "./leaderless.js";
import { learn, shortened } from "./names.js";
import { pages } from "./pages.js";
import { faults } from "./problems.js";
import { closed, loginPage, may, meet, reach, showBadge } from "./session.js";

const interval = 2000;
const historyLength = 90;

const state = {
  base: location.origin,
  bases: [location.origin],
  overview: null,
  extra: null, // what the page asked for besides
  extraOf: "",
  events: [],
  lastEvent: 0,
  history: new Map(), // table or node -> traffic of the last minutes
  at: 0,
  failed: "",
  plight: null, // what the metas say when none of them has an overview
  filter: "",
  get: null, // for pages that ask for more than one thing
  refresh: null,
};

const route = () => {
  const [name, ...rest] = location.hash.replace(/^#\/?/, "").split("/");
  const known = name in pages ? name : "cluster";
  return { name: pages[known].cluster && !may("settings") ? "tables" : known, arg: decodeURIComponent(rest.join("/")) };
};

// get asks for an answer of the API. What was told last is kept by name, so that the metas need not tell it again.
const kept = new Map(); // name -> the answer
async function get(name, path) {
  let problem = new Error("no meta leader");
  const last = kept.get(name);
  if (last?.etag) path += (path.includes("?") ? "&" : "?") + "etag=" + last.etag;
  const left = [state.base, ...state.bases.filter((b) => b !== state.base)];
  for (let tries = 0; left.length && tries < 8; tries++) {
    const base = left.shift();
    try {
      const r = await reach(base + path, { signal: AbortSignal.timeout(4000) });
      if (r.status === 401 || r.status === 403) throw Object.assign(new Error((await r.text()).trim()), { denied: true });
      if (r.status === 404) throw Object.assign(new Error(await r.text()), { gone: true });
      if (!r.ok) throw new Error(`${base} answered ${r.status}`);
      const answer = r.status === 204 ? { ...last, events: [] } : await r.json();
      if ("elsewhere" in answer) {
        if (answer.elsewhere) left.unshift(site(answer.elsewhere));
        continue;
      }
      state.base = new URL(r.url).origin;
      kept.set(name, answer);
      return answer;
    } catch (e) {
      if (e.gone || e.denied) throw e;
      problem = e;
    }
  }
  throw problem;
}

// post has the leader change something. It is never sent twice: whether a request without an answer was carried out, nobody knows.
async function post(path, body) {
  let base = state.base;
  for (let hops = 0; hops < 4; hops++) {
    let r, text;
    try {
      r = await reach(base + path, {
        method: "POST", signal: AbortSignal.timeout(15000), body: JSON.stringify(body),
        headers: { "Content-Type": "application/json", "X-Requested-With": "pegasus-console" },
      });
      text = await r.text();
    } catch {
      throw new Error(`No answer from ${base}. The change may still have been made: check before you try again.`);
    }
    if (!r.ok) throw new Error(text.trim() || `${base} answered ${r.status}.`);
    const answer = JSON.parse(text);
    if (answer.elsewhere) base = site(answer.elsewhere);
    else if (answer.error === "ok") return answer;
    else if ("elsewhere" in answer || answer.error === "ERR_FORWARD_TO_OTHERS") throw new Error("There is no meta leader right now. Try again in a moment.");
    else if (answer.error === "ERR_TIMEOUT") throw new Error("The meta leader changed before it answered. The change may still have been made: check before you try again.");
    else throw new Error("Refused: " + answer.error);
  }
  throw new Error("The meta servers do not agree on a leader. Try again in a moment.");
}

async function poll() {
  // Where a server is gone that refuses nothing, it takes long until that is certain. Nobody has to wait for it to learn how things stand.
  const late = setTimeout(lookAround, 1000, false);
  try {
    await meet([...new Set([location.origin, state.base, ...state.bases])]);
    if (closed()) {
      clearTimeout(late);
      [state.overview, state.plight, state.extra, state.failed] = [null, null, null, ""];
      kept.clear();
      return draw();
    }
    const o = { ...(await get("overview", "/api/v1/overview?after=" + state.lastEvent)) };
    clearTimeout(late);
    o.changes &&= may("control");
    if (o.last_event < state.lastEvent) state.events = [];
    tell(o.events);
    state.events = [...state.events, ...o.events.filter((e) => e.kind !== "internal")].slice(-1000);
    state.lastEvent = o.last_event;
    state.overview = o;
    state.plight = null;
    answers++;
    learn(o.nodes.map((n) => n.address));
    state.bases = [...new Set([location.origin, ...o.metas.map((m) => site(m))])];
    remember(o);
    await more();
    state.at = Date.now();
    state.failed = "";
  } catch (e) {
    state.failed = e.message || String(e);
    clearTimeout(late);
    draw();
    if (!e.denied) await lookAround(true);
  }
  draw();
}

// lookAround finds out what to tell while no leader answers. Until a request has failed, a leader that is there may only be slow.
let answers = 0, looking, failed;
function lookAround(certain) {
  failed ||= certain;
  const before = answers;
  return looking ??= look([...new Set([...state.bases, ...(state.plight?.keys() ?? [])])]).then((said) => {
    const slow = !failed && leads(said);
    looking = failed = null;
    if (answers !== before || slow) return;
    state.plight = said;
    state.failed ||= "no answer";
    draw();
  });
}

// tell reads out what just happened to nodes, metas and jobs; not what was so when the page was opened, and not a flood.
function tell(events) {
  if (!state.lastEvent) return;
  const list = events.filter((e) => ["node", "meta", "job"].includes(e.kind)).slice(-3);
  if (list.length) show(document.getElementById("news"), list.map((e) => el("p", { key: e.seq }, e.text)));
}

// more asks for what only this page shows.
async function more() {
  const { name, arg } = route(), page = name + "/" + arg;
  const what = pages[name].needs?.(arg, state);
  if (!what) return;
  try {
    state.extra = await (typeof what === "string" ? get(page, what) : what);
  } catch (e) {
    if (!e.gone && !e.denied) throw e;
    state.extra = { gone: e.message };
  }
  state.extraOf = page;
}

function remember(o) {
  for (const [kind, list] of [["t", o.tables.filter((t) => t.status === "available")], ["n", o.nodes]]) {
    for (const x of list) {
      const key = kind + (x.name ?? x.address);
      const h = state.history.get(key) ?? [];
      h.push(x.traffic);
      if (h.length > historyLength) h.shift();
      state.history.set(key, h);
    }
  }
}

const shown = (p) => !p.below && (!p.cluster || may("settings"));

function draw() {
  const o = state.overview, { name, arg } = route();
  showBadge(tick);
  if (closed() || location.hash === "#/login") {
    show(document.getElementById("nav"));
    show(document.getElementById("link"), "");
    document.getElementById("plight").hidden = true;
    document.title = "Log in · Pegasus";
    show(document.getElementById("main"), loginPage(draw, tick));
    return;
  }
  document.body.classList.toggle("lost", !!state.failed);
  const lamp = document.getElementById("link");
  lamp.className = state.failed ? "link lost" : "link";
  show(lamp, state.failed ? (state.at ? `disconnected since ${clock(state.at)}` : "cannot connect") : o ? `live, from ${o.leader}` : "connecting");
  document.getElementById("plight").hidden = !state.plight;
  show(document.getElementById("plight"), state.plight && plight(state.plight, state.at));
  if (!o && state.plight) {
    document.getElementById("main").replaceChildren();
    document.title = "⚠ Pegasus";
  }
  if (!o) return;
  document.title = `${faults(o) ? "⚠ " : ""}${o.cluster} · ${pages[name].title}`;
  show(document.getElementById("cluster"), o.cluster);
  show(document.getElementById("nav"), Object.entries(pages).filter(([, p]) => shown(p)).map(([id, p], i) => {
    const n = p.count?.(o) ?? 0;
    return el("a", { key: id, href: "#/" + id, "aria-current": id === name || pages[name].below === id ? "page" : null, title: i < 9 && `press ${i + 1}` },
      p.title, n ? el("span.count", { class: p.calm ? "calm" : null, role: "img", "aria-label": plural(n, "item") }, n) : null);
  }));
  state.page = state.extraOf === name + "/" + arg ? state.extra : null;
  const main = document.getElementById("main"), focused = document.activeElement;
  show(main, o.exposed && name === "cluster" ? el("p.warning", { key: "exposed", role: "note" }, `${o.leader}: ${o.exposed}.`) : null, pages[name].draw(state, arg, draw));
  // What had the focus may have moved, which browsers take for its end, or be gone or of no use now. The focus must not fall to the
  // top of the page.
  if (focused !== document.body && (document.activeElement !== focused || focused.disabled)) (focused.isConnected && !focused.disabled ? focused : main).focus({ preventScroll: true });
  show(document.getElementById("foot"), shortened() ? "Nodes are shown without their domain and port. " : "", `Pegasus ${o.version}; cluster version ${o.cluster_version}; function level ${o.level}; revision ${o.revision}; metas ${o.metas.join(", ")}. Keys: ${document.getElementById("nav").children.length > 1 ? `1 to ${Math.min(9, document.getElementById("nav").children.length)} open a page, ` : ""}/ filters. `, el("a", { href: "/?" }, "Pages for programs"));
}

// One asks every two seconds, for as long as somebody looks: a hidden page is silent.
let timer, busy;
async function tick() {
  clearTimeout(timer);
  if (document.hidden || busy) return;
  busy = true;
  await poll();
  busy = false;
  if (!document.hidden) timer = setTimeout(tick, interval);
}

[state.get, state.refresh] = [get, tick];
onChange(post, tick);
addEventListener("hashchange", async () => {
  for (const name of kept.keys()) if (name !== "overview") kept.delete(name);
  state.filter = "";
  scrollTo(0, 0);
  draw();
  document.getElementById("main").focus();
  await more().catch((e) => (state.failed = e.message));
  draw();
});
document.querySelector(".skip").addEventListener("click", (e) => {
  e.preventDefault(); // its address would be that of a page
  document.getElementById("main").focus();
});
document.addEventListener("visibilitychange", () => (document.hidden ? clearTimeout(timer) : tick()));
addEventListener("keydown", (e) => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches("input, textarea, select") || document.querySelector("dialog[open]")) return;
  const pagesShown = [...document.querySelectorAll("#nav a")];
  if (/^[1-9]$/.test(e.key)) pagesShown[e.key - 1]?.click();
  else if (e.key === "/") e.preventDefault(); // some browsers open a search of their own
});
addEventListener("keyup", (e) => e.key === "/" && !e.target.matches("input, textarea") && !document.querySelector("dialog[open]") && document.querySelector("input")?.focus());
tick();
