import { ApiError, now } from "./api.js";
import { useCallback, useLayoutEffect, useMemo, useRef, useState } from "./preact.js";

/**
 * @template T
 * @typedef {object} Load
 * @property {T | undefined} data the latest result, which is kept when a refresh fails
 * @property {Error | undefined} error of the latest attempt
 * @property {boolean} loading during the first load and reload(), but not a periodic refresh
 * @property {number} [updated] when data arrived
 * @property {() => void} reload
 */

const maxIdleRefresh = 30_000;
let lastInput = performance.now();
for (const type of ["pointermove", "pointerdown", "keydown", "wheel", "hashchange", "visibilitychange"]) {
  addEventListener(
    type,
    () => {
      lastInput = performance.now();
    },
    { capture: true, passive: true },
  );
}

/**
 * Returns the least time between refreshes, which grows while nobody uses the tab. Most requests
 * are events in the audit log.
 */
function idleRefresh() {
  return Math.min((performance.now() - lastInput) / 20, maxIdleRefresh);
}

/** @param {unknown} thrown */
export function asError(thrown) {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/**
 * Returns a signal that also ends a request that takes too long.
 * @param {AbortSignal} signal
 * @param {number} ms
 */
export const timeLimited = (signal, ms) => AbortSignal.any([signal, AbortSignal.timeout(ms)]);

/**
 * Loads data, and starts afresh when deps change. With refresh, the next load starts that many
 * milliseconds after the previous one ended, while the tab is visible. An unattended tab refreshes
 * less often, unless the load is steady. A load that refreshes fails after timeout, or else a node that
 * hangs would leave old data looking current.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {unknown[]} deps
 * @param {{refresh?: number, steady?: boolean, timeout?: number}} [options]
 * @returns {Load<T>}
 */
export function useLoad(load, deps, { refresh, steady, timeout = 30_000 } = {}) {
  // The state belongs to deps, so no render sees the data of earlier ones.
  const state = useMemo(
    () => /** @type {Omit<Load<T>, "reload">} */ ({ data: undefined, error: undefined, loading: true }),
    deps,
  );
  const [reloads, setReloads] = useState(0);
  const [attempts, setAttempts] = useState(0);
  const latest = useRef(load);
  latest.current = (signal) => load(refresh ? timeLimited(signal, timeout) : signal);
  const running = useRef(/** @type {AbortController | undefined} */ (undefined));

  const start = useCallback(async () => {
    running.current?.abort();
    const controller = new AbortController();
    running.current = controller;
    let outcome;
    try {
      outcome = { data: await latest.current(controller.signal), error: undefined, updated: now() };
    } catch (thrown) {
      outcome = { error: asError(thrown) };
    }
    if (!controller.signal.aborted) {
      Object.assign(state, outcome, { loading: false });
      setAttempts((n) => n + 1);
    }
  }, [state]);

  useLayoutEffect(() => {
    state.loading = true;
    start();
    return () => running.current?.abort();
  }, [start, reloads]);

  useLayoutEffect(() => {
    // Repeating a denied request would only fill the audit log.
    if (!refresh || state.loading || (state.error instanceof ApiError && state.error.denied)) {
      return;
    }
    const ended = performance.now();
    const timer = setInterval(() => {
      if (!steady && !document.hidden && performance.now() - ended < idleRefresh()) {
        return;
      }
      clearInterval(timer);
      if (document.hidden) {
        document.addEventListener("visibilitychange", start, { once: true });
      } else {
        start();
      }
    }, refresh);
    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", start);
    };
  }, [start, reloads, attempts, refresh, steady]);

  const current = useRef(state);
  current.current = state;
  const reload = useCallback(() => {
    current.current.loading = true;
    setReloads((n) => n + 1);
  }, []);
  return { ...state, reload };
}
