import { useLayoutEffect, useRef } from "../../lib/preact.js";

/** Lets the user stop work that takes many requests. It also stops when its component goes, as at a sign-out. */
export function useStop() {
  const controller = useRef(/** @type {AbortController | undefined} */ (undefined));
  const stop = () => controller.current?.abort();
  useLayoutEffect(() => stop, []);
  /** Stops the previous work, and returns the signal of the next. */
  const begin = () => {
    stop();
    controller.current = new AbortController();
    return controller.current.signal;
  };
  return { begin, stop };
}
