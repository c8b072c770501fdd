// Checks what the user typed before it is sent. Each function throws an Error whose message is for the user.

import { attributeOf, canonicalScalar, keyNames, parseNumber, quote, truncate, typeOf } from "../../lib/item.js";

/** @import { AttributeValue, Item, TableDescription } from "../../lib/types.js" */

/** @type {Record<string, string>} */
export const typeNames = {
  S: "String",
  N: "Number",
  B: "Binary",
  BOOL: "Boolean",
  NULL: "Null",
  SS: "String set",
  NS: "Number set",
  BS: "Binary set",
  L: "List",
  M: "Map",
};

const maxDepth = 32;

/** @param {string} text */
const shown = (text) => quote(truncate(text, 60));

/**
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/**
 * Returns the declared type of a key attribute of the table or of one of its indexes.
 * @param {TableDescription} table
 * @param {string} name
 * @returns {string}
 */
export function keyType(table, name) {
  return table.AttributeDefinitions.find((attribute) => attribute.AttributeName === name)?.AttributeType ?? "S";
}

/**
 * Parses JSON. It refuses a repeated name, of which JSON.parse would silently keep the last.
 * @param {string} text
 * @param {string} subject
 * @returns {unknown}
 */
export function parseJSON(text, subject) {
  let parsed;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw new Error(`${subject} is not valid JSON: ${messageOf(error)}`);
  }
  /** @type {Set<string>[]} */
  const objects = [];
  let lastString = "";
  for (let i = 0; i < text.length; i++) {
    if (text[i] === "{") objects.push(new Set());
    else if (text[i] === "}") objects.pop();
    else if (text[i] === '"') {
      const start = i++;
      while (text[i] !== '"') i += text[i] === "\\" ? 2 : 1;
      lastString = text.slice(start, i + 1);
    } else if (text[i] === ":") {
      const name = String(JSON.parse(lastString));
      if (objects.at(-1)?.has(name)) throw new Error(`${subject} has the name ${shown(name)} twice.`);
      objects.at(-1)?.add(name);
    }
  }
  return parsed;
}

/**
 * @param {string} type S, N or B
 * @param {unknown} text
 * @param {string} path
 * @returns {string}
 */
function checkScalar(type, text, path) {
  if (typeof text !== "string") throw new Error(`${path}: a value of type ${type} must be in double quotes.`);
  if (/\p{Surrogate}/u.test(text)) throw new Error(`${path}: the text has an unpaired surrogate.`);
  if (type === "B" && (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(text))) {
    throw new Error(`${path}: ${shown(text)} is not base64.`);
  }
  if (type === "N") {
    const number = parseNumber(text);
    if (!number) throw new Error(`${path}: ${shown(text)} is not a number.`);
    if (number.digits.length > 38) throw new Error(`${path}: a number has at most 38 significant digits.`);
    if (number.exponent > 126 || number.exponent < -129) {
      throw new Error(`${path}: the magnitude of a number must be between 1E-130 and 9.99E+125.`);
    }
  }
  return text;
}

/**
 * @param {string} type SS, NS or BS
 * @param {unknown} members
 * @param {string} path
 */
function checkSet(type, members, path) {
  if (!Array.isArray(members) || members.length === 0) {
    throw new Error(`${path}: a set is a JSON array with at least one member.`);
  }
  const seen = new Set();
  for (const member of members) {
    const canonical = canonicalScalar(type.charAt(0), checkScalar(type.charAt(0), member, path));
    if (seen.has(canonical)) throw new Error(`${path}: the set has ${shown(member)} twice.`);
    seen.add(canonical);
  }
}

/**
 * @param {unknown} value
 * @param {string} path names the value in messages
 * @param {number} [depth]
 * @returns {AttributeValue}
 */
export function checkValue(value, path, depth = 1) {
  if (depth > maxDepth) throw new Error(`${truncate(path, 60)}: values nest at most ${maxDepth} levels deep.`);
  const [entry, extra] = isObject(value) ? Object.entries(value) : [];
  if (!entry || extra || !Object.hasOwn(typeNames, entry[0])) {
    throw new Error(`${path}: a value needs exactly one type, as in {"S": "text"} or {"N": "1"}.`);
  }
  const [type, content] = entry;
  if (type === "BOOL") {
    if (typeof content !== "boolean") throw new Error(`${path}: BOOL must be true or false.`);
  } else if (type === "NULL") {
    if (content !== true) throw new Error(`${path}: NULL must be true.`);
  } else if (type === "L") {
    if (!Array.isArray(content)) throw new Error(`${path}: a list must be a JSON array.`);
    for (const [i, element] of content.entries()) checkValue(element, `${path}[${i}]`, depth + 1);
  } else if (type === "M") {
    if (!isObject(content)) throw new Error(`${path}: a map must be a JSON object.`);
    for (const [name, member] of Object.entries(content)) checkValue(member, `${path}.${name}`, depth + 1);
  } else if (type.length === 2) checkSet(type, content, path);
  else checkScalar(type, content, path);
  return /** @type {AttributeValue} */ (value);
}

/**
 * Parses an item in DynamoDB JSON.
 * @param {string} text
 * @returns {Item}
 */
export function parseItem(text) {
  const item = parseJSON(text, "The item");
  if (!isObject(item)) throw new Error("The item must be a JSON object.");
  if (Object.hasOwn(item, "")) throw new Error("An attribute has no name.");
  return Object.fromEntries(Object.entries(item).map(([name, value]) => [name, checkValue(value, name)]));
}

/**
 * Checks that an item has the table's key.
 * @param {TableDescription} table
 * @param {Item} item
 */
export function checkKey(table, item) {
  for (const name of keyNames(table)) {
    const value = attributeOf(item, name);
    const type = keyType(table, name);
    if (!value || typeOf(value) !== type) throw new Error(`${name}: the key attribute must have type ${type}.`);
    if (value.S === "" || value.B === "") throw new Error(`${name}: a key attribute cannot be empty.`);
  }
}
