// Where the region delivers a table's changes: triggers, zero-ETL integrations and Kinesis.
import { ApiError, dynamodb, operator } from "../../lib/api.js";
import { bytes, count, duration, percent, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink, Panel } from "../../lib/ui.js";

/**
 * @template Row
 * @typedef {import("../../lib/ui.js").Column<Row>[]} Columns
 */

/**
 * @typedef {object} TriggerStatus
 * @property {number} LagSeconds
 * @property {number} BacklogRecords
 * @property {number} BacklogBytes
 * @property {number} LostRecords
 * @property {number} DiscardedRecords
 * @property {string} [LastError]
 * @property {string} [LastErrorTime]
 *
 * @typedef {object} Trigger
 * @property {string} Table
 * @property {string} UUID
 * @property {string} EventSourceArn
 * @property {string} FunctionArn
 * @property {string} State
 * @property {string} LastProcessingResult
 * @property {TriggerStatus} [Status]
 * @property {string} [StatusError]
 *
 * @typedef {object} Integration
 * @property {string} name
 * @property {string} table
 * @property {string} tableId
 * @property {string} warehouse
 * @property {{schema: string, name: string}} target
 * @property {string} state
 * @property {number} lagSeconds
 * @property {number} [refreshSeconds]
 * @property {number} rows
 * @property {number} [progress]
 * @property {boolean} failing
 * @property {string} [lastError]
 * @property {string} [lastErrorTime]
 *
 * @typedef {object} Destination
 * @property {string} StreamArn
 * @property {string} DestinationStatus
 * @property {string} [DestinationStatusDescription]
 * @property {string} [ApproximateCreationDateTimePrecision]
 */

const refresh = 5000;

/**
 * @param {string | undefined} message
 * @param {string} [at]
 */
function errorCell(message, at) {
  if (!message) return html`<span class="muted">None</span>`;
  return html`<div class="streams-error">${message}${at && html`<div class="muted">${time(at)}</div>`}</div>`;
}

/**
 * Only the description of a single trigger has its progress. A table has at most 16.
 * @param {string} name
 * @param {AbortSignal} signal
 * @param {{current: ApiError | undefined}} denial of DescribeTrigger, which is not tried again
 * @returns {Promise<Trigger[]>}
 */
async function loadTriggers(name, signal, denial) {
  /** @type {Trigger[]} */
  const all = await operator("GET", "/triggers", { signal });
  /** @param {Trigger} t */
  const describe = async (t) => {
    if (denial.current) return { ...t, StatusError: denial.current.message };
    return operator("GET", `/triggers/${encodeURIComponent(t.UUID)}`, { signal }).catch((error) => {
      if (error instanceof ApiError && error.denied) denial.current = error;
      return { ...t, StatusError: error.message };
    });
  };
  return Promise.all(all.filter((t) => t.Table === name).map(describe));
}

/** @param {Trigger} t */
const problemOf = (t) => /^PROBLEM: (.*)/s.exec(t.LastProcessingResult)?.[1];

/** @param {Trigger} t */
function triggerState(t) {
  if (t.State !== "Enabled") return html`<${Badge} tone="neutral">${t.State}<//>`;
  return problemOf(t) ? html`<${Badge} tone="bad">Failing<//>` : html`<${Badge} tone="ok">Enabled<//>`;
}

/** @param {Trigger} t */
function triggerError(t) {
  if (t.StatusError) return errorCell(`The status is unavailable: ${t.StatusError}`);
  return t.Status?.LastError ? errorCell(t.Status.LastError, t.Status.LastErrorTime) : errorCell(problemOf(t));
}

/** @param {{name: string, streamArn: string | undefined}} props */
export function Triggers({ name, streamArn }) {
  const denial = useRef(/** @type {ApiError | undefined} */ (undefined));
  const load = useLoad((signal) => loadTriggers(name, signal, denial), [name], { refresh });
  /** @type {Columns<Trigger>} */
  const columns = [
    {
      title: "Function",
      cell: (t) => html`<strong>${t.FunctionArn.replace(/^.*?:function:/, "")}</strong>
        <div class="mono muted streams-id">${t.UUID}</div>
        ${t.EventSourceArn !== streamArn && html`<div class="muted">Reads an earlier stream</div>`}`,
    },
    { title: "State", cell: triggerState },
    { title: "Lag", numeric: true, cell: ({ Status: s }) => (s ? duration(s.LagSeconds * 1000) : "–") },
    {
      title: "Backlog",
      numeric: true,
      cell: ({ Status: s }) => (s ? `${count(s.BacklogRecords)} (${bytes(s.BacklogBytes)})` : "–"),
    },
    { title: "Discarded", numeric: true, cell: ({ Status: s }) => (s ? count(s.DiscardedRecords) : "–") },
    { title: "Lost", numeric: true, cell: ({ Status: s }) => (s ? count(s.LostRecords) : "–") },
    { title: "Last error", cell: triggerError },
  ];
  const empty = html`No triggers. <${ManualLink} page="develop/triggers.md#create-a-trigger">Create one<//> to invoke a function with each change.`;
  /** @param {Trigger[]} rows */
  const list = (rows) => html`<${DataTable} label="Triggers" columns=${columns} rows=${rows} empty=${empty} />`;
  return html`<${Panel} title="Triggers" load=${load}>${list}<//>`;
}

/** @param {Integration} i */
function integrationState(i) {
  const text = i.state + (i.state.endsWith("LOADING") && i.progress ? ` ${percent(i.progress)}` : "");
  if (i.failing) return html`<${Badge} tone="bad">${text}, failing<//>`;
  return html`<${Badge} tone=${i.state === "ACTIVE" ? "ok" : "warn"}>${text}<//>`;
}

/** @param {{name: string, tableId: string}} props */
export function Integrations({ name, tableId }) {
  const load = useLoad((signal) => operator("GET", "/integrations", { signal }), [], { refresh });
  /** @type {Columns<Integration>} */
  const columns = [
    {
      title: "Name",
      cell: (i) =>
        html`<strong>${i.name}</strong>${i.tableId !== tableId && html`<div class="muted">Of an earlier table with this name</div>`}`,
    },
    { title: "State", cell: integrationState },
    { title: "Target", cell: (i) => `${i.target.schema}.${i.target.name} in ${i.warehouse}` },
    { title: "Refresh", cell: (i) => (i.refreshSeconds ? `Every ${count(i.refreshSeconds / 60)} min` : "Continuous") },
    { title: "Lag", numeric: true, cell: (i) => duration(i.lagSeconds * 1000) },
    { title: "Rows written", numeric: true, cell: (i) => count(i.rows) },
    { title: "Last error", cell: (i) => errorCell(i.lastError, i.lastErrorTime) },
  ];
  const empty = html`No integrations. <${ManualLink} page="develop/zero-etl.md#create-an-integration">Create one<//> to keep a copy in PostgreSQL or Redshift.`;
  /** @param {Integration[]} all */
  const list = (all) =>
    html`<${DataTable} label="Zero-ETL integrations" columns=${columns} rows=${all.filter((i) => i.table === name)} empty=${empty} />`;
  return html`<${Panel} title="Zero-ETL integrations" load=${load}>${list}<//>`;
}

const destinationTones = new Map([
  ["ACTIVE", "ok"],
  ["ENABLE_FAILED", "bad"],
  ["DISABLED", "neutral"],
]);

/** @type {Columns<Destination>} */
const destinationColumns = [
  { title: "Kinesis stream", cell: (d) => html`<div class="mono streams-error">${d.StreamArn}</div>` },
  {
    title: "State",
    cell: (d) => html`<${Badge} tone=${destinationTones.get(d.DestinationStatus) ?? "warn"}>${d.DestinationStatus}<//>`,
  },
  { title: "Timestamp precision", cell: (d) => d.ApproximateCreationDateTimePrecision ?? "MILLISECOND" },
  { title: "Details", cell: (d) => errorCell(d.DestinationStatusDescription) },
];

/** @param {{name: string}} props */
export function KinesisDestinations({ name }) {
  const load = useLoad(
    (signal) => dynamodb("DescribeKinesisStreamingDestination", { TableName: name }, { signal }),
    [name],
    { refresh },
  );
  const empty = html`No destinations. <${ManualLink} page="develop/kinesis.md#set-up">Set one up<//> to send each change to a Kinesis data stream.`;
  /** @param {{KinesisDataStreamDestinations?: Destination[]}} output */
  const list = ({ KinesisDataStreamDestinations: rows = [] }) => html`<div class="stack">
    <${DataTable} label="Kinesis destinations" columns=${destinationColumns} rows=${rows} empty=${empty} />
    ${
      rows.some((d) => d.DestinationStatus === "ACTIVE") &&
      html`<span class="muted">
        A destination stays active while Kinesis fails. Its <${ManualLink} page="develop/kinesis.md#metrics">metrics<//> show lag and errors.
      </span>`
    }
  </div>`;
  return html`<${Panel} title="Kinesis destinations" load=${load}>${list}<//>`;
}
