// The region's recent slow requests.
import { config, operator } from "../../lib/api.js";
import { duration, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { DataTable, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Unreachable } from "../nodes/unreachable.js";
import { TableLinks } from "../overview/table-links.js";

/**
 * @typedef {object} SlowRequest
 * @property {string} time
 * @property {string} node
 * @property {string} operation
 * @property {string[]} [tables]
 * @property {string} [principal]
 * @property {string} [source]
 * @property {number} seconds
 * @property {Record<string, number>} stageSeconds
 * @property {number} status
 * @property {string} [exception]
 */

/** @typedef {{requests: SlowRequest[], disabled: string[], unreachable: string[]}} SlowLog newest first */

/** @param {SlowRequest} request */
const caller = ({ principal, source }) =>
  html`<div class="events-message" title=${principal}>${principal?.replace(/^(.*?:){5}/, "") ?? "Not authenticated"}</div>
    <small class="muted">${source}</small>`;

/** @param {SlowRequest} request */
const longestStages = ({ stageSeconds }) =>
  Object.entries(stageSeconds)
    .sort(([, a], [, b]) => b - a)
    .slice(0, 3)
    .map(([stage, seconds]) => html`<div class="events-message">${stage} ${duration(seconds * 1000)}</div>`);

/** @type {import("../../lib/ui.js").Column<SlowRequest>[]} */
const columns = [
  { title: "Time", cell: (r) => html`<time class="events-time" datetime=${r.time}>${time(r.time)}</time>` },
  { title: "Operation", cell: (r) => r.operation },
  { title: "Table", cell: (r) => (r.tables ? html`<${TableLinks} names=${r.tables} />` : "–") },
  { title: "Caller", cell: caller },
  { title: "Node", cell: (r) => html`<span class="overview-name">${r.node}</span>` },
  { title: "Result", cell: (r) => r.exception ?? `HTTP ${r.status}` },
  { title: "Duration", cell: (r) => duration(r.seconds * 1000), numeric: true },
  { title: "Longest stages", cell: longestStages },
];

/** @param {SlowLog} log */
const list = ({ requests, disabled, unreachable }) =>
  html`<${Unreachable} nodes=${unreachable} missing="requests" />
    ${disabled.length > 0 && html`<${Notice}>The slow-request log is off on ${disabled.join(", ")}.<//>`}
    <${DataTable} label="Slow requests" columns=${columns} rows=${requests} pageSize=${50} empty="No recent slow requests." />
    <small class="muted">A node records at most ten in ten seconds, and keeps the last 100 until it restarts.${" "}
      <${ManualLink} page="operate/tracing.md">About stages<//></small>`;

export default function SlowRequests() {
  const load = useLoad((signal) => operator("GET", "/slow-requests", { signal }), [], {
    refresh: 10_000,
    timeout: 15_000,
  });
  const refresh = html`<button type="button" onClick=${load.reload}>Refresh</button>`;
  return html`<${Panel} title="Slow requests in ${config.region}" actions=${refresh} load=${load}>${list}<//>`;
}
