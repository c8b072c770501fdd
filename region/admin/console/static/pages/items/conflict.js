// Shows a write that was refused because the item had changed, and the ways to go on.

import { attributeOf, differingNames, nameText, ValueView } from "../../lib/item.js";
import { html, useLayoutEffect, useRef } from "../../lib/preact.js";
import { Badge, DataTable, Notice } from "../../lib/ui.js";

/** @import { Item } from "../../lib/types.js" */

/**
 * The item as it was read, as the user wanted it and as it is now. Null means no item.
 * @typedef {{before: Item | null, after: Item | null, current: Item | null}} Conflict
 */

/**
 * Returns what happened and the label of the button that writes nevertheless.
 * @param {Conflict} conflict
 * @returns {[string, string]}
 */
function explain({ before, after, current }) {
  if (!current) return ["Not saved: the item was deleted after you opened it.", "Create it again"];
  if (!after) return ["Not deleted: the item changed after you opened it.", "Delete anyway"];
  if (!before) return ["Not saved: an item with this key already exists.", "Replace the existing item"];
  return [
    "Not saved: the item changed after you opened it. Saving anyway overwrites only the attributes that you edited.",
    "Save anyway",
  ];
}

/**
 * @param {{conflict: Conflict, busy: boolean, onOverride: () => void, onLoad: () => void}} props
 */
export function ConflictView({ conflict, busy, onOverride, onLoad }) {
  const { before, after, current } = conflict;
  const [text, override] = explain(conflict);
  const section = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => section.current?.focus(), [conflict]);
  const edited = new Set(before && after ? differingNames(before, after) : []);
  const changed = current ? differingNames(before ?? after, current) : [];
  const names = [...changed.filter((name) => edited.has(name)), ...changed.filter((name) => !edited.has(name))];
  /**
   * @param {string} title
   * @param {Item | null} item
   */
  const column = (title, item) =>
    item
      ? [{ title, cell: (/** @type {string} */ name) => html`<${ValueView} value=${attributeOf(item, name)} />` }]
      : [];
  /** @param {string} name */
  const nameCell = (name) =>
    html`<span class="mono item-value">${nameText(name)}</span> ${edited.has(name) && html`<${Badge} tone="warn">Both changed<//>`}`;
  const columns = [
    { title: "Attribute", cell: nameCell },
    ...column("When opened", before),
    ...column("Now", current),
    ...column("Yours", after).map(({ title, cell }) => ({
      title,
      cell: (/** @type {string} */ name) =>
        before && !edited.has(name) ? html`<span class="muted">not edited</span>` : cell(name),
    })),
  ];
  return html`<section class="stack item-conflict" aria-label="Concurrent change" tabindex="-1" ref=${section}>
    <${Notice} tone="warn">${text}<//>
    ${
      current &&
      html`<${DataTable} label="Changed attributes" columns=${columns} rows=${names} pageSize=${10}
        empty=${before ? "The item has since been changed back." : "The existing item has the same attributes."} />`
    }
    <div class="row">
      <button type="button" class="danger" disabled=${busy} onClick=${onOverride}>${override}</button>
      ${current && html`<button type="button" disabled=${busy} onClick=${onLoad}>Load the current item</button>`}
    </div>
  </section>`;
}
