// The cluster's problem list, as `health` prints it.

import { el } from "./dom.js";
import { date } from "./format.js";
import { shortText, wrap } from "./names.js";
import { link, table, tag } from "./widgets.js";

const tags = { critical: "bad", warning: "ill", info: "quiet" };
const key = (p) => [p.name, p.server, p.table, p.subject].join(" ");

// A meta leader of an earlier release sends no list.
export const faults = (o) => (o.problems ? o.problems.filter((p) => p.severity !== "info").length : o.concerns.length + o.more_concerns);

// The network fault of a node in a few words, or null. A degraded link has its other end as the subject.
export function networkFault(o, address) {
  const has = (name) => o?.problems?.some((p) => p.name === name && (p.server === address || p.subject === address));
  if (has("server_on_probation")) return "on probation";
  if (has("meta_link_broken")) return "no meta link";
  return has("link_degraded") ? "link degraded" : null;
}

function affected(o, p) {
  const node = (address) => (o.nodes.some((n) => n.address === address) ? link("node", address) : wrap(address));
  const server = p.server && node(p.server);
  if (p.name === "link_degraded" && p.subject) return [server, " to ", node(p.subject)];
  const parts = [server, p.table && link("table", p.table), p.subject && wrap(p.subject)].filter(Boolean);
  return parts.length ? parts.map((part, i) => [i ? " " : "", part]) : "cluster";
}

export function problemList(o, again) {
  // The cluster page has the security warning above its heading.
  const problems = o.problems?.filter((p) => !(o.exposed && p.name === "cluster_exposed"));
  if (!problems?.length) return null;
  return [el("h2", { key: "problems" }, `Problems (${problems.length})`),
    table("problems", "problems", [
      { name: "Severity", cell: (p) => tag(tags[p.severity] ?? "ill", p.severity) },
      { name: "Problem", named: true, value: (p) => p.name, cell: (p) => wrap(p.name) },
      { name: "Affects", text: true, cell: (p) => affected(o, p) },
      { name: "Since", text: true, value: (p) => p.since, cell: (p) => date(p.since) },
      { name: "Detail and remedy", text: true, cell: (p) => [el("div", null, shortText(p.detail)), el("div.quiet", null, p.remedy.split("`").map((t, i) => (i % 2 ? el("code", null, t) : t)))] },
    ], problems, { keyOf: key, again })];
}
