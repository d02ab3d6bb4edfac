// @ts-check
// Charts of the last hour. They share one time axis, and show the values at the pointer in their legends.

import { el, show } from "./dom.js";
import { bytes, clock, count, micros, plural } from "./format.js";

/**
 * @typedef {Record<string, number>} Point see console.Point
 * @typedef {{step: number, leader_since: number, omitted: boolean, points: Point[], failovers: {at: number, partitions: number}[]}} History
 * @typedef {{id: number, kind: string, table: string, node: string, started: number, ended: number}} Job
 * @typedef {{kind: string, from: number, to: number, text: string}} Mark
 * @typedef {{title: string, lines: Record<string, string>, format: (n: number) => string, base?: number, zeroIsGap?: boolean}} Chart
 */

/** @param {number} n */
const rate = (n) => (n < 100 ? +n.toPrecision(2) : count(Math.round(n))) + "/s";

/** @type {Chart[]} */
const charts = [
  { title: "Requests", lines: { reads: "reads", writes: "writes" }, format: rate },
  { title: "Read latency", lines: { read_p50: "p50", read_p99: "p99" }, format: micros, zeroIsGap: true },
  { title: "Write latency", lines: { write_p50: "p50", write_p99: "p99" }, format: micros, zeroIsGap: true },
  { title: "Errors", lines: { errors: "errors" }, format: rate },
  { title: "Disk use", lines: { bytes: "all replicas" }, format: bytes, base: 2 },
];

let last = { subject: "", points: /** @type {Point[]} */ ([]) };
let pointer = 0; // the time at the pointer in Unix seconds; 0 if it is elsewhere

/**
 * withHistory loads the data of a page together with its history. It keeps the points that an earlier leader sent.
 * @param {{get: (name: string, path: string) => Promise<any>}} s
 * @param {string} path
 * @param {string} historyPath
 */
export async function withHistory(s, path, historyPath) {
  const page = await s.get(path, path);
  const history = await s.get(historyPath, historyPath).catch((e) => (e.gone ? null : Promise.reject(e))); // an earlier release has none
  if (!history) return page;
  const subject = historyPath + page.table?.id; // a new table may have the name of a dropped one
  const earlier = last.subject === subject ? last.points.filter((p) => p.at < history.leader_since && p.at > history.now / 1000 - 3600) : [];
  const points = [...new Map([...history.points, ...earlier].map((p) => [p.at, p])).values()].sort((a, b) => a.at - b.at);
  last = { subject, points };
  return { ...page, history: { ...history, points } };
}

/**
 * plot draws one chart. x maps a time to a percentage of the width.
 * @param {Chart} chart
 * @param {History} h
 * @param {(t: number) => number} x
 * @param {number[]} ticks
 * @param {Mark[]} marks
 * @param {Point | undefined} point whose values the legend shows
 * @param {object} on listeners
 */
function plot({ title, lines, format, base = 10, zeroIsGap }, h, x, ticks, marks, point, on) {
  const names = Object.keys(lines), most = Math.max(base === 2 ? 1024 : 1, ...h.points.flatMap((p) => names.map((n) => p[n])));
  const unit = base ** Math.floor(Math.log(most) / Math.log(base));
  const top = unit * ([1, 2, 3, 4, 6, 8].find((m) => m * unit >= most) ?? 10);
  // A line ends at a gap. "h0" makes a point without neighbors a dot.
  const path = (/** @type {string} */ name) => h.points.filter((p) => p[name] || !zeroIsGap).map((p, i, all) =>
    `${all[i - 1]?.at === p.at - h.step ? "L" : "M"}${x(p.at + h.step / 2).toFixed(2)} ${(100 - (100 * p[name]) / top).toFixed(1)}h0`).join("");
  return el("figure.card.chart", { key: title, "aria-label": title },
    el("figcaption", null, el("strong", null, title), names.map((n, i) => el("span", { "data-line": n }, el("i.swatch", { class: "line" + i }), `${lines[n]} ${point ? format(point[n]) : "–"}`))),
    el("div.y", { "aria-hidden": "true" }, [top, top / 2, 0].map((v) => el("span", null, v ? format(v) : "0"))),
    el("div.plot", { on, tabindex: "0", role: "img", "aria-label": `${title}, at most ${format(most)}. The arrow keys choose a time.` },
      marks.map((m) => el("i.mark", { class: m.kind, "--at": x(m.from) + "%", "--part": x(m.to) - x(m.from) + "%" })),
      el("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, names.map((n, i) => el("path", { class: "line" + i, d: path(n) }))),
      pointer ? el("i.mark.pointer", { "--at": x(pointer + h.step / 2) + "%" }) : null),
    el("div.x", { "aria-hidden": "true" }, pointer ? el("span", { "--at": x(pointer + h.step / 2) + "%" }, clock(pointer * 1000))
      : ticks.map((t) => el("span", { "--at": x(t) + "%" }, clock(t * 1000).replace(/\D\d\d$/, "")))));
}

/**
 * historyCharts shows the history of the cluster, or of a table.
 * @param {{overview: {now: number, jobs: Job[]}, page: {history?: History & {now: number}} | null}} s
 * @param {{name: string, created: number}} [table]
 */
export function historyCharts(s, table) {
  const h = s.page?.history;
  if (!h) return s.page && el("p.quiet", null, "The meta leader has no history for charts; it may run an earlier release.");
  const end = Math.ceil(Math.max(h.now, s.overview.now) / 1000 / h.step) * h.step;
  const first = Math.min(end, h.points[0]?.at ?? end, h.failovers[0]?.at ?? end);
  // The axis grows with the history, five minutes at a time.
  const span = Math.min(3600, 300 * Math.max(1, Math.ceil((end - first) / 300))), start = end - span, every = [60, 120, 300, 600].find((n) => span <= 5 * n) ?? 900;
  const x = (/** @type {number} */ t) => (100 * (Math.min(end, Math.max(start, t)) - start)) / span;
  const ticks = Array.from({ length: 5 }, (_, i) => (Math.floor(end / every) - i) * every).filter((t) => t > start);
  const jobs = s.overview.jobs.filter((j) => !table || ((j.table || table.name) === table.name && (j.ended || end) >= table.created));
  /** @type {Mark[]} */
  const marks = [
    ...h.points.filter((p) => p.servers < p.expected).map((p) => ({ kind: "partial", from: p.at, to: p.at + h.step, text: `${p.servers} of ${p.expected} servers reported` })),
    ...jobs.map((j) => ({ kind: "job", from: j.started, to: j.ended || end, text: `job ${j.id}: ${j.kind} ${j.node || j.table}` })),
    ...h.failovers.map((f) => ({ kind: "failover", from: f.at + h.step / 2, to: f.at + h.step / 2, text: "failover of " + plural(f.partitions, "partition") })),
  ].filter((m) => m.to >= start);
  /** @param {Element} plotted @param {number} time 0 for none */
  const move = (plotted, time) => {
    const period = time && Math.floor(Math.min(end - 1, Math.max(start, time)) / h.step) * h.step;
    if (period === pointer) return;
    pointer = period;
    show(plotted.closest(".charts"), draw());
  };
  /** @this {Element} @param {PointerEvent} e */
  function aim(e) {
    const box = this.getBoundingClientRect();
    move(this, start + (span * (e.clientX - box.x)) / box.width);
  }
  /** @type {Record<string, (this: Element, e: any) => void>} */
  const on = {
    pointermove: aim, pointerdown: aim,
    pointerleave(e) { if (e.pointerType !== "touch") move(this, 0); },
    blur() { move(this, 0); },
    keydown(e) { if (/^Arrow(Left|Right)$/.test(e.key)) move(this, (pointer || (h.points.at(-1)?.at ?? end)) + (e.key === "ArrowLeft" ? -h.step : h.step)); },
  };
  const draw = () => {
    const at = pointer || (h.points.at(-1)?.at ?? 0), point = h.points.find((p) => p.at === at);
    const here = marks.filter((m) => m.from < at + h.step && (m.to > at || m.from === at)).map((m) => m.text);
    return [charts.map((c) => plot(c, h, x, ticks, marks, point, on)), el("div.card.reading", { key: "reading" },
      el("strong", null, at ? `Values of ${clock(at * 1000)} to ${clock((at + h.step) * 1000)}` : "No values yet"),
      el("p", null, [h.omitted ? "too many tables have a history already" : at && !point ? "no server reported" : "", ...here].filter(Boolean).slice(0, 4).join("; ") || (pointer ? "" : "Point at a chart to see another time.")),
      el("p.legend", null, [["failover", "failover"], ["job", "job"], ["partial", "some servers did not report"]].map(([kind, name]) => el("span", null, el("i.mark", { class: kind }), name))),
      h.leader_since > end - 3600 ? el("p.quiet", null, `The meta leader has been recording since ${clock(h.leader_since * 1000)}. A change of the leader loses the earlier values.`) : null)];
  };
  return [el("h2", null, span === 3600 ? "Last hour" : `Last ${span / 60} minutes`), el("div.charts", { key: "charts" }, draw())];
}

addEventListener("hashchange", () => (pointer = 0));
