// The attribute of a filter, which is a document path or a name.

import { quote } from "../../lib/item.js";

/** @typedef {(string | number)[]} Path names of attributes and map members, and list indexes */

/**
 * Reports whether a text means something else as a path than as a name.
 * @param {string} text
 */
export const isAmbiguous = (text) => /^"|[.[]/.test(text);

/**
 * Parses a path such as addr.city, tags[0] or hosts."example.com". As in PartiQL, a name may be in
 * double quotes, within which two stand for one. Returns null if the text is not a path.
 * @param {string} text
 * @returns {Path | null}
 */
function parsePath(text) {
  const dotted = `.${text}`;
  const steps = [...dotted.matchAll(/\."((?:[^"]|"")+)"|\.([^".[][^.[]*)|\[(\d{1,9})\]/gy)];
  if (steps.map(([step]) => step).join("") !== dotted) return null;
  return steps.map(([, quoted, bare, index]) => quoted?.replaceAll('""', '"') ?? bare ?? Number(index));
}

/**
 * Returns the path that a condition tests, or null if it is malformed.
 * @param {{name: string, literal?: boolean}} condition
 */
export const pathOf = ({ name, literal }) => (literal || !isAmbiguous(name) ? [name] : parsePath(name));

/** @param {string} text */
export const notAPath = (text) =>
  `${quote(text)} is not a path such as addr.city or tags[0]. If it is the name of an attribute, choose "Exact name".`;

/**
 * Says in words what a path refers to.
 * @param {Path} path
 */
export function describePath(path) {
  const steps = path.map((step, i) => {
    if (typeof step === "number") return `element ${step}`;
    return `the ${i === 0 ? "attribute" : "member"} ${quote(step)}`;
  });
  return steps.reverse().join(" of ");
}
