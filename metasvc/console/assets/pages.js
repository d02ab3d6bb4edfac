// The pages. Each has a title, draw(state, arg, again) that makes its elements, and perhaps needs(arg, state): the address of
// what it shows besides the overview, or a promise of it. Those with cluster are for users who may see the cluster, not only tables.

import { active, balanceAct, guardian, jobActs, jobName, nodeActs } from "./acts.js";
import { backups } from "./backups.js";
import { historyCharts, withHistory } from "./charts.js";
import { el, site } from "./dom.js";
import { dropped, droppedTables } from "./dropped.js";
import { duplications, duplicationsOfTable } from "./duplications.js";
import { eventList, gather, recent } from "./events.js";
import { bytes, clock, count, date, micros, plural, seconds } from "./format.js";
import { hunt, huntBox } from "./hunt.js";
import { metas } from "./metas.js";
import { shortName, shortText } from "./names.js";
import { faults, networkFault, problemList } from "./problems.js";
import { hasQueue, overload, queueColumns, queueList } from "./queues.js";
import { defaultMode, records, recordsLink } from "./records.js";
import { redis } from "./redis.js";
import { secondaryReads } from "./secondaries.js";
import { reach } from "./session.js";
import { states } from "./states.js";
import { users } from "./users.js";
import { bar, clip, dash, healthName, healthTag, link, pair, pending, spark, table, tableHealth, tag, trafficColumns, unmeasured } from "./widgets.js";

const sum = (list, of) => list.reduce((n, x) => n + of(x), 0);
const healths = ["healthy", "ill", "unwritable", "unreadable", "dead"];
const filterBox = (s, again, what) =>
  el("input", { key: "filter", type: "search", placeholder: "filter " + what + "  ( / )", "aria-label": "filter " + what, on: {
    input(e) {
      s.filter = e.target.value;
      again();
    },
  } });
const matches = (s, ...texts) => !s.filter || texts.some((t) => String(t).toLowerCase().includes(s.filter.toLowerCase()));
const many = (squares) => (squares > 150 ? "many" : null);

function cards(o) {
  const live = o.nodes.filter((n) => n.alive).length, tables = o.tables.filter((t) => t.status === "available");
  const partitions = sum(tables, (t) => t.partitions), well = sum(tables, (t) => t.health.healthy ?? 0);
  const told = o.nodes.filter((n) => n.measured ?? n.alive).length, rate = (n) => (told ? count(n) : dash("no node has reported yet"));
  const one = (big, label, kind) => el("div.card", null, el("div.big", { class: kind && "t-" + kind }, big), el("div.label", null, label));
  return el("div.cards", null,
    one(`${live} / ${o.nodes.length}`, "nodes alive", live < o.nodes.length ? "bad" : "good"),
    one(`${count(well)} / ${count(partitions)}`, "partitions healthy", well < partitions ? "ill" : "good"),
    one(rate(sum(tables, (t) => t.traffic.reads)), "reads per second"),
    one(rate(sum(tables, (t) => t.traffic.writes)), "writes per second"),
    one(told ? bytes(sum(o.nodes, (n) => n.bytes)) : dash("no node has reported yet"), told === o.nodes.length ? "stored, all replicas" : `stored on ${told} of ${plural(o.nodes.length, "node")}`),
    one(String(o.jobs.filter((j) => j.status === "running").length), "jobs running"));
}

function nodeState(o, n) {
  if (!n.alive) return tag("bad", `${states.NS_UNALIVE} for ${n.met === false ? "over " : ""}${seconds(n.silent_ms / 1000)}`);
  if (n.mode && n.mode !== "in service") return tag("ill", n.mode);
  const fault = networkFault(o, n.address);
  if (fault) return tag("ill", fault);
  if (!n.connected) return tag("ill", "not connected");
  if (overload(o, n.address)) return tag("ill", "overloaded");
  return tag("good", states.NS_ALIVE);
}

// The map: for every node its replicas, the first of a partition filled, in the colour of the partition's health.
function clusterMap(s) {
  const o = s.overview, map = s.page;
  const meanPrimaries = sum(o.nodes, (n) => n.primaries) / Math.max(1, o.nodes.filter((n) => n.alive).length);
  const meanReplicas = sum(o.nodes, (n) => n.replicas) / Math.max(1, o.nodes.filter((n) => n.alive).length);
  const most = Math.max(1, ...o.nodes.map((n) => n.replicas));
  const squares = (address) => {
    if (!map?.tables) return null;
    const at = map.nodes.indexOf(address), out = [];
    for (const t of map.tables) {
      t.members.forEach((members, i) => {
        const place = members.indexOf(at);
        if (place < 0) return;
        const role = place === 0 ? states.PS_PRIMARY : place >= t.learners[i] ? states.PS_POTENTIAL_SECONDARY : states.PS_SECONDARY;
        out.push(el("div.sq", { key: t.id + "." + i, class: `${role} h-${healths[t.health[i]]}`, title: `${t.name}/${i}: ${role}, ${healthName(healths[t.health[i]])}` }));
      });
    }
    return out;
  };
  return el("div.nodes", null, o.nodes.map((n) => el("section.card.node", { key: n.address, class: !n.alive ? "dead" : n.mode !== "in service" ? "draining" : null },
    el("h3", null, link("node", n.address), nodeState(o, n)),
    n.replicas ? el("div.squares", { class: many(n.replicas), role: "img", "aria-label": `${n.primaries} primaries and ${n.replicas - n.primaries} secondaries` }, squares(n.address)) : el("p.quiet", null, "no replicas"),
    pair("primaries", bar(n.primaries, most, { mark: meanPrimaries, label: `${n.primaries} primaries; the mean is ${meanPrimaries.toFixed(1)}` }), n.primaries),
    pair("replicas", bar(n.replicas, most, { mark: meanReplicas, label: `${n.replicas} replicas; the mean is ${meanReplicas.toFixed(1)}` }), n.replicas),
    pair("traffic", spark(s.history.get("n" + n.address)), n.measured ?? n.alive ? `${count(n.traffic.reads + n.traffic.writes)}/s` : dash("not reported by the node")))));
}

const concernsShown = 6;
const concernColumns = [
  { name: "Partition", named: true, value: (c) => c.table + "/" + c.gpid, cell: (c) => link("table", c.table, `${c.table}/${c.gpid.split(".")[1]}`) },
  { name: "Health", value: (c) => healths.indexOf(c.health), cell: (c) => healthTag(c.health) },
  { name: "Action", text: true, value: (c) => c.doing, cell: (c) => shortText(c.doing) || "pending" },
];

function jobRow(s, j) {
  const kind = { running: "good", paused: "ill", failed: "bad", done: "quiet", canceled: "quiet" }[j.status];
  return el("section.card", { key: j.id, "aria-label": jobName(j) },
    el("h3", null, el("span", null, `#${j.id} ${j.kind} `, j.node ? link("node", j.node) : j.table ? link("table", j.table) : null), tag(kind, j.status)),
    active(j)
      ? [el("p", null, `step ${j.steps.indexOf(j.step) + 1} of ${j.steps.length}: ${j.step}`),
        pair(j.unit, bar(j.done, j.total, { label: `${j.done} of ${j.total} ${j.unit}` }), j.total ? `${count(j.done)}/${count(j.total)}` : "–")]
      : null,
    j.waiting ? el("p", null, "Waiting: " + j.waiting) : null,
    j.reason ? el("p", null, j.reason) : null,
    el("p.quiet", null, `started ${date(j.started)}`, j.ended ? `, ended ${date(j.ended)}` : "", j.auto ? ", automatic" : ""),
    jobActs(s, j));
}

const learning = (p) => p.doing || (p.learners.length ? `learning: ${p.learners.join(", ")}` : "");
const partitionColumns = (list) => [
  { name: "Partition", num: true, value: (p) => p.index },
  { name: "Health", value: (p) => healths.indexOf(p.health), cell: (p) => healthTag(p.health) },
  list.some(learning) && { name: "Action", text: true, value: learning, cell: (p) => (learning(p) ? clip(shortText(learning(p)), learning(p)) : "") },
  { name: "Primary", address: true, value: (p) => p.primary, cell: (p) => (p.primary ? link("node", p.primary) : "–") },
  { name: "Secondaries", address: true, value: (p) => p.secondaries.join(), cell: (p) => (p.secondaries.length ? p.secondaries.map((a, i) => [i ? ", " : "", link("node", a)]) : "–") },
  ...trafficColumns,
  { name: "Ballot", num: true, value: (p) => p.ballot },
];

const hotColumns = [
  { name: "Hash key", text: true, value: (h) => h.hash_key, cell: (h) => el("code", null, h.hash_key || "(empty)") },
  { name: "Partition", named: true, value: (h) => h.table + h.gpid, cell: (h) => link("table", h.table, `${h.table}/${h.gpid.split(".")[1]}`) },
  { name: "Kind", value: (h) => h.write, cell: (h) => (h.write ? "writes" : "reads") },
  { name: "Per second", num: true, value: (h) => h.per_sec, cell: (h) => "≈ " + count(h.per_sec) },
  { name: "Share of partition", num: true, value: (h) => h.percent, cell: (h) => h.percent + " %" },
  { name: "Node", address: true, value: (h) => h.node, cell: (h) => link("node", h.node) },
];

const layout = (t) => t.envs?.["redis.layout"] ?? "none";
const envList = (envs) => Object.entries(envs ?? {}).map(([k, v], i) => [i ? ", " : "", el("code", null, `${k}=${v}`)]);

const newestSeen = new Map(); // URL -> its latest answer

// newestOfNodes merges a list of all live nodes, the newest entries first.
async function newestOfNodes(s, path, list, silent) {
  const answers = await Promise.all((s.overview?.nodes ?? []).filter((n) => n.alive).map(async (n) => {
    const url = site(n.address) + path;
    try {
      const r = await reach(`${url}?count=50&seen=${newestSeen.get(url)?.total ?? ""}`, { signal: AbortSignal.timeout(3000) });
      if (r.status !== 204) newestSeen.set(url, await r.json());
      return newestSeen.get(url)[list].map((q) => ({ ...q, node: n.address }));
    } catch {
      silent.push(n.address);
      newestSeen.delete(url);
      return [];
    }
  }));
  return answers.flat().sort((a, b) => (a.at < b.at ? 1 : -1)).slice(0, 200);
}

async function slowRequests(s) {
  const silent = [];
  // A node of an earlier release has no list of stalls, and does not count as silent.
  const [list, stalls] = await Promise.all([newestOfNodes(s, "/slow", "requests", silent), newestOfNodes(s, "/stalls", "stalls", [])]);
  return { silent, list, stalls };
}

const stallColumns = [
  { name: "When", value: (r) => r.at, cell: (r) => clock(Date.parse(r.at)) },
  { name: "Stage", text: true, value: (r) => r.stage },
  { name: "Table", named: true, value: (r) => r.table ?? "", cell: (r) => (r.table ? link("table", r.table) : "") },
  { name: "Took", num: true, value: (r) => r.total_us, cell: (r) => micros(r.total_us) },
  { name: "Causes", text: true, value: (r) => r.cause, cell: (r) => Object.entries(r.causes_us).filter(([, us]) => us >= 1000)
    .sort((a, b) => b[1] - a[1]).map(([cause, us]) => `${cause.replace("_", " ")} ${micros(us)}`).join(", ") },
  { name: "Node", address: true, value: (r) => r.node, cell: (r) => link("node", r.node) },
  { name: "Loop", num: true, value: (r) => r.shard },
];

const stageNames = ["loop", "queue", "lane", "store", "log", "peers", "apply", "back", "relay"];
const slowColumns = [
  { name: "When", value: (r) => r.at, cell: (r) => clock(Date.parse(r.at)) },
  { name: "What", text: true, value: (r) => r.op, cell: (r) => [r.op, " ", el("code", null, r.hash_key + (r.sort_key ? " : " + r.sort_key : "")), r.traced ? " (traced)" : ""] },
  { name: "Table", named: true, value: (r) => r.table, cell: (r) => link("table", r.table, `${r.table}/${r.gpid.split(".")[1]}`) },
  { name: "Took", num: true, value: (r) => r.total_us, cell: (r) => micros(r.total_us) },
  { name: "Where the time went", text: true, cell: (r) => {
    const worst = stageNames.filter((n) => r.stages_us[n]).sort((a, b) => r.stages_us[b] - r.stages_us[a]);
    return [el("div.stages", { role: "img", "aria-label": worst.map((n) => `${n} ${micros(r.stages_us[n])}`).join(", ") },
      stageNames.filter((n) => r.stages_us[n]).map((n) => el("i", { class: "s-" + n, "--part": (100 * r.stages_us[n]) / Math.max(1, r.total_us) + "%", title: `${n} ${micros(r.stages_us[n])}` }))),
    el("span.quiet", null, worst.slice(0, 3).map((n) => `${n} ${micros(r.stages_us[n])}`).join(", "))];
  } },
  { name: "Node", address: true, value: (r) => r.node, cell: (r) => link("node", r.node) },
];

export const pages = {
  cluster: {
    title: "Cluster", cluster: true,
    count: faults,
    needs: (_, s) => withHistory(s, "/api/v1/map", "/api/v1/history"),
    draw: (s, _, again) => {
      const o = s.overview;
      return [
        el("h1", null, "Cluster"), cards(o), problemList(o, again),
        o.concerns.length ? [el("h2", null, `Unhealthy partitions (${o.concerns.length + o.more_concerns})`),
          table("concerns", "unhealthy partitions", concernColumns, o.concerns.slice(0, concernsShown), { keyOf: (c) => c.gpid, again }),
          o.concerns.length > concernsShown ? el("details", { key: "more" }, el("summary", null, "show more"),
            table("concerns2", "more unhealthy partitions", concernColumns, o.concerns.slice(concernsShown), { keyOf: (c) => c.gpid, again }),
            o.more_concerns ? el("p.quiet", null, `${count(o.more_concerns)} more are not listed here; see the pages of the tables.`) : null) : null] : null,
        historyCharts(s),
        el("h2", null, "Nodes and their replicas"), clusterMap(s),
        el("p.legend", { "aria-hidden": "true" }, el("span", null, el("i.sq.primary.h-healthy"), "primary"), el("span", null, el("i.sq.h-healthy"), "secondary"),
          el("span", null, el("i.sq.learner.h-ill"), "learner"), el("span", null, el("i.sq.primary.h-ill"), "under-replicated"),
          el("span", null, el("i.sq.primary.h-unwritable"), "not writable"), el("span", null, el("i.sq.primary.h-dead"), "no member alive"), el("span", null, "▏ mean")),
        s.page?.omitted ? el("p.quiet", null, `${s.page.omitted} partitions are not shown on the map.`) : null,
        el("h2", null, "Recent events"), eventList(recent(s.events, 8), "No events yet."),
      ];
    },
  },
  tables: {
    title: "Tables",
    draw: (s, _, again) => {
      const live = s.overview.tables.filter((t) => t.status === "available" && matches(s, t.name, t.id));
      return [
        el("h1", null, "Tables"), filterBox(s, again, "tables"),
        table("tables", "tables", [
          { name: "Table", named: true, value: (t) => t.name, cell: (t) => link("table", t.name) },
          { name: "Health", value: (t) => (t.health.dead ?? 0) * 1e6 + t.partitions - (t.health.healthy ?? 0), cell: tableHealth },
          { name: "Partitions", num: true, value: (t) => t.partitions, cell: (t) => `${t.partitions} × ${t.replicas}` },
          { name: "Layout", value: layout, note: "the Redis layout, redis.layout" },
          ...queueColumns,
          { name: "Traffic", minor: true, cell: (t) => spark(s.history.get("t" + t.name)) },
          ...trafficColumns,
        ], live, { keyOf: (t) => t.id, again, none: s.filter ? "No table matches." : "There are no tables. Create one in the shell: create NAME." }),
        unmeasured(live),
        droppedTables(s, (t) => matches(s, t.name, t.id), again),
      ];
    },
  },
  table: {
    title: "Table", below: "tables",
    needs: (name, s) => withHistory(s, "/api/v1/table?name=" + encodeURIComponent(name), "/api/v1/table/history?name=" + encodeURIComponent(name)),
    draw: (s, name, again) => {
      if (!s.page?.list) return [el("h1", null, name), s.page?.gone ? dropped(s, name) ?? pending(s) : pending(s)];
      const t = s.page.table, list = s.page.list.filter((p) => matches(s, p.index, healthName(p.health), p.primary, p.secondaries, p.doing));
      return [
        el("h1", null, t.name, " ", tableHealth(t)),
        el("p", null, `${plural(t.partitions, "partition")} of ${plural(t.replicas, "replica")}; a write needs ${plural(t.min_write, "member")}. Redis layout: ${layout(t)}. Created ${date(t.created)}. `,
          Object.keys(t.envs ?? {}).length ? ["Environment: ", envList(t.envs)] : "No environment variables.", " ",
          el("a", { href: recordsLink({ name: t.name, as: defaultMode(t) }) }, "Browse records")),
        s.overview.changes ? el("div.acts", { key: "acts" }, balanceAct(s, t.name)) : null,
        el("div.squares", { class: many(t.partitions), role: "img", "aria-label": "health of the partitions" }, s.page.list.map((p) => el("div.sq.primary", { key: p.index, class: "h-" + p.health, title: `${p.index}: ${healthName(p.health)}` }))),
        historyCharts(s, t),
        el("h2", null, "Partitions"), filterBox(s, again, "partitions"),
        table("partitions", "partitions of " + t.name, partitionColumns(s.page.list), list, { keyOf: (p) => p.index, again, none: "No partition matches." }),
        unmeasured(list),
        secondaryReads(s.page, again),
        queueList(s.page.queues, "node", again),
        duplicationsOfTable(s.page.duplications ?? [], again),
        hot(s.page.list.flatMap((p) => p.hot), again),
      ];
    },
  },
  nodes: {
    title: "Nodes", cluster: true,
    count: (o) => o.nodes.filter((n) => !n.alive).length,
    draw: (s, _, again) => {
      const all = s.overview.nodes, nodes = all.filter((n) => matches(s, n.address, n.zone, n.mode));
      const versions = new Set(all.map((n) => n.version).filter(Boolean)), sameVersion = versions.size === 1 && all.length > 1;
      return [
        el("h1", null, "Nodes"), filterBox(s, again, "nodes"),
        sameVersion ? el("p.quiet", null, `All nodes run ${[...versions][0]}.`) : null,
        table("nodes", "nodes", [
          { name: "Node", named: true, value: (n) => n.address, cell: (n) => link("node", n.address) },
          { name: "State", value: (n) => n.alive + n.mode + (networkFault(s.overview, n.address) ?? ""), cell: (n) => nodeState(s.overview, n) },
          all.some((n) => n.zone) && { name: "Zone", value: (n) => n.zone, cell: (n) => (n.zone ? clip(n.zone) : "–") },
          !sameVersion && { name: "Version", named: true, value: (n) => n.version, cell: (n) => n.version || "–" },
          { name: "Primaries", num: true, value: (n) => n.primaries },
          { name: "Replicas", num: true, value: (n) => n.replicas, cell: (n) => [n.replicas, n.learning ? ` +${n.learning}` : "", n.failed ? el("span.t-bad", null, ` ${n.failed} failed`) : ""] },
          ...trafficColumns,
          { name: "Disks", value: (n) => Math.min(1, ...n.disks.map((d) => d.available_mb / Math.max(1, d.capacity_mb))), cell: (n) => n.disks.map((d) => diskBar(d)) },
        ], nodes, { keyOf: (n) => n.address, again, none: s.filter ? "No node matches." : "No node has registered. Replica servers register when they start: check metas in their configuration." }),
        unmeasured(nodes),
        queueList(nodes.filter(hasQueue).map((n) => ({ node: n.address, queue: n.queue })), "node", again),
      ];
    },
  },
  node: {
    title: "Node", below: "nodes", cluster: true,
    needs: (address) => "/api/v1/node?address=" + encodeURIComponent(address),
    draw: (s, address, again) => {
      if (!s.page?.list) return [el("h1", null, address), pending(s)];
      const n = s.page.node, replicas = s.page.list.filter((r) => matches(s, r.table, r.gpid, r.role, r.failure));
      return [
        el("h1", null, n.address, " ", nodeState(s.overview, n)),
        el("p", null, `${plural(n.primaries, "primary", "primaries")}, ${plural(n.replicas - n.primaries, "secondary", "secondaries")}, ${plural(n.shards, "shard")}. `,
          el("a", { href: `${site(n.address)}/metrics` }, "metrics"), " · ", el("a", { href: `${site(n.address)}/slow` }, "slow requests"), el("span.quiet", null, ` · id ${n.id}`)),
        nodeActs(s, n),
        queueList(s.page.queues, "table", again),
        el("h2", null, "Disks"),
        table("disks", "disks of " + n.address, diskColumns, n.disks, { keyOf: (d) => d.tag, again, none: n.alive ? "The node has not reported its disks yet." : "Disks of a dead node are unknown." }),
        el("h2", null, "Replicas"), filterBox(s, again, "replicas"),
        table("replicas", "replicas on " + n.address, [
          { name: "Partition", named: true, value: (r) => r.table + r.gpid, cell: (r) => (r.table ? link("table", r.table, `${r.table}/${r.gpid.split(".")[1]}`) : r.gpid) },
          { name: "Role", value: (r) => r.role, cell: (r) => (r.failure ? tag("bad", states.PS_ERROR) : r.role) },
          ...trafficColumns,
          { name: "Disk", value: (r) => r.disk },
          s.page.list.some((r) => r.failure) && { name: "Failure", text: true, value: (r) => r.failure },
        ], replicas, { keyOf: (r) => r.gpid, again, none: s.filter ? "No replica matches." : "The node has no replicas." }),
        unmeasured(replicas),
      ];
    },
  },
  disks: {
    title: "Disks", cluster: true,
    count: (o) => sum(o.nodes, (n) => n.disks.filter((d) => d.status !== "normal").length),
    draw: (s, _, again) => [
      el("h1", null, "Disks"), filterBox(s, again, "disks"),
      table("all-disks", "disks of all nodes", [{ name: "Node", named: true, value: (d) => d.node, cell: (d) => link("node", d.node) }, ...diskColumns],
        s.overview.nodes.flatMap((n) => n.disks.map((d) => ({ ...d, node: n.address }))).filter((d) => matches(s, d.node, d.tag, d.status, d.dir)),
        { keyOf: (d) => d.node + d.tag, again, none: s.filter ? "No disk matches." : "No node has reported its disks yet. Nodes report every few seconds." }),
    ],
  },
  hot: {
    title: "Hot keys", cluster: true,
    needs: (_, s) => hunt(s),
    draw: (s, _, again) => [el("h1", null, "Hot keys"), el("p.quiet", null, "The most frequent hash keys of the last ten seconds, estimated from one request in 64."),
      table("hot", "hot keys", hotColumns, s.overview.hot, { keyOf: (h) => h.gpid + h.write + h.hash_key, again, none: "No hot keys: none exceeds about 50 requests per second on one partition." }),
      huntBox(s, again)],
  },
  slow: {
    title: "Slow requests", cluster: true,
    needs: (_, s) => slowRequests(s),
    draw: (s, _, again) => [el("h1", null, "Slow requests"),
      el("p.quiet", null, "Requests that exceeded the threshold of their table, from the slow logs of all nodes."),
      el("p.legend", { "aria-hidden": "true" }, stageNames.map((n) => el("span", null, el("i.sq.primary", { class: "s-" + n, "--tint": "var(--stage)" }), n))),
      s.page?.list ? table("slow", "slow requests", slowColumns, s.page.list, { keyOf: (r) => r.node + r.seq, again, none: "No slow requests. The threshold is requests.slow_threshold in the configuration of the replica servers; replica.slow_query_threshold overrides it for a table." }) : pending(s),
      s.page?.silent?.length ? el("p.t-bad", { role: "status" }, `No answer from ${s.page.silent.map(shortName).join(", ")}.`) : null,
      s.page?.stalls?.length ? [el("h2", null, "Stalls of event loops"),
        el("p.quiet", null, "A stalled loop reads no requests, so all of its clients wait."),
        table("stalls", "stalls of event loops", stallColumns, s.page.stalls, { keyOf: (r) => r.node + r.seq, again })] : null],
  },
  jobs: {
    title: "Jobs", calm: true, cluster: true,
    count: (o) => o.jobs.filter((j) => j.status === "running" || j.status === "paused").length,
    draw: (s, _, again) => [el("h1", null, "Jobs"),
      el("p.quiet", null, "Long-running operations: drain, decommission, upgrade, balance, compaction, backup, restore and bulk load. Repairs of single partitions are on the cluster page."),
      s.overview.jobs.length ? el("div.nodes", null, s.overview.jobs.map((j) => jobRow(s, j)))
        : el("p.quiet", null, "No jobs yet. To drain a node, open its page. Balancing is started below, or automatically at function level lively."),
      guardian(s, again)],
  },
  backups,
  events: {
    title: "Events", cluster: true,
    draw: (s, _, again) => [el("h1", null, "Events"), filterBox(s, again, "events"),
      eventList(gather(s.events.filter((e) => matches(s, e.text, e.kind))).slice(0, 400), s.filter ? "No event matches." : "No events yet.")],
  },
  records, redis, duplications, users, metas,
};

const diskColumns = [
  { name: "Disk", value: (d) => d.tag },
  { name: "State", value: (d) => d.status, cell: (d) => tag(d.status === "normal" ? "good" : "bad", d.status) },
  { name: "Used", value: (d) => (d.capacity_mb - d.available_mb) / Math.max(1, d.capacity_mb), cell: (d) => diskBar(d) },
  { name: "Available", num: true, value: (d) => d.available_mb, cell: (d) => `${bytes(d.available_mb * 1048576)} of ${bytes(d.capacity_mb * 1048576)}` },
  { name: "Replicas", num: true, value: (d) => d.replicas },
  { name: "Replica size", num: true, value: (d) => d.bytes, cell: (d) => bytes(d.bytes) },
  { name: "Folder", text: true, value: (d) => d.dir, cell: (d) => el("code", null, d.dir) },
];

const diskBar = (d) => bar(d.capacity_mb - d.available_mb, d.capacity_mb, {
  warn: 0.8, full: d.status === "normal" ? 0.93 : 0, label: `${d.tag}: ${d.status}, ${bytes(d.available_mb * 1048576)} available of ${bytes(d.capacity_mb * 1048576)}`,
});

function hot(list, again) {
  if (!list.length) return null;
  return [el("h2", null, "Hot keys"), table("hot-of-table", "hot keys", hotColumns, list, { keyOf: (h) => h.gpid + h.write + h.hash_key, again })];
}
