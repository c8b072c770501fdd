// Lists a table's indexes, and adds and deletes global ones.
import { bytes, count, plural } from "../../lib/format.js";
import { html, useState } from "../../lib/preact.js";
import { confirm, DataTable, Dialog, ErrorNotice, Panel, Progress, toast, useAction } from "../../lib/ui.js";
import { indexBackfill } from "../overview/status.js";
import { Form } from "../tables/controls.js";
import { createIndexInput, newIndex } from "../tables/definition.js";
import { Capacity, IndexFields } from "../tables/fields.js";
import { changeTable, otherRegionsNote } from "./change.js";
import { capacity, isOnDemand, key, Names, Status } from "./format.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {import("../../lib/types.js").IndexDescription} Index
 * @typedef {import("../overview/status.js").Status} RegionStatus
 * @typedef {import("../tables/definition.js").Index} Draft
 */

/** @param {Pick<Index, "Projection">} index */
export function projection({ Projection }) {
  if (Projection.ProjectionType === "ALL") return "All attributes";
  const names = Projection.NonKeyAttributes ?? [];
  return names.length > 0 ? html`Keys and <${Names} names=${names} />` : "Keys only";
}

/** @param {{table: string, index: string, status?: RegionStatus}} props */
function Backfill({ table, index, status }) {
  const partitioned = status?.partitionedIndexes?.find((x) => x.table === table && x.index === index);
  const local = indexBackfill(status?.tables?.find((t) => t.name === table)?.partitions ?? []);
  const fraction = partitioned?.phase === "backfilling" ? (partitioned.percent ?? 0) / 100 : local?.fraction;
  return html`<div class="muted">Backfilling${local && `, ${plural(local.left, "item")} left`}. It cannot be read yet.</div>
    ${fraction !== undefined && html`<${Progress} value=${fraction} label=${`Backfill of ${index}`} />`}`;
}

/**
 * Gives a key that has just been named the type that the table has for that attribute.
 * @param {Table} table
 * @param {Draft["partition"]} before
 * @param {Draft["partition"]} after
 */
function withKnownType(table, before, after = before) {
  const known = table.AttributeDefinitions.find((a) => a.AttributeName === after.name);
  return known && after.name !== before.name ? { ...after, type: known.AttributeType } : after;
}

/** @param {{table: Table, reload: () => void, onClose: () => void}} props */
function AddDialog({ table, reload, onClose }) {
  const [index, setIndex] = useState(() => newIndex([]));
  const [units, setUnits] = useState({
    readUnits: String(table.ProvisionedThroughput?.ReadCapacityUnits ?? 1),
    writeUnits: String(table.ProvisionedThroughput?.WriteCapacityUnits ?? 1),
  });
  const provisioned = !isOnDemand(table);
  const add = useAction(async () => {
    await changeTable(table, "UpdateTable", createIndexInput(index, provisioned ? units : undefined));
    toast(`Adding index ${index.name}.`);
    reload();
    onClose();
  });
  /** @param {Partial<Draft>} change */
  const set = (change) =>
    setIndex((old) => ({
      ...old,
      ...change,
      partition: withKnownType(table, old.partition, change.partition),
      sort: withKnownType(table, old.sort, change.sort),
    }));
  /** @param {Partial<typeof units>} change */
  const setCapacity = (change) => setUnits((old) => ({ ...old, ...change }));
  return html`<${Dialog} title="Add a global secondary index" onClose=${onClose}>
    <${Form} action="Add" submit=${add} onCancel=${onClose}>
      <${IndexFields} index=${index} set=${set} />
      ${provisioned && html`<div class="tables-pair"><${Capacity} units=${units} set=${setCapacity} /></div>`}
      <p class="muted">The table stays available while its items are indexed. ${otherRegionsNote(table)}</p>
    <//>
  <//>`;
}

/**
 * @param {Table} table
 * @param {string} name
 */
function confirmDeletion(table, name) {
  const body = `The index and its entries are deleted, and queries and scans of it fail from then on. The table keeps its items.
    Adding the index again takes a new backfill. ${otherRegionsNote(table)}`;
  return confirm({ title: `Delete index ${name}?`, body, action: "Delete", danger: true });
}

/** @param {{table: Table, status?: RegionStatus, reload: () => void}} props */
export function Indexes({ table, status, reload }) {
  const [adding, setAdding] = useState(false);
  const deletion = useAction(async (/** @type {string} */ IndexName) => {
    if (!(await confirmDeletion(table, IndexName))) return;
    await changeTable(table, "UpdateTable", { GlobalSecondaryIndexUpdates: [{ Delete: { IndexName } }] }).finally(
      reload,
    );
    toast(`Deleted index ${IndexName}.`);
  });
  const global = table.GlobalSecondaryIndexes ?? [];
  /** @param {Index} x */
  const throughput = (x) =>
    global.includes(x)
      ? html`<div>Read: ${capacity(table, x, "Read")}</div><div>Write: ${capacity(table, x, "Write")}</div>`
      : "Shared with the table";
  /** @type {{title: string, cell: (index: Index) => unknown, numeric?: boolean}[]} */
  const columns = [
    { title: "Name", cell: (x) => x.IndexName },
    { title: "Type", cell: (x) => (global.includes(x) ? "Global" : "Local") },
    {
      title: "Status",
      cell: (x) => html`<${Status} status=${x.IndexStatus ?? table.TableStatus} />
        ${x.Backfilling && html`<${Backfill} table=${table.TableName} index=${x.IndexName} status=${status} />`}`,
    },
    { title: "Partition key", cell: (x) => key(table, x.KeySchema, "HASH") },
    { title: "Sort key", cell: (x) => key(table, x.KeySchema, "RANGE") },
    { title: "Projection", cell: projection },
    { title: "Capacity", cell: throughput },
    { title: "Items", cell: (x) => count(x.ItemCount ?? 0), numeric: true },
    { title: "Size", cell: (x) => bytes(x.IndexSizeBytes ?? 0), numeric: true },
    {
      title: "Actions",
      cell: (x) =>
        global.includes(x) &&
        html`<button type="button" class="danger" aria-label="Delete index ${x.IndexName}" onClick=${() => deletion.run(x.IndexName)}>
          Delete
        </button>`,
    },
  ];
  const action = html`<button type="button" onClick=${() => setAdding(true)}>Add index</button>`;
  return html`<${Panel} title="Indexes" actions=${action}>
    <${DataTable} label="Indexes" columns=${columns} rows=${[...global, ...(table.LocalSecondaryIndexes ?? [])]} rowKey="IndexName"
      empty="No secondary indexes." />
    <${ErrorNotice} error=${deletion.error} />
    ${adding && html`<${AddDialog} table=${table} reload=${reload} onClose=${() => setAdding(false)} />`}
  <//>`;
}
