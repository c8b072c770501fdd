// Compares a conflict's loser with the current item, and writes the loser back.

import { ApiError, config, dynamodb } from "../../lib/api.js";
import { count, duration, time } from "../../lib/format.js";
import { attributeOf, differingNames, nameText, replaceItem, ValueView } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useEffect, useMemo, useRef, useState } from "../../lib/preact.js";
import { outcomeUnknown } from "../../lib/repeat.js";
import { Badge, confirm, ErrorNotice, Notice, Panel, toast, useAction } from "../../lib/ui.js";
import { nameList, summary } from "./list.js";

/** @typedef {import("../../lib/types.js").Item} Item */
/** @typedef {import("../../lib/types.js").TableDescription} TableDescription */
/** @typedef {import("./log.js").Conflict} Conflict */
/** @typedef {{item: Item | null, region: string, readAt: Date, hasWinner: boolean}} Current hasWinner: the winner is known to have reached region */

const attributesPerPage = 50;
const remoteTimeout = 5000;

class ItemChanged extends Error {}

/**
 * @param {string} table
 * @param {Item} key
 * @param {{region: string, signal?: AbortSignal}} options
 * @returns {Promise<Item | null>}
 */
async function getItem(table, key, options) {
  const output = await dynamodb("GetItem", { TableName: table, Key: key, ConsistentRead: true }, options);
  return output.Item ?? null;
}

/**
 * Reads the item, if possible in a region that the winner has reached.
 * @param {string} table
 * @param {Conflict} conflict
 * @param {boolean} arrived whether the winner is known to have reached this region
 * @param {AbortSignal} signal
 * @returns {Promise<Current>}
 */
async function readCurrent(table, conflict, arrived, signal) {
  /** @type {(region: string, hasWinner: boolean, signal: AbortSignal) => Promise<Current>} */
  const read = async (region, hasWinner, signal) => {
    const item = await getItem(table, conflict.key, { region, signal });
    return { item, region, readAt: new Date(), hasWinner };
  };
  if (!arrived && config.routing) {
    try {
      return await read(conflict.won.region, true, AbortSignal.any([signal, AbortSignal.timeout(remoteTimeout)]));
    } catch {
      // The local item is shown instead, with a warning.
    }
  }
  return read(config.region, arrived, signal);
}

/**
 * Returns the item that a write-back leaves. It keeps the attributes that were not lost. It also keeps
 * counters, because assigning one would discard the increments that did count.
 * @param {Conflict} conflict
 * @param {Item | null} current
 * @returns {Item | null}
 */
function restoredItem({ key, item: loser, attributes, counters = [] }, current) {
  if (!attributes && !(loser && current)) return loser;
  const restored = new Map(Object.entries(current ?? key));
  for (const name of attributes ?? differingNames(current, loser)) {
    if (counters.includes(name)) continue;
    const value = attributeOf(loser, name);
    if (value) restored.set(name, value);
    else restored.delete(name);
  }
  return current || restored.size > Object.keys(key).length ? Object.fromEntries(restored) : null;
}

/** @param {{name: string, winner: Item | null, loser: Item | null, differs: boolean, isKey: boolean}} props */
function AttributeRow({ name, winner, loser, differs, isKey }) {
  const values = [attributeOf(winner, name), attributeOf(loser, name)];
  const mark = !values[0] ? "− only in loser" : !values[1] ? "+ only in current" : "≠ differs";
  return html`<tr class=${differs ? "differs" : ""}>
    <th scope="row">
      <span class="mono">${nameText(name)}</span>${" "}
      ${isKey && html`<${Badge} tone="neutral">key<//>`} ${differs && html`<${Badge} tone="warn">${mark}<//>`}
    </th>
    ${values.map((value, i) =>
      value
        ? html`<td class=${i === 0 ? "winner" : "loser"}><${ValueView} value=${value} /></td>`
        : html`<td class="muted"><em>absent</em></td>`,
    )}
  </tr>`;
}

/** @param {{conflict: Conflict, current: Current}} props */
function Sides({ conflict, current }) {
  const { key, won, lost, item: loser, attributes } = conflict;
  const differing = useMemo(() => new Set(differingNames(current.item, loser)), [current.item, loser]);
  const [limit, setLimit] = useState(attributesPerPage);
  const names = [...new Set([...Object.keys(key), ...(attributes ?? [...differing, ...Object.keys(loser ?? {})])])];
  return html`<table class="conflict-sides" aria-label="Attributes of winner and loser">
      <thead>
        <tr>
          <th scope="col" class="name-head">Attribute</th>
          <th scope="col" class="winner">
            <strong>Winner: ${won.region}${current.hasWinner ? "" : " (may not be shown)"}</strong>
            <span>Written ${time(won.at)}, ${duration(Date.parse(won.at) - Date.parse(lost.at))} after the loser</span>
            <span>${current.item ? `Below: the current item in ${current.region}` : html`<b>No item in ${current.region} now</b>`}</span>
          </th>
          <th scope="col" class="loser">
            <strong>Loser: ${lost.region}</strong>
            <span>Written ${time(lost.at)}</span>
            <span>${attributes ? "Below: the lost attributes" : loser ? "Below: the item as it was written" : html`<b>Deleted the item</b>`}</span>
          </th>
        </tr>
      </thead>
      <tbody>
        ${names.slice(0, limit).map(
          (name) => html`<${AttributeRow} key=${name} name=${name} winner=${current.item} loser=${loser}
            differs=${differing.has(name)} isKey=${Object.hasOwn(key, name)} />`,
        )}
      </tbody>
    </table>
    ${
      names.length > limit &&
      html`<div><button type="button" onClick=${() => setLimit(limit * 4)}>
        Show more attributes (${count(names.length - limit)} hidden)
      </button></div>`
    }`;
}

/**
 * Asks, and restores what was lost in the item that is shown. It reports whether it did.
 * @param {TableDescription} table
 * @param {Conflict} conflict
 * @param {Current} current
 */
async function writeBack(table, conflict, current) {
  const restored = restoredItem(conflict, current.item);
  const partial = conflict.attributes || (conflict.counters && current.item);
  const names = differingNames(current.item ?? conflict.key, restored);
  const part = partial ? `only ${nameList(names)} of the item` : "the whole item";
  const effect = restored
    ? `The lost write from ${conflict.lost.region} replaces ${part} ${summary(conflict.key)} in ${current.region}.`
    : `The lost write was a deletion, so the item ${summary(conflict.key)} is deleted in ${current.region}.`;
  const confirmed = await confirm({
    title: restored ? "Write the loser back?" : "Delete the item?",
    body: `${effect} The change replicates to all regions, and the current values are not kept.`,
    action: restored ? "Write back" : "Delete item",
    danger: true,
  });
  if (!confirmed) return false;
  // The write's condition cannot cover an attribute that was added, so the whole item is compared first.
  const options = { region: current.region };
  const now = await getItem(table.TableName, conflict.key, options);
  if (differingNames(now, current.item).length > 0) throw new ItemChanged();
  await replaceItem(table, current.item, restored, options);
  toast(restored ? "The loser was written back." : "The item was deleted.");
  return true;
}

/**
 * @param {{conflict: Conflict, current: Current, busy: boolean, error?: Error,
 *   onWriteBack: () => void, onReload: () => void}} props
 */
function Difference({ conflict, current, busy, error, onWriteBack, onReload }) {
  const nothingToWrite = useMemo(
    () => differingNames(current.item, restoredItem(conflict, current.item)).length === 0,
    [current.item, conflict],
  );
  const disabled = busy || nothingToWrite;
  const counters = conflict.attributes || (conflict.item && current.item) ? conflict.counters : undefined;
  const changed =
    error instanceof ItemChanged || (error instanceof ApiError && error.code === "ConditionalCheckFailedException");
  return html`<div class="stack">
    ${
      !current.hasWinner &&
      html`<${Notice} tone="warn">
        The winning write may not have reached ${current.region} yet, so the current item may be older than the winner.
        Writing back now can cause another conflict.
      <//>`
    }
    ${
      current.hasWinner &&
      nothingToWrite &&
      !counters &&
      !conflict.equal &&
      html`<${Notice} tone="ok">The item now matches the losing write. There is nothing to write back.<//>`
    }
    ${
      conflict.equal &&
      html`<${Notice} tone="warn">
        Both writes left the same ${conflict.attributes ? "values" : "item"}. If they were increments, only one of them counted, and writing the loser back does not repair that.
      <//>`
    }
    ${conflict.attributes && html`<p>Lost attributes: ${nameList(conflict.attributes)}. A write-back changes no others.</p>`}
    ${
      counters &&
      html`<${Notice} tone="warn">
        Counters are not written back: ${nameList(counters)}. The log has the value that the loser saw, not its increments,
        and assigning that would discard those of other regions. Correct a counter with <code>ADD</code>.
      <//>`
    }
    <${Sides} conflict=${conflict} current=${current} />
    <p class="muted">
      The log keeps only the losing write. The winner's side is a consistent read in ${current.region} at${" "}
      ${time(current.readAt)}, and includes any later write or deletion.
    </p>
    ${
      changed
        ? html`<${Notice} tone="bad">
            Nothing was written: the item has changed since this comparison was read. Select “Read again” to see the change.
          <//>`
        : error && html`<${ErrorNotice} error=${error} />`
    }
    ${outcomeUnknown(error) && html`<p>The write may have been applied. Select “Read again” to check.</p>`}
    <div class="row">
      <button type="button" class="primary" aria-disabled=${disabled} onClick=${() => disabled || onWriteBack()}>
        Write the loser back
      </button>
      <button type="button" onClick=${onReload}>Read again</button>
    </div>
  </div>`;
}

/** @param {{table: TableDescription, conflict: Conflict, onClose: () => void}} props */
export function Comparison({ table, conflict, onClose }) {
  // A region records a conflict when it holds both writes.
  const arrived = conflict.won.region === config.region || conflict.recordedIn.includes(config.region);
  // There is no polling: the write-back must be conditional on the item that the user has seen.
  const load = useLoad(
    (signal) => readCurrent(table.TableName, conflict, arrived, signal),
    [conflict.id, conflict.won.version, arrived],
  );
  const action = useAction(async (/** @type {Current} */ current) => {
    if (await writeBack(table, conflict, current)) load.reload();
  });
  const [dismissed, setDismissed] = useState(action.error);
  const error = action.error === dismissed ? undefined : action.error;
  const onReload = () => {
    setDismissed(action.error);
    load.reload();
  };
  const frame = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => frame.current?.focus(), []);
  const close = html`<button type="button" onClick=${onClose}>Close</button>`;
  return html`<div class="conflict-comparison" tabindex="-1" ref=${frame}>
    <${Panel} title="Winner and loser" actions=${close} load=${load}>
      ${(/** @type {Current} */ current) =>
        html`<${Difference} ...${{ conflict, current, error, onReload }} busy=${action.busy || load.loading}
          onWriteBack=${() => action.run(current)} />`}
    <//>
  </div>`;
}
