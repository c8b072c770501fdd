import htm from "../vendor/htm.js";
import { h, options } from "../vendor/preact.js";

export { render } from "../vendor/preact.js";
export {
  useCallback,
  useEffect,
  useErrorBoundary,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from "../vendor/preact-hooks.js";

/** @typedef {import("../vendor/preact.js").VNode | import("../vendor/preact.js").VNode[]} VNode */
/** @typedef {import("../vendor/preact.js").ComponentChildren} Children */

/** @type {(strings: TemplateStringsArray, ...values: unknown[]) => VNode} */
export const html = htm.bind(h);

/** Characters that are invisible or reorder the text around them, other than white space. */
const controls = /(?![\t\n\r])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\u200b\u2060\ufeff]/gu;

/** Writes all of text in the escapes of JSON. @param {string} text */
export const escapeAll = (text) => text.replace(/./gs, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * Replaces control characters by the escapes of JSON.
 * @param {string} text
 * @returns {string}
 */
export function printable(text) {
  return text.replace(controls, escapeAll);
}

// Every text node and tooltip passes here, so no page can forget to escape a user's text. The values of
// form controls are data, and stay as they are.
options.vnode = (vnode) => {
  const node = /** @type {{type: unknown, props: string | {title?: unknown}}} */ (vnode);
  if (typeof node.props === "string") {
    node.props = printable(node.props);
  } else if (typeof node.type === "string" && typeof node.props.title === "string") {
    node.props.title = printable(node.props.title);
  }
};
