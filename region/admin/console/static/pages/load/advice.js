// Shows the report of `roundtable advise`: findings, the other checks and the cost estimate.
import { operator } from "../../lib/api.js";
import { percent, plural, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Select } from "../metrics/select.js";

/**
 * @typedef {{check: string, index?: string, status: string, summary: string, advice?: string}} Check
 * @typedef {{name: string, reads: number, writes: number, replicatedWrites: number, storage: number, total: number, upfront?: number}} Plan
 * @typedef {{index?: string, write: boolean, units: number, throttledUnits: number}} Replay
 * @typedef {{status: string, prices: {date: string, region: string, currency: string}, plans?: Plan[], autoScaling?: Replay[], notes?: string[]}} Cost
 * @typedef {{recordedMinutes: number, checks: Check[], cost: Cost}} Report
 */

const periods = [
  ["1h", "Last hour"],
  ["24h", "Last day"],
  ["336h", "Last 14 days"],
];

/** The outcomes other than a finding, in the order in which they are listed. */
const outcomes = new Map([
  ["denied", { text: "Denied", tone: "warn" }],
  ["unavailable", { text: "Unavailable", tone: "warn" }],
  ["insufficient-data", { text: "Too little data", tone: "neutral" }],
  ["ok", { text: "Passed", tone: "ok" }],
  ["not-applicable", { text: "Not applicable", tone: "neutral" }],
]);

const manualPages = new Map([
  ["key-skew", "operate/hot-keys.md"],
  ["stream-lag", "develop/streams.md"],
  ["conflicts", "regions/conflicts.md"],
  ["pitr", "operate/backups.md#restore-to-a-point-in-time"],
]);

const money = new Intl.NumberFormat("en", { minimumFractionDigits: 2, maximumFractionDigits: 2 });

/** @param {Check} c */
const label = (c) => (c.index ? `${c.check} (${c.index})` : c.check);

/** @param {Check} c */
const checkItem = (c) => html`<li>
  <span>${label(c)}</span>
  <${Badge} tone=${outcomes.get(c.status)?.tone}>${outcomes.get(c.status)?.text}<//>
  <span class="muted load-text">${c.summary}</span>
</li>`;

/** @param {{report: Report}} props */
function Checks({ report }) {
  const findings = report.checks.filter((c) => c.status === "finding");
  const others = [...outcomes.keys()].flatMap((status) => report.checks.filter((c) => c.status === status));
  const open = others.filter((c) => c.status !== "ok" && c.status !== "not-applicable").length;
  return html`
    <p>
      ${findings.length > 0 ? plural(findings.length, "finding") : "No findings"}.${" "}
      ${open > 0 && `${plural(open, "check")} could not be completed. `}
      <span class="muted">Based on ${plural(report.recordedMinutes, "complete minute")} of metrics. </span>
      <${ManualLink} page="operate/advise.md#checks">About the checks<//>
    </p>
    ${findings.map(
      (f) => html`<${Notice} tone="warn">
        <div class="load-text"><strong>${label(f)}</strong>: ${f.summary}</div>
        <div>${f.advice} <${ManualLink} page=${manualPages.get(f.check) ?? "operate/advise.md#checks"}>Read about ${f.check}<//></div>
      <//>`,
    )}
    <ul class="load-checks" aria-label="Other checks">${others.map(checkItem)}</ul>`;
}

/**
 * @param {string} title
 * @param {Exclude<keyof Plan, "name">} field
 */
const price = (title, field) => ({
  title,
  numeric: true,
  cell: (/** @type {Plan} */ p) => money.format(p[field] ?? 0),
});

const planColumns = [
  { title: "Plan", cell: (/** @type {Plan} */ p) => p.name },
  price("Total", "total"),
  price("Reads", "reads"),
  price("Writes", "writes"),
  price("Replicated writes", "replicatedWrites"),
  price("Storage", "storage"),
  price("Upfront fee (once)", "upfront"),
];

/** @param {Replay} r */
const throttlingNote = (r) =>
  `Auto scaling would have throttled ${percent(r.throttledUnits / r.units)} of the ${r.write ? "write" : "read"} units of ${r.index ? `index ${r.index}` : "the table"}.`;

/** @param {{cost: Cost}} props */
function CostEstimate({ cost }) {
  const manual = html`<${ManualLink} page="operate/advise.md#cost">About the estimate<//>`;
  if (cost.status !== "ok") return html`<p>No estimate. ${cost.notes?.join(" ")} ${manual}</p>`;
  const notes = [
    ...(cost.autoScaling ?? []).filter((r) => r.throttledUnits > 0).map(throttlingNote),
    ...(cost.notes ?? []),
  ];
  return html`<p>Per month in ${cost.prices.currency}, at the ${cost.prices.region} prices of ${cost.prices.date}. ${manual}</p>
    <${DataTable} label="Cost per month" columns=${planColumns} rows=${cost.plans ?? []} empty="" />
    ${notes.length > 0 && html`<ul class="muted load-notes">${notes.map((note) => html`<li>${note}</li>`)}</ul>`}`;
}

/** @param {{name: string}} props */
export function Advice({ name }) {
  const [since, setSince] = useState("24h");
  // The first report comes at once. A requested one also samples keys where Contributor Insights is off.
  const [requests, setRequests] = useState(0);
  const query = { since, sample: requests > 0 ? "5s" : undefined };
  const load = useLoad(
    (signal) => operator("GET", `/advice/${encodeURIComponent(name)}`, { query, signal }),
    [name, since, requests],
  );
  const actions = html`<div class="row load-controls">
    <${Select} label="Period" value=${since} options=${periods} onChange=${setSince} />
    <button type="button" onClick=${() => setRequests(requests + 1)}>Check again, sampling keys</button>
  </div>`;
  /** @param {Report} report */
  const show = (report) => html`<div class="stack">
    <span class="muted">As of ${time(load.updated ?? 0)}.</span>
    <${Checks} report=${report} />
    <h3>Cost on AWS</h3>
    <${CostEstimate} cost=${report.cost} />
  </div>`;
  return html`<${Panel} title="Advice" actions=${actions} load=${load}>${show}<//>`;
}
