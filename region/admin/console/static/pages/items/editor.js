// The dialog that creates, edits and deletes one item.

import { attributeOf, differingNames, keyNames, keyOf, valueText } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useEffect, useLayoutEffect, useMemo, useState } from "../../lib/preact.js";
import { confirm, Dialog, discardQuestion, ErrorNotice, Notice, toast } from "../../lib/ui.js";
import { ConflictView } from "./conflict.js";
import { draftWarnings } from "./draft.js";
import { AttributeForm, onValue } from "./form.js";
import { AttributeSources } from "./sources.js";
import { readItem, useDraft, useWrites } from "./state.js";
import { messageOf } from "./validate.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */
/** @import { Draft, Row } from "./draft.js" */

/**
 * onClose is told whether the list of items may be out of date.
 * @typedef {{table: TableDescription, region: string, kept: import("./unsaved.js").UnsavedEdit,
 *   onClose: (changed: boolean) => void}} EditorProps
 */

/**
 * @param {TableDescription} table
 * @param {Item} item
 * @param {number} [maxLength] of each attribute
 */
export function describeKey(table, item, maxLength = 60) {
  return keyNames(table)
    .map((name) => valueText(attributeOf(item, name), maxLength))
    .join(", ");
}

/**
 * Makes the browser ask before it reloads or closes the page.
 * @param {boolean} unsaved
 */
function useUnloadWarning(unsaved) {
  useEffect(() => {
    if (!unsaved) return;
    /** @param {Event} event */
    const warn = (event) => event.preventDefault();
    window.addEventListener("beforeunload", warn);
    return () => window.removeEventListener("beforeunload", warn);
  }, [unsaved]);
}

/**
 * @param {{draft: Draft, keys: string[], onChange: (draft: Draft) => void, onSwitch: () => void}} props
 */
function DraftView({ draft, keys, onChange, onSwitch }) {
  /**
   * @param {string} title
   * @param {boolean} active
   */
  const tab = (title, active) =>
    html`<button type="button" aria-pressed=${active} onClick=${active ? undefined : onSwitch}>${title}</button>`;
  return html`
    <div class="item-views" role="group" aria-label="View">${tab("Form", !!draft.rows)}${tab("DynamoDB JSON", !draft.rows)}</div>
    ${
      draft.rows
        ? html`<${AttributeForm} rows=${draft.rows} keys=${keys} onChange=${(/** @type {Row[]} */ rows) => onChange({ rows })} />`
        : html`<textarea class="mono item-json" aria-label="Item as DynamoDB JSON" rows="18" spellcheck=${false}
            autocapitalize="off" value=${draft.json} onInput=${onValue((json) => onChange({ json }))} />`
    }`;
}

/**
 * @param {EditorProps & {item: Item | null, resumed?: Draft}} props
 */
export function Editor({ table, region, item, resumed, kept, onClose }) {
  const editing = useDraft(table, item, resumed);
  const { before, after, draft, unsaved } = editing;
  useLayoutEffect(() => kept.set(unsaved ? { region, before, draft } : undefined), [unsaved, before, draft]);
  const writes = useWrites(table, region, editing.rebase, (message) => {
    toast(message);
    onClose(true);
  });
  const [problem, setProblem] = useState("");
  const keys = table.AttributeDefinitions.map((attribute) => attribute.AttributeName);
  const warnings = useMemo(() => draftWarnings(keys, before, draft, after), [before, draft]);
  // Going back to the old values is a change too, if a write may have replaced them.
  const changed = editing.changed || writes.unknown;
  useUnloadWarning(unsaved);
  /** @type {(a: Item | null, b: Item | null) => boolean} */
  const otherKey = (a, b) => !!a && !!b && differingNames(keyOf(table, a), keyOf(table, b)).length > 0;
  const copy = otherKey(before, after);
  const { conflict: refused, busy = false } = writes;
  const conflict = refused && !otherKey(refused.after, after) ? refused : undefined;
  const close = async () => {
    if (!busy && (!unsaved || (await confirm(discardQuestion)))) onClose(writes.attempted);
  };
  /** @param {Item | null} [base] */
  const save = (base) => {
    setProblem(editing.invalid);
    if (after) writes.write(copy ? null : before, after, base);
  };
  const remove = async () => {
    const body = `The item ${describeKey(table, before ?? {})} will be deleted from ${table.TableName}.`;
    if (!busy && (await confirm({ title: "Delete this item?", body, action: "Delete", danger: true })))
      writes.write(before, null);
  };
  const override = () => (conflict?.after ? save(conflict.current) : writes.write(before, null, conflict?.current));
  const loadCurrent = async () => {
    if (!conflict?.current || (unsaved && !(await confirm(discardQuestion)))) return;
    editing.reset(conflict.current);
    writes.clear();
  };
  const switchView = () => {
    try {
      editing.switchView();
      setProblem("");
    } catch (error) {
      setProblem(messageOf(error));
    }
  };
  /** @param {Draft} next */
  const edit = (next) => {
    editing.edit(next);
    setProblem("");
  };
  return html`<${Dialog} title=${`${before ? "Edit" : "Create"} item in ${region}`} wide onClose=${close}>
    <div class="stack item-editor">
      ${conflict && html`<${ConflictView} conflict=${conflict} busy=${busy} onOverride=${override} onLoad=${loadCurrent} />`}
      <fieldset class="stack" disabled=${busy}><${DraftView} draft=${draft} keys=${keys} onChange=${edit} onSwitch=${switchView} /></fieldset>
      ${before && html`<${AttributeSources} table=${table} region=${region} item=${before} />`}
      <div class="stack item-footer">
        ${copy && html`<${Notice} tone="warn">A key cannot be changed. Saving creates a new item and keeps the original.<//>`}
        ${warnings.map((warning) => html`<${Notice} tone="warn">${warning}<//>`)}
        ${problem && html`<${Notice} tone="bad">${problem}<//>`}
        ${
          writes.unknown &&
          html`<${Notice} tone="warn">The outcome of the write is unknown. It is conditional, so it is safe to try again.<//>`
        }
        <${ErrorNotice} error=${writes.error} />
        <div class="row">
          ${before && html`<button type="button" class="danger item-delete" aria-disabled=${busy} onClick=${remove}>Delete item</button>`}
          <button type="button" disabled=${busy} onClick=${close}>Cancel</button>
          <button type="button" class="primary" aria-disabled=${busy || !changed} onClick=${() => changed && save()}>
            ${copy ? "Save as a new item" : "Save"}
          </button>
        </div>
      </div>
    </div>
  <//>`;
}

/**
 * Opens the item with this key, or a new item if the key is null.
 * @param {EditorProps & {itemKey: Item | null}} props
 */
export function ItemDialog({ itemKey, ...props }) {
  const { table, region, onClose } = props;
  const { data, error } = useLoad(
    async (signal) => ({ item: itemKey && (await readItem(table, itemKey, { region, signal })) }),
    [itemKey, region],
  );
  if (!itemKey || data?.item) return html`<${Editor} item=${data?.item ?? null} ...${props} />`;
  let content = html`<p class="muted">Loading…</p>`;
  if (data)
    content = html`<${Notice} tone="warn">This item no longer exists. Close the dialog to refresh the list.<//>`;
  if (error) content = html`<${ErrorNotice} error=${error} />`;
  return html`<${Dialog} title="Open item" onClose=${() => onClose(!!data)}>${content}<//>`;
}
