// The list of tables.
import { config, dynamodb, operator } from "../../lib/api.js";
import { bytes, count, plural } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { navigate, tableHref } from "../../lib/route.js";
import { Badge, DataTable, Field, Notice, Panel } from "../../lib/ui.js";
import { DeletedTableBackups } from "../backups/list.js";
import { NameInput } from "./controls.js";
import { CreateTable } from "./create.js";

/**
 * A table in the response of /status.
 * @typedef {object} TableStatus
 * @property {string} name
 * @property {string} status
 * @property {Record<string, string>} [replicas] the status of each other region's replica
 * @property {{leader?: string, items: number, bytes: number, retained?: Retained}[]} partitions
 * @property {{retained?: Retained}[]} [retired]
 * @typedef {{streamRecords?: number, streamBytes?: number}} Retained
 * @typedef {{name: string, status: TableStatus | undefined}} Row
 */

const refresh = 10_000;

/** @param {AbortSignal} signal */
async function listTables(signal) {
  /** @type {string[]} */
  const names = [];
  /** @type {string | undefined} */
  let start;
  do {
    const page = await dynamodb("ListTables", { ExclusiveStartTableName: start }, { signal });
    names.push(...page.TableNames);
    start = page.LastEvaluatedTableName;
  } while (start);
  return names;
}

/**
 * One request describes all tables. ListTables alone decides which of them are shown.
 * @param {AbortSignal} signal
 */
async function loadStatuses(signal) {
  /** @type {{tables: TableStatus[]}} */
  const { tables } = await operator("GET", "/status", { signal });
  return new Map(tables.map((table) => [table.name, table]));
}

/** @param {TableStatus} table */
const hasLeaders = (table) => table.partitions.length > 0 && table.partitions.every((p) => p.leader);

/** @param {Row} row */
function statusCell({ status: table }) {
  if (!table) return "–";
  if (table.status === "ACTIVE" && !hasLeaders(table)) return html`<${Badge} tone="bad">No leader<//>`;
  return html`<${Badge} tone=${table.status === "ACTIVE" ? "ok" : "warn"}>${table.status}<//>`;
}

/**
 * Only leaders report sizes, so the sum is unknown while a partition has none.
 * @param {Row} row
 * @param {"items" | "bytes"} field
 * @param {(n: number) => string} format
 */
function totalCell({ status: table }, field, format) {
  return table && hasLeaders(table) ? format(table.partitions.reduce((sum, p) => sum + p[field], 0)) : "–";
}

/** @param {Row} row */
function replicasCell({ status: table }) {
  if (!table) return "–";
  const replicas = Object.entries(table.replicas ?? {});
  if (replicas.length === 0) return html`<span class="muted">None</span>`;
  return html`<span class="tables-replicas">
    ${replicas.map(([region, status]) =>
      status === "ACTIVE"
        ? html`<${Badge} tone="neutral">${region}<//>`
        : html`<${Badge} tone="warn">${region}: ${status}<//>`,
    )}
  </span>`;
}

/** @type {import("../../lib/ui.js").Column<Row>[]} */
const columns = [
  { title: "Name", cell: (row) => html`<a class="tables-name" href=${tableHref(row.name)}>${row.name}</a>` },
  { title: "Status", cell: statusCell },
  { title: "Items", numeric: true, cell: (row) => totalCell(row, "items", count) },
  { title: "Size", numeric: true, cell: (row) => totalCell(row, "bytes", bytes) },
  { title: "Partitions", numeric: true, cell: (row) => (row.status ? count(row.status.partitions.length) : "–") },
  { title: "Other replicas", cell: replicasCell },
];

/** @param {{names: string[], statuses: Map<string, TableStatus> | undefined}} props */
function TableList({ names, statuses }) {
  const [filter, setFilter] = useState("");
  const wanted = filter.trim().toLowerCase();
  const rows = names
    .filter((name) => name.toLowerCase().includes(wanted))
    .map((name) => ({ name, status: statuses?.get(name) }));
  const total = plural(names.length, "table");
  return html`<div class="stack">
    <div class="tables-filter">
      <${Field} label="Filter by name">
        <input type="search" value=${filter} onInput=${(/** @type {{currentTarget: HTMLInputElement}} */ e) => setFilter(e.currentTarget.value)} />
      <//>
      <span class="muted" role="status">${wanted ? `${count(rows.length)} of ${total}` : total}</span>
    </div>
    <${DataTable} key=${wanted} label="Tables" columns=${columns} rows=${rows} rowKey="name" pageSize=${50}
      empty="No table name contains this text. Change or clear the filter." />
  </div>`;
}

/** Policies often allow a user's own tables, but not the list of all. */
function OpenByName() {
  const [name, setName] = useState("");
  /** @param {Event} event */
  const open = (event) => {
    event.preventDefault();
    navigate(tableHref(name));
  };
  return html`<${Panel} title="Open a table by name">
    <form class="stack tables-form tables-open" onSubmit=${open}>
      <${NameInput} label="Name of the table" value=${name} onValue=${setName} />
      <div><button type="submit" class="primary">Open</button></div>
    </form>
  <//>`;
}

export default function Tables() {
  const names = useLoad(listTables, [], { refresh });
  const statuses = useLoad(loadStatuses, [], { refresh });
  const [creating, setCreating] = useState(false);
  const [showBackups, setShowBackups] = useState(false);
  const reload = () => {
    names.reload();
    statuses.reload();
  };
  const actions = html`<button type="button" class="primary" onClick=${() => setCreating(true)}>Create table</button>`;
  /** @param {string[]} all */
  const list = (all) =>
    all.length === 0
      ? html`<div class="tables-empty">
          <strong>No tables yet</strong>
          <p class="muted">Choose “Create table”, or call CreateTable with any DynamoDB client.</p>
        </div>`
      : html`
          ${statuses.error && html`<${Notice} tone="warn">Status and size could not be updated: ${statuses.error.message}<//>`}
          <${TableList} names=${all} statuses=${statuses.data} />`;
  return html`<div class="stack">
    <${Panel} title=${`Tables in ${config.region}`} actions=${actions} load=${names}>${list}<//>
    ${names.error && html`<${OpenByName} />`}
    ${
      names.data &&
      html`<div class="row">
        <button type="button" aria-expanded=${showBackups} onClick=${() => setShowBackups(!showBackups)}>
          ${showBackups ? "Hide" : "Show"} backups of deleted tables
        </button>
      </div>`
    }
    ${names.data && showBackups && html`<${DeletedTableBackups} existing=${names.data} onRestored=${reload} />`}
    ${creating && html`<${CreateTable} onChange=${reload} onClose=${() => setCreating(false)} />`}
  </div>`;
}
