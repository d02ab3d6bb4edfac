// The Redis ports and their clients, from the route /redis of every live node.

import { el, site } from "./dom.js";
import { count, seconds } from "./format.js";
import { shortName } from "./names.js";
import { reach } from "./session.js";
import { clip, link, pending, table, tag } from "./widgets.js";

async function ask(s) {
  const ports = [], silent = [];
  await Promise.all((s.overview?.nodes ?? []).filter((n) => n.alive).map(async ({ address }) => {
    try {
      const r = await reach(`${site(address)}/redis`, { signal: AbortSignal.timeout(3000) });
      if (r.ok) ports.push({ ...(await r.json()), node: address });
      else silent.push(address);
    } catch {
      silent.push(address);
    }
  }));
  return { ports: ports.sort((a, b) => a.node.localeCompare(b.node)), silent: silent.sort() };
}

const portColumns = [
  { name: "Node", named: true, value: (p) => p.node, cell: (p) => link("node", p.node) },
  { name: "Redis port", value: (p) => p.port, cell: (p) => p.port || tag("quiet", "off") },
  { name: "Databases", text: true, cell: (p) => p.databases.map((name, i) => (name ? [i ? ", " : "", `${i}: `, link("table", name)] : [])) },
  { name: "Connections", num: true, value: (p) => p.connections, cell: (p) => count(p.connections) },
  { name: "Accepted", num: true, value: (p) => p.accepted, cell: (p) => count(p.accepted), note: "connections since the node started" },
  { name: "Commands", num: true, value: (p) => p.commands, cell: (p) => count(p.commands), note: "since the node started" },
];

const label = (text) => (text ? clip(text) : "–");
const clientColumns = [
  { name: "Client", address: true, value: (c) => c.address },
  { name: "Name", value: (c) => c.name, cell: (c) => label(c.name) },
  { name: "User", value: (c) => c.user, cell: (c) => label(c.user) },
  { name: "Library", minor: true, value: (c) => c.library, cell: (c) => label(c.library) },
  { name: "State", value: (c) => c.state },
  { name: "Last command", value: (c) => c.command || "–" },
  { name: "Commands", num: true, value: (c) => c.commands, cell: (c) => count(c.commands) },
  { name: "Idle", num: true, value: (c) => c.idle_s, cell: (c) => seconds(c.idle_s) },
  { name: "Age", num: true, minor: true, value: (c) => c.age_s, cell: (c) => seconds(c.age_s) },
  { name: "Node", address: true, value: (c) => c.node, cell: (c) => link("node", c.node) },
];

function lists({ ports, silent }, again) {
  const clients = ports.flatMap((p) => p.clients.toSorted((a, b) => a.id - b.id).map((c) => ({ ...c, node: p.node })));
  const omitted = ports.reduce((n, p) => n + p.connections, 0) - clients.length;
  const missing = silent.length ? el("p.t-bad", { key: "silent", role: "status" }, `No answer from ${silent.map(shortName).join(", ")}.`) : null;
  if (!ports.some((p) => p.port)) return [missing, el("p.quiet", null, silent.length ? "" : "No node has a Redis port. See [redis] in the configuration of the replica servers.")];
  return [missing, el("h2", null, "Ports"), table("redis-ports", "Redis ports", portColumns, ports, { keyOf: (p) => p.node, again }),
    el("h2", null, "Clients"), table("redis-clients", "Redis clients", clientColumns, clients, { keyOf: (c) => `${c.node} ${c.id}`, again, none: "No client is connected." }),
    omitted ? el("p.quiet.note", null, `${count(omitted)} connections that have been idle for longer are not listed.`) : null];
}

export const redis = {
  title: "Redis", cluster: true,
  needs: (_, s) => ask(s),
  draw: (s, _, again) => [el("h1", null, "Redis"), s.page?.ports ? lists(s.page, again) : pending(s)],
};
