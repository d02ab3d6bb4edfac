// The record browser. The meta leader reads each page with the viewer's permissions and sends keys
// and values as escaped text. A page is read once, not at every poll, and its parameters are in the
// address, so that the browser's history leads back through the pages.

import { el } from "./dom.js";
import { bytes, count, date } from "./format.js";
import { reach, user } from "./session.js";
import { table, tag } from "./widgets.js";

const retryAfter = 2000; // ms

let shown = null; // {id, page, problem, retryAt} of the current address and user
let draft = {}; // the choices in the form that have not been submitted
addEventListener("hashchange", () => ([shown, draft] = [null, {}]));

export const recordsLink = (query) => "#/records/" + encodeURIComponent(new URLSearchParams(query));

async function read(s, query) {
  const parameters = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const later = (problem) => ({ problem: problem + " Trying again…", retryAt: Date.now() + retryAfter });
  try {
    const r = await reach(`${s.base}/api/v1/records?${parameters.join("&")}`, { signal: AbortSignal.timeout(30000) });
    if (!r.ok) {
      const problem = (await r.text()).trim() + ".";
      return r.status === 401 || r.status >= 500 ? later(problem) : { problem };
    }
    const page = await r.json();
    return "elsewhere" in page ? later("The meta leader has changed.") : { page };
  } catch {
    return later(`No answer from ${s.base}.`);
  }
}

function load(s, query, id, again) {
  const mine = (shown = { id, problem: shown?.id === id ? shown.problem : "" });
  read(s, query).then((result) => {
    if (shown !== mine) return;
    shown = { id, ...result };
    again();
  });
}

export const defaultMode = (t) => (t?.envs?.["redis.layout"] ? "redis" : "records");

function form(tables, query, again) {
  const chosen = tables.find((t) => t.name === (draft.name ?? query.name)) ?? tables[0], name = chosen.name;
  const as = draft.as ?? query.as ?? defaultMode(chosen);
  const second = as === "redis" ? { name: "match", label: "or pattern ", hint: "user:*" } : { name: "element", label: "Sort key ", hint: "all" };
  const choose = (change) => ({ change(e) {
    draft = change(e.target.value);
    again();
  } });
  const options = (list, current) => list.map(([value, text]) => el("option", { key: value, value, selected: value === current }, text));
  const input = (field, placeholder) => el("input", { key: field, name: field, placeholder, value: query[field], autocomplete: "off", spellcheck: "false" });
  const submit = (e) => {
    e.preventDefault();
    const typed = ["key", second.name].map((field) => [field, e.target.elements[field].value]).filter(([, value]) => value);
    shown = null;
    const to = recordsLink({ name, as, ...Object.fromEntries(typed) });
    if (location.hash === to) again();
    else location.hash = to;
  };
  return el("form.acts.lookup", { key: "form " + location.hash, on: { submit } },
    el("label", null, "Table ", el("select", { name: "table", on: choose((name) => ({ name, as: defaultMode(tables.find((t) => t.name === name)) })) }, options(tables.map((t) => [t.name, t.name]), name))),
    el("label", null, "Read as ", el("select", { key: as, name: "as", on: choose((as) => ({ name, as })) }, options([["records", "records"], ["redis", "Redis keys"]], as))),
    el("label", null, as === "redis" ? "Key " : "Hash key ", input("key", "all")),
    el("label", null, second.label, input(second.name, second.hint)),
    el("button.act.main", null, "Show"));
}

// text renders a key or value; one that is cut off or has a target is a link.
function text(b, target) {
  if (!b.size) return target ? el("a", { href: recordsLink(target) }, "(empty)") : el("span.quiet", null, "(empty)");
  const code = el("code.data", null, b.text);
  return [target ? el("a", { href: recordsLink(target) }, code) : code, b.to < b.size ? el("span.quiet", null, `… ${bytes(b.size)}`) : null];
}

const headings = {
  records: { key: "Hash key", name: "Sort key", value: "Value" },
  keys: { key: "Key", label: "Type" },
  hash: { name: "Field", value: "Value" },
  list: { label: "Index", value: "Element" },
  set: { value: "Member" },
  zset: { label: "Score", value: "Member" },
  stream: { label: "ID", name: "Field", value: "Value" },
};

function rows(page, query, again) {
  const names = headings[page.type], { name, as = "records" } = query, has = (field) => page.rows.some((r) => r[field]);
  const open = (r) => ({ name, as, key: r.key?.ref ?? query.key, element: r.value.ref });
  return table("records", "records", [
    has("key") && { name: names.key, text: true, cell: (r) => text(r.key, r.key.size || as === "redis" ? { name, as, key: r.key.ref } : null) },
    has("label") && { name: names.label, cell: (r) => r.label },
    has("name") && { name: names.name, text: true, cell: (r) => text(r.name) },
    has("value") && { name: names.value, text: true, cell: (r) => text(r.value, open(r)) },
    has("expires") && { name: "Expires", cell: (r) => (r.expires ? date(r.expires / 1000) : "never") },
  ], page.rows, { keyOf: () => null, again, none: page.next ? "Nothing found so far. The next page continues the search." : page.type === "keys" ? "No keys." : "No records." });
}

const units = { hash: "fields", list: "elements", set: "members", zset: "members", stream: "entries" };

function summary(page, query) {
  const v = page.value, facts = [
    page.length && `${units[page.type]}: ${count(page.length)}`,
    v && (v.to - v.from < v.size ? `bytes ${v.from + 1} to ${v.to} of ${v.size}` : bytes(v.size)),
    page.expires ? `expires ${date(page.expires / 1000)}` : (v || page.type in units) && "does not expire",
  ].filter(Boolean);
  const { name, as = "records", key, element } = query;
  return facts.length ? el("p", { key: "summary" }, page.type === "records" ? null : [tag("quiet", page.type), " "], facts.join("; "),
    element != null && key != null ? [" · ", el("a", { href: recordsLink({ name, as, key }) }, as === "redis" ? "whole key" : "whole hash key")] : null) : null;
}

function result(query, again) {
  const { page, problem } = shown, { cursor, ...first } = query;
  if (problem) return el("p.t-bad", { key: "problem", role: "status" }, problem);
  if (!page) return el("p.quiet", null, "Loading…");
  if (page.type === "none") return el("p", { key: "none", role: "status" }, "Not found.");
  return [summary(page, query),
    page.value ? el("pre.card.data", { key: "value" }, page.value.text || el("span.quiet", null, "(empty)")) : rows(page, query, again),
    cursor || page.next ? el("p.acts.pager", { key: "pager" },
      cursor ? el("a", { key: "first", href: recordsLink(first) }, "First page") : null,
      page.next ? el("a", { key: "next", href: recordsLink({ ...first, cursor: page.next }) }, "Next page") : null) : null];
}

export const records = {
  title: "Records",
  draw(s, arg, again) {
    const tables = s.overview.tables.filter((t) => t.status === "available"), query = Object.fromEntries(new URLSearchParams(arg));
    if (!tables.length) return [el("h1", null, "Records"), el("p.quiet", null, "There are no tables that you may see.")];
    const id = JSON.stringify([user(), arg]);
    if (query.name && (shown?.id !== id || Date.now() >= shown.retryAt)) load(s, query, id, again);
    return [el("h1", null, "Records"), form(tables, query, again), query.name ? result(query, again) : null,
      el("p.quiet.note", { key: "help" }, "Leave the key empty to list the table. Keys and values have the escapes of the shell, such as ", el("code", null, "\\x00"), " for a zero byte and ", el("code", null, "\\\\"), " for a backslash.")];
  },
};
