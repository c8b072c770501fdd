// Shows which region wrote each attribute of an item, and what each has added to a counter.

import { config, operator } from "../../lib/api.js";
import { time } from "../../lib/format.js";
import { keyOf, nameText } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { Badge, DataTable, ErrorNotice, ManualLink } from "../../lib/ui.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */
/** @typedef {{region: string, at: string}} Write */
/** @typedef {{name: string, written?: Write, removed?: boolean, base?: string, increments?: (Write & {sum: string})[]}} Source */
/** @typedef {{exists: boolean, merged: boolean, attributes: Source[]}} Sources */

/** @param {Source} source */
const counterCell = ({ base, increments }) =>
  increments &&
  html`<div class="mono">base ${base}</div>
    ${increments.map(
      ({ region, sum, at }) =>
        html`<div><span class="mono">${region} ${sum.startsWith("-") ? sum : `+${sum}`}</span>${" "}
          <span class="muted">until ${time(at)}</span></div>`,
    )}`;

/** @type {import("../../lib/ui.js").Column<Source>[]} */
const columns = [
  {
    title: "Attribute",
    cell: ({ name, removed }) =>
      html`<span class="mono item-value">${nameText(name)}</span> ${removed && html`<${Badge}>removed<//>`}`,
  },
  { title: "Region", cell: ({ written }) => written?.region },
  { title: "Written", cell: ({ written }) => written && time(written.at) },
  { title: "Counter", cell: counterCell },
];

/** @param {{table: TableDescription, item: Item}} props */
function SourceTable({ table, item }) {
  const path = `/attributes/${encodeURIComponent(table.TableName)}`;
  /** @type {import("../../lib/load.js").Load<Sources>} */
  const { data, error } = useLoad(
    (signal) => operator("POST", path, { body: { key: keyOf(table, item) }, signal }),
    [path, item],
  );
  if (error) return html`<${ErrorNotice} error=${error} />`;
  if (!data) return html`<p class="muted">Loading…</p>`;
  const empty = data.exists ? "The item has only its key." : "The item no longer exists.";
  return html`<div class="stack">
    <${DataTable} label="Attribute sources" columns=${columns} rows=${data.attributes} empty=${empty} pageSize=${10} />
    <p class="muted">
      ${data.exists && !data.merged && "The last write replaced the whole item. "}
      <${ManualLink} page="regions/attribute-merge.md">About attribute-level merge<//>
    </p>
  </div>`;
}

/**
 * Reads only when it is opened, because that needs an operator's permission. Operator routes serve
 * this region alone.
 * @param {{table: TableDescription, region: string, item: Item}} props
 */
export function AttributeSources({ table, region, item }) {
  const [open, setOpen] = useState(false);
  const replicated =
    table.MultiRegionConsistency !== "STRONG" && table.Replicas?.some((r) => r.RegionName !== config.region);
  if (!replicated || region !== config.region) return null;
  /** @param {Event & {currentTarget: HTMLDetailsElement}} event */
  const onToggle = (event) => setOpen(event.currentTarget.open);
  return html`<details onToggle=${onToggle}>
    <summary>Which region wrote each attribute</summary>
    ${open && html`<${SourceTable} table=${table} item=${item} />`}
  </details>`;
}
