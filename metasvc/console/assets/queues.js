// Queue delay and shed requests, by table and by node.

import { el } from "./dom.js";
import { count, micros } from "./format.js";
import { figure, link, table } from "./widgets.js";

// A meta leader of an earlier release sends no queues.
const of = (row, name) => row.queue?.[name] ?? 0;

const delay = { name: "Queue delay", num: true, value: (r) => of(r, "delay"), cell: (r) => (of(r, "delay") ? micros(of(r, "delay")) : "0"),
  note: "mean wait of the last five seconds, on the worst event loop" };
const shed = { name: "Shed/s", num: true, value: (r) => of(r, "shed"), cell: (r) => (of(r, "shed") ? el("span.t-bad", null, count(of(r, "shed"))) : "0"),
  note: "requests refused or dropped without being executed" };

export const queueColumns = [delay, shed].map((c) => ({ ...c, cell: figure(c.cell) }));

export const hasQueue = (row) => Object.values(row.queue ?? {}).some(Boolean);

// The overloaded entry of a node, or undefined.
export const overload = (o, address) => o?.problems?.find((p) => p.name === "overloaded" && p.server === address);

// queueList shows queues by "table" or by "node".
export function queueList(list, by, again) {
  if (!list?.length) return null;
  return [el("h2", { key: "queues" }, "Queues"), table("queues-by-" + by, "queues by " + by, [
    { name: by === "table" ? "Table" : "Node", named: true, value: (q) => q[by], cell: (q) => link(by, q[by]) },
    { name: "Time used", num: true, value: (q) => q.queue.busy_percent, cell: (q) => q.queue.busy_percent + " %", note: "100 % is one thread" },
    { name: "Queued", num: true, value: (q) => q.queue.queued, cell: (q) => count(q.queue.queued) },
    ...queueColumns,
  ], list, { keyOf: (q) => q[by], again })];
}
