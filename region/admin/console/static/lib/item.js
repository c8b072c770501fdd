// Items in DynamoDB JSON: comparison, display and conditional writes. Numbers stay
// strings throughout, because a JavaScript number holds only 17 of their 38 digits.

import { ApiError, dynamodb } from "./api.js";
import { html, useMemo, useState } from "./preact.js";

/** @import { AttributeValue, Item, TableDescription } from "./types.js" */

/**
 * Returns an attribute of an item. `item[name]` would find `constructor` in every item.
 * @param {Item | null | undefined} item
 * @param {string} name
 * @returns {AttributeValue | undefined}
 */
export function attributeOf(item, name) {
  return item && Object.hasOwn(item, name) ? item[name] : undefined;
}

/**
 * Returns the names of the table's key attributes, partition key first.
 * @param {TableDescription} table
 * @returns {string[]}
 */
export function keyNames(table) {
  return table.KeySchema.map((key) => key.AttributeName);
}

/**
 * Returns the primary key of an item.
 * @param {TableDescription} table
 * @param {Item} item
 * @returns {Item}
 */
export function keyOf(table, item) {
  return Object.fromEntries(
    keyNames(table).flatMap((name) => {
      const value = attributeOf(item, name);
      return value ? [[name, value]] : [];
    }),
  );
}

/**
 * Parses a decimal number into sign × 0.digits × 10^exponent, without leading or trailing
 * zeros. Zero has no digits. Returns null if the text is not a number.
 * @param {string} text
 * @returns {{negative: boolean, digits: string, exponent: number} | null}
 */
export function parseNumber(text) {
  const match = /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/.exec(text);
  if (!match) return null;
  const [, sign, whole = "", fraction = "", exponent = "0"] = match;
  const all = whole + fraction;
  if (all === "") return null;
  const first = all.search(/[1-9]/);
  if (first < 0) return { negative: false, digits: "", exponent: 0 };
  let end = all.length;
  while (all[end - 1] === "0") end--;
  return { negative: sign === "-", digits: all.slice(first, end), exponent: whole.length - first + Number(exponent) };
}

/**
 * Returns a text that is the same for all spellings of a scalar, such as 1.50 and 15e-1.
 * @param {string} type S, N or B
 * @param {string} text
 * @returns {string}
 */
export function canonicalScalar(type, text) {
  if (type === "N") return JSON.stringify(parseNumber(text) ?? text);
  if (type !== "B") return text;
  try {
    return btoa(atob(text));
  } catch {
    return text;
  }
}

/**
 * Returns the type of a value, such as S or NS.
 * @param {AttributeValue} value
 * @returns {string}
 */
export function typeOf(value) {
  return Object.keys(value)[0] ?? "";
}

/**
 * Reports whether a value is a list of more numbers than anyone reads, such as an embedding.
 * @param {AttributeValue | undefined} value
 * @returns {value is {L: AttributeValue[]}}
 */
export function isVector(value) {
  return value?.L !== undefined && value.L.length >= 32 && value.L.every((element) => element.N !== undefined);
}

/**
 * Reports whether two values are equal as DynamoDB compares them. Two absent values are equal.
 * @param {AttributeValue | undefined} a
 * @param {AttributeValue | undefined} b
 * @returns {boolean}
 */
export function sameValue(a, b) {
  if (!a || !b) return !a && !b;
  const type = typeOf(a);
  if (type !== typeOf(b)) return false;
  if (a.M && b.M) return differingNames(a.M, b.M).length === 0;
  if (a.L && b.L) return a.L.length === b.L.length && a.L.every((element, i) => sameValue(element, b.L?.[i]));
  if (type === "BOOL" || type === "NULL") return a.BOOL === b.BOOL;
  const [left, right] = [a, b].map((value) => {
    const members = value.SS ?? value.NS ?? value.BS ?? [value.S ?? value.N ?? value.B ?? ""];
    return new Set(members.map((member) => canonicalScalar(type.charAt(0), member)));
  });
  return left.size === right.size && [...left].every((member) => right.has(member));
}

/**
 * Returns the sorted names of the attributes that differ or that only one item has.
 * @param {Item | null | undefined} a
 * @param {Item | null | undefined} b
 * @returns {string[]}
 */
export function differingNames(a, b) {
  const names = new Set([...Object.keys(a ?? {}), ...Object.keys(b ?? {})]);
  return [...names].filter((name) => !sameValue(attributeOf(a, name), attributeOf(b, name))).sort();
}

/** Characters that are invisible, break a line or reorder the text around them. */
const hidden = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\u200b\u2060\ufeff]/gu;

/**
 * Replaces the hidden characters in JSON text, other than its line breaks, by escapes.
 * @param {string} json
 * @returns {string}
 */
export function escapeHidden(json) {
  return json.replace(hidden, (c) => (c === "\n" ? c : `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`));
}

/**
 * Quotes a string so that every character of it is visible.
 * @param {string} text
 * @returns {string}
 */
export function quote(text) {
  return escapeHidden(JSON.stringify(text));
}

/**
 * Returns an attribute name for display, quoted only if it would be misread otherwise.
 * @param {string} name
 * @returns {string}
 */
export function nameText(name) {
  return name.search(hidden) >= 0 || name.trim() !== name ? quote(name) : name;
}

/**
 * Yields the text of a value in pieces, so that a caller can stop early in a large one.
 * @param {AttributeValue} value
 * @param {number} limit characters of a string that the caller may use
 * @param {string | null} indent of the current line; null writes a single line
 * @returns {Generator<string>}
 */
function* pieces(value, limit, indent) {
  if (value.S !== undefined) return yield quote(value.S.slice(0, limit));
  if (value.N !== undefined) return yield value.N;
  if (value.B !== undefined) return yield `base64(${value.B.slice(0, limit)})`;
  if (value.BOOL !== undefined) return yield String(value.BOOL);
  if (value.NULL) return yield "null";
  const names = value.M && Object.keys(value.M).sort();
  /** @type {AttributeValue[]} */
  const members =
    names?.map((name) => attributeOf(value.M, name) ?? {}) ??
    value.L ??
    value.SS?.map((S) => ({ S })) ??
    value.NS?.map((N) => ({ N })) ??
    value.BS?.map((B) => ({ B })) ??
    [];
  const [open, close] = value.M ? ["{", "}"] : value.L ? ["[", "]"] : ["<<", ">>"];
  const inner = indent === null ? null : `${indent}  `;
  yield open;
  for (const [i, member] of members.entries()) {
    if (i > 0) yield inner === null ? ", " : ",";
    if (inner !== null) yield `\n${inner}`;
    if (names) yield `${quote(names[i] ?? "")}: `;
    yield* pieces(member, limit, inner);
  }
  yield indent !== null && members.length > 0 ? `\n${indent}${close}` : close;
}

/**
 * Cuts a text to at most maxLength characters, never inside a surrogate pair.
 * @param {string} text
 * @param {number} maxLength
 * @returns {string}
 */
export function truncate(text, maxLength) {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1).replace(/[\ud800-\udbff]$/, "")}…`;
}

/**
 * Returns a value as one line. Strings are quoted and sets are in << >>, as in PartiQL, so
 * that values of different types never look the same. An absent value is the empty string.
 * @param {AttributeValue | undefined} value
 * @param {number} [maxLength]
 * @returns {string}
 */
export function valueText(value, maxLength = Infinity) {
  let text = "";
  for (const piece of value ? pieces(value, maxLength, null) : []) {
    text += piece;
    if (text.length > maxLength) break;
  }
  return truncate(text, maxLength);
}

const collapsedLength = 160;

/**
 * Shows a whole value. A long one is collapsed until the user asks for it.
 * @param {{value: AttributeValue | undefined}} props
 */
export function ValueView({ value }) {
  const [open, setOpen] = useState(false);
  const short = useMemo(() => valueText(value, collapsedLength + 1), [value]);
  const whole = useMemo(() => (open && value ? [...pieces(value, Infinity, "")].join("") : ""), [open, value]);
  if (!value) return html`<span class="muted">not set</span>`;
  if (short.length < collapsedLength) return html`<span class="item-value mono">${short}</span>`;
  return html`<div class="item-value">
    ${open ? html`<pre class="mono" tabindex="0">${whole}</pre>` : html`<span class="mono">${short}</span>`}
    <button type="button" aria-expanded=${open} onClick=${() => setOpen(!open)}>${open ? "Show less" : "Show all"}</button>
  </div>`;
}

/**
 * Returns the condition that the named attributes are as in the item, or absent if they are absent there.
 * @param {Item | null} item
 * @param {string[]} names
 */
function expected(item, names) {
  return Object.fromEntries(
    names.map((name) => {
      const value = attributeOf(item, name);
      return [name, value ? { Value: value } : { Exists: false }];
    }),
  );
}

/** Limits the wait for a write, during which the user can do nothing else. */
export const writeDeadline = () => AbortSignal.timeout(60_000);

/**
 * Creates (before is null), deletes (after is null) or updates an item in one conditional write.
 * It throws an ApiError with the code ConditionalCheckFailedException instead of overwriting a change.
 *
 * An update writes and checks only the attributes that differ, so concurrent changes to others are
 * kept. A delete checks every attribute of before; no condition can detect one that was added.
 *
 * The requests use Expected and AttributeUpdates, because an expression is limited to 4 KB and
 * 300 operators, and an item can have thousands of attributes.
 * @param {TableDescription} table
 * @param {Item | null} before the item as it was read
 * @param {Item | null} after
 * @param {{region?: string}} [options]
 * @returns {Promise<void>}
 */
export async function replaceItem(table, before, after, { region } = {}) {
  const options = { region, signal: writeDeadline() };
  const { TableName } = table;
  const keys = keyNames(table);
  if (!before) {
    if (after) await dynamodb("PutItem", { TableName, Item: after, Expected: expected(null, keys) }, options);
    return;
  }
  const Key = keyOf(table, before);
  if (!after) {
    await dynamodb("DeleteItem", { TableName, Key, Expected: expected(before, Object.keys(before)) }, options);
    return;
  }
  const changed = differingNames(before, after);
  if (keys.some((name) => changed.includes(name))) throw new Error("The key of an item cannot be changed.");
  if (changed.length === 0) return;
  const AttributeUpdates = Object.fromEntries(
    changed.map((name) => {
      const value = attributeOf(after, name);
      return [name, value ? { Action: "PUT", Value: value } : { Action: "DELETE" }];
    }),
  );
  const Expected = expected(before, [...keys, ...changed]);
  await dynamodb("UpdateItem", { TableName, Key, AttributeUpdates, Expected }, options);
}

/** @param {unknown} error */
export const conditionFailed = (error) => error instanceof ApiError && error.code === "ConditionalCheckFailedException";
