// Lists the partitions of a table by size and load, or those of a partitioned index by size.
import { operator } from "../../lib/api.js";
import { bytes, count, plural } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef, useState } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink, Panel } from "../../lib/ui.js";
import { Select } from "../metrics/select.js";
import { Bar } from "./bar.js";

/**
 * @typedef {object} Partition
 * @property {number} group
 * @property {string} [firstHash] Not reported for an index.
 * @property {string} [lastHash]
 * @property {boolean} [splitting]
 * @property {number} items
 * @property {number} bytes
 * @property {string} [leader]
 * @property {string[]|null} nodes
 * @property {number} [requests] Counts up from 0 in each term.
 * @property {number} [term]
 */

/**
 * @typedef {Partition & {load: number|null}} Row The load is in requests per second.
 * @typedef {{rows?: Row[], note?: string}} Listing
 * @typedef {{at: number, partitions: Map<number, Partition>}} Reading
 */

const refreshMs = 5000;
// An index's partitions come from the status, which asks every node.
const indexRefreshMs = 15_000;
// The counters advance once a second, so a rate needs readings that are several seconds apart.
const minWindowMs = 3000;
// An unattended tab reads them every 30 to 35 seconds.
const maxWindowMs = 40_000;

/** @type {Record<string, (a: Row, b: Row) => number>} */
const orders = {
  size: (a, b) => b.bytes - a.bytes,
  load: (a, b) => (b.load ?? -1) - (a.load ?? -1),
  key: () => 0,
};

/**
 * Compares a partition's counter with the oldest reading of the same leader.
 * @param {Partition} partition
 * @param {number} now
 * @param {Reading[]} readings
 */
function loadOf({ group, term, requests = 0 }, now, readings) {
  for (const { at, partitions } of readings) {
    const old = partitions.get(group);
    const served = requests - (old?.requests ?? 0);
    if (term && old?.term === term && served >= 0 && now - at >= minWindowMs) return (1000 * served) / (now - at);
  }
  return null;
}

/** @param {Partition} p */
function state(p) {
  if (!p.leader) return html`<${Badge} tone="bad">No leader<//>`;
  return p.splitting ? html`<${Badge} tone="warn">Splitting<//>` : html`<${Badge} tone="ok">Active<//>`;
}

/** @param {{rows: Row[], order: string, ofIndex: boolean}} props */
function PartitionTable({ rows, order, ofIndex }) {
  const maxBytes = Math.max(1, ...rows.map((p) => p.bytes));
  const maxLoad = Math.max(1, ...rows.map((p) => p.load ?? 0));
  const leaderless = rows.filter((p) => !p.leader).length;
  // Only a leader reports sizes and load.
  /** @type {(cell: (row: Row) => unknown) => (row: Row) => unknown} */
  const ifLed = (cell) => (p) => (p.leader ? cell(p) : "–");
  /** @type {{title: string, cell: (row: Row) => unknown, numeric?: boolean, tableOnly?: boolean}[]} */
  const columns = [
    { title: "Group", cell: (p) => `g${p.group}` },
    {
      title: "Size",
      numeric: true,
      cell: ifLed((p) => html`<${Bar} fraction=${p.bytes / maxBytes} text=${bytes(p.bytes)} />`),
    },
    {
      title: "Requests/s",
      tableOnly: true, // an index gets neither clients' writes nor consistent reads
      numeric: true,
      cell: ifLed((p) =>
        p.load === null
          ? html`<span class="muted">Measuring…</span>`
          : html`<${Bar} fraction=${p.load / maxLoad} text=${count(p.load)} />`,
      ),
    },
    { title: "Items", numeric: true, cell: ifLed((p) => count(p.items)) },
    { title: "State", cell: state },
    { title: "Leader", cell: (p) => p.leader ?? "–" },
    { title: "Nodes", cell: (p) => (p.nodes ?? []).join(", ") },
    {
      title: "Key hashes",
      tableOnly: true,
      cell: (p) => html`<span class="mono load-hashes">${p.firstHash}–${p.lastHash}</span>`,
    },
  ];
  const shown = columns.filter(({ tableOnly }) => !(ofIndex && tableOnly));
  const sorted = rows.toSorted((a, b) => Number(!b.leader) - Number(!a.leader) || orders[order](a, b));
  return html`<p>
      ${plural(rows.length, "partition")} with ${leaderless > 0 && "at least "}${bytes(rows.reduce((sum, p) => sum + p.bytes, 0))}.${" "}
      ${leaderless > 0 && html`<${Badge} tone="bad">${count(leaderless)} without a leader<//> `}
      ${!ofIndex && html`<span class="muted">Requests are writes and consistent reads, averaged over up to 40 seconds. </span>`}
      <${ManualLink} page="operate/scaling.md#automatic-splits">When partitions split<//>
    </p>
    <${DataTable} key=${order} label="Partitions" columns=${shown} rows=${sorted} pageSize=${10} empty="No partitions yet. Wait until the table is active." />`;
}

/**
 * @param {string} table
 * @param {string} index
 * @param {AbortSignal} signal
 * @returns {Promise<Listing>}
 */
async function listIndex(table, index, signal) {
  /** @type {import("../overview/status.js").Status} */
  const { partitionedIndexes = [], splits = [] } = await operator("GET", "/status", { signal });
  const found = partitionedIndexes.find((x) => x.table === table && x.index === index);
  if (!found || found.phase === "creating" || found.phase === "deleting") {
    return { note: "This index is stored in the table's partitions." };
  }
  const splitting = splits.filter((split) => split.table === `${table}/index/${index}`).map((split) => split.group);
  const progress = found.phase === "backfilling" ? `, ${found.percent ?? 0}%` : "";
  return {
    rows: (found.partitions ?? []).map((p) => ({
      ...p,
      nodes: p.peers,
      splitting: splitting.includes(p.group),
      load: null,
    })),
    note: found.phase === "active" ? undefined : `This index is being migrated (${found.phase}${progress}).`,
  };
}

/** @param {{table: import("../../lib/types.js").TableDescription}} props */
export function Partitions({ table }) {
  const indexes = (table.GlobalSecondaryIndexes ?? []).map((x) => [x.IndexName, `Index ${x.IndexName}`]);
  const [chosen, setChosen] = useState("");
  const index = indexes.some(([name]) => name === chosen) ? chosen : "";
  const [order, setOrder] = useState("size");
  const readings = useRef(/** @type {Reading[]} */ ([]));
  const load = useLoad(
    async (signal) => {
      if (index) return listIndex(table.TableName, index, signal);
      /** @type {{partitions: Partition[]}} */
      const { partitions } = await operator("GET", `/partitions/${encodeURIComponent(table.TableName)}`, { signal });
      const now = performance.now();
      const recent = readings.current.filter(({ at }) => now - at <= maxWindowMs);
      readings.current = [...recent, { at: now, partitions: new Map(partitions.map((p) => [p.group, p])) }];
      return { rows: partitions.map((p) => ({ ...p, load: loadOf(p, now, recent) })) };
    },
    [table.TableName, index],
    { refresh: index ? indexRefreshMs : readings.current.length < 2 ? minWindowMs : refreshMs },
  );
  const options = [
    ["size", "Size"],
    ["load", "Load"],
    ["key", "Key hash"],
  ];
  const actions = html`<div class="row load-controls">
    ${indexes.length > 0 && html`<${Select} label="Partitions of" value=${index} options=${[["", "The table"], ...indexes]} onChange=${setChosen} />`}
    ${!index && html`<${Select} label="Sort by" value=${order} options=${options} onChange=${setOrder} />`}
  </div>`;
  /** @param {Listing} listing */
  const show = ({ rows, note }) => html`
    ${note && html`<p>${note} <${ManualLink} page="operate/partitioned-indexes.md">About partitioned indexes<//></p>`}
    ${rows && html`<${PartitionTable} rows=${rows} order=${index ? "size" : order} ofIndex=${Boolean(index)} />`}`;
  return html`<${Panel} title="Partitions" actions=${actions} load=${load}>${show}<//>`;
}
