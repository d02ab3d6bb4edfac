// The reads that the secondaries of a table answer, and why they leave others to the primary.

import { el } from "./dom.js";
import { count } from "./format.js";
import { table } from "./widgets.js";

const reasons = {
  no_lease: "No read lease",
  write: "Write in flight",
  transaction: "Locked by a transaction",
  expiry: "Record about to expire",
  store: "Store is behind",
  rate_limit: "Rate limit",
  unsupported: "Only a primary answers it",
};

// secondaryReads shows nothing for a table without replica.local_reads.
export function secondaryReads(page, again) {
  if (!page.secondary_reads) return null;
  const { answered = 0, ...refused } = page.secondary_reads, all = page.table.traffic.reads;
  const share = (n) => Math.round((100 * n) / Math.max(all, n)) + " %";
  const rows = Object.entries(refused).map(([outcome, n]) => ({ reason: reasons[outcome] ?? outcome, n }));
  return [el("h2", { key: "secondaries" }, "Reads at secondaries"),
    el("p", null, all ? `Secondaries answer ${share(answered)} of ${count(all)} reads per second.` : "The table has no reads."),
    rows.length ? table("secondary-reads", "reads that secondaries leave to the primary", [
      { name: "Left to the primary", text: true, value: (r) => r.reason },
      { name: "Per second", num: true, value: (r) => r.n, cell: (r) => count(r.n) },
      { name: "Share of reads", num: true, value: (r) => r.n, cell: (r) => share(r.n) },
    ], rows, { keyOf: (r) => r.reason, again }) : null];
}
