// The signed-in user. Credentials live in memory and in sessionStorage, which ends with the tab.

/** @typedef {{arn: string, credentials: import("./sigv4.js").Credentials}} Session */

const storageKey = "roundtable.session";

let current = restore();
/** @type {(reason: string) => void} */
let listener = () => {};
/** @type {Map<string | undefined, Map<string, unknown>>} by the user's ARN */
const memories = new Map();

// The Back button can revive a page with its memory, after the user has signed out on a later one.
addEventListener("pageshow", (event) => {
  if (event.persisted && JSON.stringify(restore()) !== JSON.stringify(current)) {
    memories.clear();
    current = undefined;
    listener("");
  }
});

/** @returns {Session | undefined} */
function restore() {
  try {
    const stored = JSON.parse(sessionStorage.getItem(storageKey) ?? "null");
    return typeof stored?.arn === "string" && stored.credentials ? stored : undefined;
  } catch {
    return undefined;
  }
}

export function session() {
  return current;
}

/**
 * @param {Session | undefined} next undefined ends the session
 * @param {string} [reason] why the user was signed out, unless they asked for it
 */
export function setSession(next, reason = "") {
  current = next;
  try {
    if (next) {
      sessionStorage.setItem(storageKey, JSON.stringify(next));
    } else {
      sessionStorage.removeItem(storageKey);
    }
  } catch {
    // Storage is disabled, so the session lasts until the page is reloaded.
  }
  listener(reason);
}

/**
 * Returns the place for what the current user leaves in the tab. It outlasts credentials that expire, but not a sign-out.
 * @template T
 * @returns {Map<string, T>}
 */
export function userMemory() {
  const memory = memories.get(current?.arn) ?? new Map();
  memories.set(current?.arn, memory);
  return memory;
}

export function signOut() {
  memories.delete(current?.arn);
  setSession(undefined);
}

export function expireSession() {
  setSession(undefined, "Your credentials have expired or were revoked. Sign in again.");
}

/** @param {(reason: string) => void} callback replaces the previous one */
export function onSessionChange(callback) {
  listener = callback;
}
