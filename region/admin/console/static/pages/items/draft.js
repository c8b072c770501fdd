// The text being edited, and its lossless conversion to and from an item.

import { invisibleWarning } from "../../lib/invisible.js";
import {
  attributeOf,
  differingNames,
  escapeHidden,
  isVector,
  keyNames,
  nameText,
  quote,
  typeOf,
} from "../../lib/item.js";
import { checkValue, keyType, parseItem, parseJSON } from "./validate.js";

/** @import { AttributeValue, Item, TableDescription } from "../../lib/types.js" */

/**
 * One attribute of the form. An escaped row holds a string in JSON syntax.
 * @typedef {{id: number, name: string, type: string, text: string, escaped?: boolean, key?: boolean, added?: boolean}} Row
 * @typedef {{rows: Row[], json?: undefined} | {json: string, rows?: undefined}} Draft
 */

let lastID = 0;

/** @returns {Row} */
export const newRow = () => ({ id: ++lastID, name: "", type: "S", text: "", added: true });

/**
 * Reports whether a text area would change a string or hide part of it. It turns CR LF into LF.
 * @param {string} text
 */
function needsEscapes(text) {
  const rest = text.replace(/[\n\t]/g, "");
  return escapeHidden(rest) !== rest;
}

/**
 * Writes JSON with one member on each line if it is long, and deeper levels likewise.
 * @param {unknown} value
 * @param {string} indent
 * @returns {string}
 */
function layout(value, indent = "") {
  const line = JSON.stringify(value);
  if (typeof value !== "object" || value === null) return line;
  const array = Array.isArray(value);
  const inline = line.length <= 60 || (!array && Object.keys(value).length === 1 && indent !== "");
  const inner = inline ? indent : `${indent}  `;
  const members = Object.entries(value).map(
    ([name, v]) => (array ? "" : `${JSON.stringify(name)}: `) + layout(v, inner),
  );
  const body = inline ? members.join(", ") : `\n${inner}${members.join(`,\n${inner}`)}\n${indent}`;
  return array ? `[${body}]` : `{${body}}`;
}

/**
 * @param {string} name
 * @param {AttributeValue} value
 * @returns {Row}
 */
function toRow(name, value) {
  const row = { id: ++lastID, name, type: typeOf(value) };
  if (value.S !== undefined && needsEscapes(value.S)) return { ...row, text: quote(value.S), escaped: true };
  if (value.NULL) return { ...row, text: "" };
  return { ...row, text: value.S ?? value.N ?? value.B ?? escapeHidden(layout(Object.values(value)[0])) };
}

/**
 * Returns the value of a row, or throws an Error that says what is wrong with it.
 * @param {Pick<Row, "name" | "type" | "text" | "escaped">} row
 * @returns {AttributeValue}
 */
export function rowValue({ name, type, text, escaped }) {
  if (type === "NULL") return { NULL: true };
  if (type === "S" && !escaped) return checkValue({ S: text }, name);
  if (type === "N" || type === "B") return checkValue({ [type]: text.trim() }, name);
  return checkValue({ [type]: parseJSON(text, name) }, name);
}

/**
 * Returns the attributes of an item, keys first and the others by name. Vectors come last, where they hide nothing.
 * @param {TableDescription} table
 * @param {Item} item
 * @returns {[string, AttributeValue][]}
 */
function ordered(table, item) {
  const keys = keyNames(table);
  /** @param {string} name */
  const rank = (name) => (keys.includes(name) ? keys.indexOf(name) : keys.length + Number(isVector(item[name])));
  return Object.entries(item).sort(([a], [b]) => rank(a) - rank(b) || (a < b ? -1 : 1));
}

/**
 * Returns an item as a form. Missing key attributes get empty rows.
 * @param {TableDescription} table
 * @param {Item} item
 * @returns {Draft}
 */
export function formDraft(table, item) {
  const keys = keyNames(table);
  const blank = Object.fromEntries(keys.map((name) => [name, { [keyType(table, name)]: "" }]));
  const rows = ordered(table, { ...blank, ...item }).map(([name, value]) => ({
    ...toRow(name, value),
    key: keys.includes(name) && typeOf(value) === keyType(table, name),
  }));
  return { rows };
}

/**
 * Returns an item as DynamoDB JSON.
 * @param {TableDescription} table
 * @param {Item} item
 * @returns {Draft}
 */
export function jsonDraft(table, item) {
  const lines = ordered(table, item).map(([name, value]) => `  ${JSON.stringify(name)}: ${layout(value, "  ")}`);
  return { json: escapeHidden(`{\n${lines.join(",\n")}\n}`) };
}

/**
 * Returns the item of a draft, or throws an Error that says what is wrong with it.
 * @param {Draft} draft
 * @returns {Item}
 */
export function draftItem(draft) {
  if (!draft.rows) return parseItem(draft.json);
  /** @type {Map<string, AttributeValue>} */
  const attributes = new Map();
  for (const row of draft.rows) {
    if (row.name === "") throw new Error("An attribute has no name.");
    if (attributes.has(row.name)) throw new Error(`The item has the name ${quote(row.name)} twice.`);
    attributes.set(row.name, rowValue(row));
  }
  return Object.fromEntries(attributes);
}

/**
 * Returns warnings about what cannot be seen in the values of keys and in the names that the user has added.
 * @param {string[]} keys
 * @param {Item | null} before
 * @param {Draft} draft
 * @param {Item | null} after the item of the draft, if it is valid
 */
export function draftWarnings(keys, before, draft, after) {
  /** @type {[string, string | undefined][]} */
  const strings = after
    ? Object.entries(after).map(([name, value]) => [name, value.S])
    : (draft.rows ?? []).map((row) => [row.name, row.type === "S" ? row.text : undefined]);
  const warnings = strings.flatMap(([name, text = ""]) => [
    [`Value of the key ${nameText(name)}`, keys.includes(name) && invisibleWarning(text)],
    [`Name ${quote(name)}`, !attributeOf(before, name) && invisibleWarning(name)],
  ]);
  return warnings
    .filter(([, warning]) => warning)
    .slice(0, 3)
    .map((parts) => parts.join(": "));
}

/**
 * Converts a draft between the form and JSON. A key that is not filled in yet is no obstacle.
 * @param {TableDescription} table
 * @param {Draft} draft
 * @returns {Draft}
 */
export function otherView(table, draft) {
  if (!draft.rows) {
    const parsed = parseJSON(draft.json, "The item");
    const blank = Object.entries(parsed ?? {}).filter(
      ([name, value]) => keyNames(table).includes(name) && JSON.stringify(value) === '{"N":""}',
    );
    for (const [name] of blank) Reflect.deleteProperty(Object(parsed), name);
    return formDraft(table, parseItem(JSON.stringify(parsed)));
  }
  const blank = draft.rows.filter((row) => row.key && row.text === "");
  const item = draftItem({ rows: draft.rows.filter((row) => !blank.includes(row)) });
  return jsonDraft(table, { ...Object.fromEntries(blank.map((row) => [row.name, { [row.type]: "" }])), ...item });
}

/**
 * Applies the changes from before to after to another version of the item.
 * @param {Item} before
 * @param {Item} after
 * @param {Item} current
 * @returns {Item}
 */
export function applyChanges(before, after, current) {
  const merged = new Map(Object.entries(current));
  for (const name of differingNames(before, after)) {
    const value = attributeOf(after, name);
    if (value) merged.set(name, value);
    else merged.delete(name);
  }
  return Object.fromEntries(merged);
}
