// Deletes several items, and reports what became of each.

import { count, plural } from "../../lib/format.js";
import { conditionFailed, differingNames, replaceItem, writeDeadline } from "../../lib/item.js";
import { html, useLayoutEffect, useState } from "../../lib/preact.js";
import { outcomeUnknown } from "../../lib/repeat.js";
import { confirm, DataTable, Dialog, Notice, Progress, toast } from "../../lib/ui.js";
import { describeKey } from "./editor.js";
import { readItem } from "./state.js";
import { useStop } from "./stop.js";
import { messageOf } from "./validate.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */

/**
 * @typedef {{table: TableDescription, region: string, items: Item[], projected?: string[]}} Deletion
 *   The items hold only the projected attributes, if they come from such an index.
 * @typedef {{item: Item, state: "Deleted" | "Already deleted" | "Not deleted" | "Unknown", reason?: string}} Outcome
 */

const stopped = "You stopped the deletion.";

/** @param {Deletion} deletion */
export function confirmDeletion({ table, region, items }) {
  const body = html`<p>
      These items will be deleted from ${table.TableName} in ${region}. An item is kept if it has changed since it was read.
    </p>
    <pre class="item-keys" tabindex="0">${items.map((item) => describeKey(table, item, Infinity)).join("\n")}</pre>`;
  return confirm({ title: `Delete ${plural(items.length, "item")}?`, body, action: "Delete", danger: true });
}

/**
 * BatchWriteItem would take no conditions, and need another permission.
 * @param {Deletion} deletion
 * @param {Item} item
 * @param {AbortSignal} signal stops the deletion before its write, which would have an unknown outcome if it were aborted
 * @returns {Promise<Outcome>}
 */
async function deleteItem({ table, region, projected }, item, signal) {
  /** @type {(reason: string) => Outcome} */
  const kept = (reason) => ({ item, state: "Not deleted", reason });
  const read = () => readItem(table, item, { region, signal: writeDeadline() });
  const changed = kept("It has changed since it was read.");
  if (signal.aborted) return kept(stopped);
  try {
    // No condition detects an added attribute.
    const current = await read();
    if (!current) return { item, state: "Already deleted" };
    if (differingNames(item, current).some((name) => projected?.includes(name) ?? true)) return changed;
  } catch (error) {
    return kept(messageOf(error));
  }
  if (signal.aborted) return kept(stopped);
  try {
    await replaceItem(table, item, null, { region });
    return { item, state: "Deleted" };
  } catch (error) {
    if (outcomeUnknown(error)) return { item, state: "Unknown", reason: messageOf(error) };
    if (!conditionFailed(error)) return kept(messageOf(error));
  }
  return read().then(
    (current) => (current ? changed : { item, state: "Already deleted" }),
    () => kept("It has changed or been deleted since it was read."),
  );
}

/** @param {{table: TableDescription, outcomes: Outcome[]}} props */
function Report({ table, outcomes }) {
  const others = outcomes.filter(({ state }) => state !== "Deleted");
  const totals = [...new Set(others.map(({ state }) => state))].map(
    (state) => ` ${state}: ${count(others.filter((other) => other.state === state).length)}.`,
  );
  /** @type {import("../../lib/ui.js").Column<Outcome>[]} */
  const columns = [
    {
      title: "Key",
      cell: ({ item }) => html`<span class="mono item-value">${describeKey(table, item, Infinity)}</span>`,
    },
    { title: "Outcome", cell: ({ state }) => state },
    { title: "Reason", cell: ({ reason }) => html`<span class="item-value">${reason}</span>` },
  ];
  return html`
    <${Notice} tone=${others.some(({ reason }) => reason) ? "warn" : "ok"}>
      Deleted ${count(outcomes.length - others.length)} of ${plural(outcomes.length, "item")}.${totals}
    <//>
    ${others.length > 0 && html`<${DataTable} label="Other outcomes" columns=${columns} rows=${others} empty="" />`}`;
}

/**
 * Starts to delete when it is shown.
 * @param {Deletion & {onClose: () => void}} props
 */
export function DeleteDialog({ onClose, ...deletion }) {
  const { table, region, items } = deletion;
  const [outcomes, setOutcomes] = useState(/** @type {Outcome[]} */ ([]));
  const { begin, stop } = useStop();
  /** @param {AbortSignal} signal */
  const deleteAll = async (signal) => {
    let deleted = 0;
    for (const item of items) {
      const outcome = await deleteItem(deletion, item, signal);
      setOutcomes((earlier) => [...earlier, outcome]);
      if (outcome.state === "Deleted") deleted++;
    }
    // If the user has left the page, the report is gone.
    if (signal.aborted) toast(`The deletion stopped after ${count(deleted)} of ${plural(items.length, "item")}.`);
  };
  useLayoutEffect(() => void deleteAll(begin()), []);
  const done = outcomes.length === items.length;
  const leave = done ? onClose : stop;
  return html`<${Dialog} title=${`Delete items in ${region}`} wide onClose=${leave}>
    ${
      done
        ? html`<${Report} table=${table} outcomes=${outcomes} />`
        : html`<${Progress} label="Deleting" value=${outcomes.length / items.length} />`
    }
    <div class="row dialog-actions"><button type="button" onClick=${leave}>${done ? "Close" : "Stop"}</button></div>
  <//>`;
}
