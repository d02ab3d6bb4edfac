// Detection of the hot key of one partition, at the nodes that answer its requests, through their page /hotkey.

import { say } from "./ask.js";
import { el, site } from "./dom.js";
import { plural } from "./format.js";
import { reach } from "./session.js";

const address = (at, action) => `${site(at.node)}/hotkey?app_id=${at.id}&partition=${at.partition}&type=${at.type}${action ? "&action=" + action : ""}`;

async function ask(at, action) {
  let r;
  try {
    r = await reach(address(at, action), { method: action ? "POST" : "GET", signal: AbortSignal.timeout(4000) });
  } catch {
    throw new Error(`No answer from ${at.node}.`);
  }
  if (!r.ok) throw new Error(`${at.node} answered: ${await r.text()}`);
  return r.json();
}

// askAll returns the state of the node that is furthest. It fails only if all nodes do.
async function askAll(at, action) {
  const results = await Promise.allSettled(at.nodes.map((node) => ask({ ...at, node }, action)));
  const states = results.flatMap((r) => r.value ?? []);
  if (!states.length) throw results[0].reason;
  return states.find((r) => r.state === "found") ?? states.find((r) => r.state === "running") ?? states[0];
}

// hunt asks how the detection stands that the page is about.
export async function hunt(s) {
  const h = chosen(s);
  if (!h) return {};
  const t = await s.get("table of the hunt: " + h.table, "/api/v1/table?name=" + encodeURIComponent(h.table));
  const node = t.list[h.partition]?.primary;
  if (!node) return { problem: `Partition ${h.partition} has no primary right now.` };
  const others = h.type === "read" && t.secondary_reads ? t.list[h.partition].secondaries : [];
  const at = { ...h, nodes: [node, ...others], id: t.table.id };
  try {
    return { at, ...(await askAll(at)) };
  } catch (e) {
    return { problem: e.message };
  }
}

// chosen is what the page is about, as far as there is such a table and such a partition.
function chosen(s) {
  const tables = s.overview?.tables.filter((t) => t.status === "available") ?? [];
  const t = tables.find((t) => t.name === s.hunt?.table) ?? tables[0];
  return t && { table: t.name, partitions: t.partitions, partition: Math.min(s.hunt?.partition ?? 0, t.partitions - 1), type: s.hunt?.type ?? "read" };
}

export function huntBox(s, again) {
  const h = chosen(s), now = s.page ?? {};
  if (!h) return null;
  const set = (name) => ({ change(e) {
    s.hunt = { ...h, [name]: name === "partition" ? Math.max(0, Math.floor(Number(e.target.value)) || 0) : e.target.value };
    again();
    s.refresh();
  } });
  const choice = (name, values) => el("select", { key: name, on: set(name) }, values.map(([v, text]) => el("option", { value: v, selected: v === h[name] }, text)));
  const mine = now.at?.table === h.table && now.at.partition === h.partition && now.at.type === h.type; // else it is about to be asked for
  const act = async (action, done) => {
    try {
      await askAll(now.at, action);
      say(done);
    } catch (e) {
      say(e.message);
    }
    s.refresh();
  };
  const button = (label, why, action, done) =>
    el("button.act", { key: label, type: "button", disabled: !!why, title: why || null, on: { click: () => act(action, done) } }, label);
  const where = `${h.table}/${h.partition}`;
  return [el("h2", null, "Watch one partition"),
    el("p.quiet", null, "Watches the replicas that answer a partition's requests until one hash key accounts for a fifth of those of a replica. Requests are not slowed down. The result stays until you clear it."),
    el("div.acts", { key: "acts" },
      el("label", null, "Table ", choice("table", s.overview.tables.filter((t) => t.status === "available").map((t) => [t.name, t.name]))),
      el("label", null, "Partition ", el("input.short", { key: "partition", type: "number", min: 0, max: h.partitions - 1, value: h.partition, on: set("partition") })),
      el("label", null, "Requests ", choice("type", [["read", "reads"], ["write", "writes"]])),
      s.overview.changes ? [
        button("Start", !mine ? "wait a moment" : now.state === "running" ? "detection is already running" : now.state === "found" ? "clear the result first" : "", "start", `Detection started on ${where}.`),
        button(now.state === "found" ? "Clear" : "Stop", !mine || now.state === "stopped" ? "no detection is running" : "", "stop", `Detection stopped on ${where}.`)] : null),
    el("p", { key: "hunt", role: "status" }, now.problem ? el("span.t-bad", null, now.problem) : !mine ? "Checking…"
      : now.state === "running" ? `Watching ${where} on ${now.at.nodes.join(", ")} for ${plural(now.seconds, "second")}; stops after ${now.longest}.`
        : now.state === "found" ? ["The hot key of ", where, " is ", el("code", null, now.hash_key || "(empty)"), "."]
          : `No detection is running on ${where}.`)];
}
