// Turns the search form into a SearchVectors request. Errors have messages for the user.
import { dynamodb } from "../../lib/api.js";
import { count, plural } from "../../lib/format.js";
import { attributeOf, keyNames, parseNumber, quote, truncate } from "../../lib/item.js";
import { rowValue } from "../items/draft.js";
import { keyType } from "../items/validate.js";

/** @import { AttributeValue, Item, TableDescription, VectorIndexDescription as Index } from "../../lib/types.js" */

/**
 * The source is "vector" or "item". key and equal have the text of attributes, by name.
 * @typedef {{source: string, vector: string, key: Map<string, string>, equal: Map<string, string>, topK: string}} Query
 * @typedef {{Item: Item, Score: number}} Result
 */

/**
 * Reads numbers that are separated by commas or spaces, a JSON array, or a list in DynamoDB JSON.
 * @param {string} text
 * @returns {AttributeValue[]}
 */
function parseVector(text) {
  const words = text.replace(/"[LN]"\s*:/g, "").match(/[^\s,[\]{}"]+/g) ?? [];
  const wrong = words.find((word) => !parseNumber(word));
  if (wrong) throw new Error(`The vector has ${quote(truncate(wrong, 40))}, which is not a number.`);
  return words.map((N) => ({ N }));
}

/**
 * @param {TableDescription} table
 * @param {string} name of a key or search attribute
 * @param {string} text
 */
const attributeValue = (table, name, text = "") => rowValue({ name, type: keyType(table, name), text });

/**
 * @param {TableDescription} table
 * @param {Index} index
 * @param {Query["key"]} key
 * @param {AbortSignal} signal
 */
async function itemVector(table, index, key, signal) {
  const name = index.VectorAttribute.AttributeName;
  const Key = Object.fromEntries(keyNames(table).map((k) => [k, attributeValue(table, k, key.get(k))]));
  /** @type {{Item?: Item}} */
  const { Item } = await dynamodb("GetItem", { TableName: table.TableName, Key }, { signal });
  if (!Item) throw new Error("No item has this key.");
  const vector = attributeOf(Item, name)?.L;
  if (!vector) throw new Error(`The item has no vector in ${quote(name)}.`);
  return vector;
}

/**
 * Returns the condition on the search attributes that are filled in.
 * @param {TableDescription} table
 * @param {Query["equal"]} equal
 */
function condition(table, equal) {
  const given = [...equal].filter(([, text]) => text !== "");
  if (given.length === 0) return {};
  return {
    SearchConditionExpression: given.map((_, i) => `#a${i} = :a${i}`).join(" AND "),
    ExpressionAttributeNames: Object.fromEntries(given.map(([name], i) => [`#a${i}`, name])),
    ExpressionAttributeValues: Object.fromEntries(
      given.map(([name, text], i) => [`:a${i}`, attributeValue(table, name, text)]),
    ),
  };
}

/**
 * @param {TableDescription} table
 * @param {Index} index
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Result[]>}
 */
export async function searchVectors(table, index, query, signal) {
  const vector =
    query.source === "item" ? await itemVector(table, index, query.key, signal) : parseVector(query.vector);
  if (vector.length !== index.Dimensions) {
    throw new Error(
      `The vector has ${plural(vector.length, "number")}, but the index needs ${count(index.Dimensions)}.`,
    );
  }
  const input = {
    TableName: table.TableName,
    IndexName: index.IndexName,
    SearchVector: vector,
    TopK: Number(query.topK),
    ...condition(table, query.equal),
  };
  /** @type {{SearchResults?: Result[]}} */
  const output = await dynamodb("SearchVectors", input, { signal });
  return output.SearchResults ?? [];
}
