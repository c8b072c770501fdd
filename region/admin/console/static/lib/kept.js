// State that outlives its page, so that the Back button and a change of tab find it again.

import { useLayoutEffect, useMemo, useState } from "./preact.js";
import { userMemory } from "./session.js";

/**
 * Is useState, with a value that stays in memory until the user signs out.
 * @template T
 * @param {string} id must not change while the component is mounted
 * @param {(kept: T | undefined) => T} initial
 */
export function useKept(id, initial) {
  /** @type {Map<string, T>} */
  const store = useMemo(() => userMemory(), []);
  const state = useState(() => initial(store.get(id)));
  useLayoutEffect(() => void store.set(id, state[0]), [state[0]]);
  return state;
}
