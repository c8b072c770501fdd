// Shows one item of a result in full.

import { CopyButton } from "../../lib/copy.js";
import { attributeOf, nameText, typeOf, ValueView } from "../../lib/item.js";
import { html, useMemo, useState } from "../../lib/preact.js";
import { DataTable, Dialog } from "../../lib/ui.js";
import { columnsOf, exactText } from "./files.js";
import { onValue } from "./form.js";
import { typeNames } from "./validate.js";

/** @import { AttributeValue, Item } from "../../lib/types.js" */
/** @typedef {{name: string, value: AttributeValue}} Attribute */

const pageSize = 50;

/** @type {import("../../lib/ui.js").Column<Attribute>[]} */
const columns = [
  { title: "Attribute", cell: ({ name }) => html`<span class="mono item-value">${nameText(name)}</span>` },
  { title: "Type", cell: ({ value }) => typeNames[typeOf(value)] },
  { title: "Value", cell: ({ value }) => html`<${ValueView} value=${value} />` },
  {
    title: "Copy",
    cell: ({ name, value }) =>
      html`<${CopyButton} label=${`Copy the value of ${nameText(name)}`} text=${() => exactText(value)}>Copy<//>`,
  },
];

/** @param {{item: Item, keys: string[], onClose: () => void}} props */
export function ItemViewer({ item, keys, onClose }) {
  const [search, setSearch] = useState("");
  const names = useMemo(() => columnsOf(Object.keys(item), keys), [item, keys]);
  const rows = names.filter((name) => name.includes(search)).map((name) => ({ name, value: attributeOf(item, name) }));
  return html`<${Dialog} title="View item" wide onClose=${onClose}>
    <div class="stack item-viewer">
      <div class="row"><${CopyButton} text=${() => JSON.stringify(item, null, 2)}>Copy as DynamoDB JSON<//></div>
      ${
        names.length > pageSize &&
        html`<input type="search" aria-label="Find an attribute" placeholder="Find an attribute" value=${search}
          onInput=${onValue(setSearch)} />`
      }
      <${DataTable} label="Attributes" columns=${columns} rows=${rows} rowKey="name" pageSize=${pageSize} empty="No attributes." />
    </div>
  <//>`;
}
