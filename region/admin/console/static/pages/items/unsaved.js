// Keeps unsaved edits in memory. The Back button and credentials that expire remove the editor
// without asking, so it opens again when the same user returns to the table's items.

import { userMemory } from "../../lib/session.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */
/** @typedef {{region: string, before: Item | null, draft: import("./draft.js").Draft}} Edit */

/**
 * Returns the place of the signed-in user's edit in a table.
 * @param {TableDescription} table
 */
export function unsavedEdit(table) {
  /** @type {Map<string, Edit>} */
  const edits = userMemory();
  const id = `edit ${table.TableId}`;
  return {
    get: () => edits.get(id),
    /** @param {Edit | undefined} edit */
    set: (edit) => {
      if (edit) edits.set(id, edit);
      else edits.delete(id);
    },
  };
}

/** @typedef {ReturnType<typeof unsavedEdit>} UnsavedEdit */
