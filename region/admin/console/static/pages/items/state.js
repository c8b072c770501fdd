// The state of the item editor, and the writes that it makes.

import { dynamodb } from "../../lib/api.js";
import { conditionFailed, differingNames, keyOf, replaceItem, writeDeadline } from "../../lib/item.js";
import { useMemo, useRef, useState } from "../../lib/preact.js";
import { outcomeUnknown } from "../../lib/repeat.js";
import { applyChanges, draftItem, formDraft, jsonDraft, otherView } from "./draft.js";
import { checkKey, messageOf } from "./validate.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */
/** @import { Conflict } from "./conflict.js" */
/** @import { Draft } from "./draft.js" */

/**
 * Reads a whole item consistently. A row of an index may be a projection, or stale.
 * @param {TableDescription} table
 * @param {Item} item
 * @param {{region: string, signal?: AbortSignal}} options
 * @returns {Promise<Item | null>}
 */
export async function readItem(table, item, options) {
  const input = { TableName: table.TableName, Key: keyOf(table, item), ConsistentRead: true };
  /** @type {{Item?: Item}} */
  const output = await dynamodb("GetItem", input, options);
  return output.Item ?? null;
}

/**
 * Holds the text being edited and the item that it started from.
 * @param {TableDescription} table
 * @param {Item | null} item null for a new one
 * @param {Draft} [resumed] an edit of item that was interrupted
 */
export function useDraft(table, item, resumed) {
  const [before, setBefore] = useState(item);
  const [draft, setDraft] = useState(() => resumed ?? formDraft(table, item ?? {}));
  const [touched, setTouched] = useState(resumed !== undefined);
  const { after, invalid } = useMemo(() => {
    try {
      const after = draftItem(draft);
      checkKey(table, after);
      return { after, invalid: "" };
    } catch (error) {
      return { after: null, invalid: messageOf(error) };
    }
  }, [table, draft]);
  const changed = useMemo(() => !after || differingNames(before, after).length > 0, [before, after]);
  return {
    before,
    draft,
    after,
    invalid,
    changed,
    unsaved: touched && changed,
    /** @param {Draft} next */
    edit: (next) => {
      setDraft(next);
      setTouched(true);
    },
    /** Throws if the text cannot be converted. */
    switchView: () => setDraft(otherView(table, draft)),
    /** Makes the draft an edit of another version of the item. */
    rebase: setBefore,
    /** @param {Item} current */
    reset: (current) => {
      setBefore(current);
      setDraft((draft.rows ? formDraft : jsonDraft)(table, current));
      setTouched(false);
    },
  };
}

/**
 * A conditional write, and the version of the item that the user had in the editor. Null means no item.
 * @typedef {{expected: Item | null, wanted: Item | null, after: Item | null}} Write
 */

/**
 * Reports whether an item is as a write leaves it. An update leaves alone what it does not change.
 * @param {Write} write
 * @param {Item | null} current
 */
function applied({ expected, wanted }, current) {
  if (!wanted || !current) return wanted === current;
  const differing = differingNames(wanted, current);
  if (!expected) return differing.length === 0;
  const changed = new Set(differingNames(expected, wanted));
  return !differing.some((name) => changed.has(name));
}

/**
 * Makes conditional writes and keeps the outcome of the last one.
 * @param {TableDescription} table
 * @param {string} region
 * @param {(item: Item) => void} onApplied is told that a write whose response was lost has saved this item
 * @param {(message: string) => void} onDone
 */
export function useWrites(table, region, onApplied, onDone) {
  const [outcome, setOutcome] = useState(/** @type {{busy?: boolean, conflict?: Conflict, error?: unknown}} */ ({}));
  const running = useRef(false);
  const attempted = useRef(false);
  // The last write that may or may not have been applied.
  const lost = useRef(/** @type {Write | undefined} */ (undefined));
  /** @param {Item} item */
  const read = (item) => readItem(table, item, { region, signal: writeDeadline() });
  /**
   * @param {Write} write
   * @returns {Promise<boolean>} whether the condition held
   */
  const attempt = async (write) => {
    const { expected, wanted } = write;
    // No condition detects an added attribute, so a delete looks at the item once more.
    if (expected && !wanted && differingNames(expected, await read(expected)).length > 0) return false;
    try {
      await replaceItem(table, expected, wanted, { region });
      return true;
    } catch (error) {
      if (conditionFailed(error)) return false;
      if (outcomeUnknown(error)) lost.current = write;
      throw error;
    }
  };
  /**
   * Returns the version of an item that a lost write has saved, if there is one.
   * @param {Item} subject
   */
  const recover = async (subject) => {
    const write = lost.current;
    if (!write?.after || differingNames(keyOf(table, write.after), keyOf(table, subject)).length > 0) return undefined;
    // A user who may only write can still try again.
    const current = await read(subject).catch((error) => (error.denied ? null : Promise.reject(error)));
    if (!applied(write, current)) return undefined;
    lost.current = undefined;
    onApplied(write.after);
    return write.after;
  };
  /**
   * @param {Item} subject
   * @param {Item | null} before
   * @param {Item | null} after
   * @param {Item | null} base
   */
  const change = async (subject, before, after, base) => {
    const write = {
      expected: base,
      wanted: before && after && base ? applyChanges(before, after, base) : after,
      after,
    };
    const done = after ? "Item saved." : "Item deleted.";
    if (await attempt(write)) return onDone(done);
    const current = await read(subject).catch((error) => {
      const cause = lost.current
        ? "The item has changed, perhaps by your earlier attempt"
        : "Nothing was written, because the item has changed";
      throw new Error(`${cause}. Reading it failed: ${messageOf(error)}`);
    });
    if (!applied(write, current)) {
      lost.current = undefined;
      return setOutcome({ conflict: { before, after, current } });
    }
    // A browser or a proxy can repeat a request without telling the page.
    if (lost.current) return onDone(done);
    onDone(after ? "Item saved. It already had these values." : "The item was already deleted.");
  };
  /**
   * Makes the change from before to after, on the item `base` if it is given.
   * @param {Item | null} before
   * @param {Item | null} after
   * @param {Item | null} [base]
   */
  const write = async (before, after, base = before) => {
    const subject = after ?? before;
    if (running.current || !subject) return;
    running.current = attempted.current = true;
    setOutcome({ busy: true });
    try {
      const saved = await recover(subject);
      await change(subject, saved ?? before, after, saved ?? base);
    } catch (error) {
      setOutcome({ error });
    } finally {
      running.current = false;
    }
  };
  const unknown = lost.current !== undefined;
  return { ...outcome, write, unknown, attempted: attempted.current, clear: () => setOutcome({}) };
}
