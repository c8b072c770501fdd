// The Vectors tab of a table: its vector indexes, and a search of them.
import { bytes, count } from "../../lib/format.js";
import { html, useState } from "../../lib/preact.js";
import { confirm, DataTable, ErrorNotice, ManualLink, Panel, toast, useAction } from "../../lib/ui.js";
import { changeTable, otherRegionsNote } from "../details/change.js";
import { Names, Status } from "../details/format.js";
import { projection } from "../details/indexes.js";
import { AddDialog, distances } from "./add.js";
import { Search } from "./search.js";

/** @import { TableProps, VectorIndexDescription as Index } from "../../lib/types.js" */

/**
 * @param {Index} index
 * @param {string} type
 */
function schema(index, type) {
  const names = (index.SearchSchema ?? []).filter((e) => e.SearchSchemaElementType === type);
  if (names.length === 0) return html`<span class="muted">None</span>`;
  return html`<${Names} names=${names.map((e) => e.AttributeName)} />`;
}

/** @param {TableProps} props */
function Indexes({ table, reload }) {
  const [adding, setAdding] = useState(false);
  const deletion = useAction(async (/** @type {string} */ IndexName) => {
    const body = `Searches of the index fail from then on. The table keeps its items and their vectors.
      Adding the index again takes a new backfill. ${otherRegionsNote(table)}`;
    if (!(await confirm({ title: `Delete vector index ${IndexName}?`, body, action: "Delete", danger: true }))) return;
    await changeTable(table, "UpdateTable", { VectorIndexUpdates: [{ Delete: { IndexName } }] }).finally(reload);
    toast(`Deleted vector index ${IndexName}.`);
  });
  /** @type {import("../../lib/ui.js").Column<Index>[]} */
  const columns = [
    { title: "Name", cell: (x) => x.IndexName },
    {
      title: "Status",
      cell: (x) => html`<${Status} status=${x.IndexStatus} />
        ${x.Backfilling && html`<div class="muted">Backfilling. It cannot be searched yet.</div>`}`,
    },
    { title: "Attribute", cell: (x) => html`<${Names} names=${[x.VectorAttribute.AttributeName]} />` },
    { title: "Dimensions", cell: (x) => count(x.Dimensions), numeric: true },
    { title: "Distance", cell: (x) => distances.get(x.DistanceFunction) },
    { title: "HASH attribute", cell: (x) => schema(x, "HASH") },
    { title: "Filters", cell: (x) => schema(x, "INLINE_FILTER") },
    { title: "Projection", cell: projection },
    { title: "Items", cell: (x) => count(x.ItemCount ?? 0), numeric: true },
    { title: "Size", cell: (x) => bytes(x.IndexSizeBytes ?? 0), numeric: true },
    {
      title: "Actions",
      cell: (x) => html`<button type="button" class="danger" aria-label="Delete vector index ${x.IndexName}"
        onClick=${() => deletion.run(x.IndexName)}>Delete</button>`,
    },
  ];
  const action = html`<button type="button" onClick=${() => setAdding(true)}>Add vector index</button>`;
  const empty = html`No vector indexes. Add one to <${ManualLink} page="develop/vector-search.md">find similar items<//>.`;
  return html`<${Panel} title="Vector indexes" actions=${action}>
    <${DataTable} label="Vector indexes" columns=${columns} rows=${table.VectorIndexes ?? []} rowKey="IndexName" empty=${empty} />
    <${ErrorNotice} error=${deletion.error} />
    ${adding && html`<${AddDialog} table=${table} reload=${reload} onClose=${() => setAdding(false)} />`}
  <//>`;
}

/** @param {TableProps} props */
export default function Vectors(props) {
  const [chosen, choose] = useState("");
  const active = (props.table.VectorIndexes ?? []).filter((x) => x.IndexStatus === "ACTIVE");
  const index = active.find((x) => x.IndexName === chosen) ?? active[0];
  return html`<div class="stack">
    <${Indexes} ...${props} />
    ${
      index &&
      html`<${Search} key=${index.IndexName} table=${props.table} index=${index}
        names=${active.map((x) => x.IndexName)} onIndex=${choose} />`
    }
  </div>`;
}
