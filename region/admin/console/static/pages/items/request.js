// Turns the search form into Scan and Query requests.

import { dynamodb } from "../../lib/api.js";
import { keyNames } from "../../lib/item.js";
import { rowValue } from "./draft.js";
import { notAPath, pathOf } from "./path.js";
import { keyType } from "./validate.js";

/** @import { AttributeValue, Item, TableDescription } from "../../lib/types.js" */
/** @import { Source } from "./source.js" */

/**
 * The name of a condition is a path, unless it is literal.
 * @typedef {{name: string, literal?: boolean, type: string, operator: string, text: string, high: string}} Condition
 * @typedef {{operation: string, index: string, keys: Condition[], filters: Condition[],
 *   descending: boolean, consistent: boolean, pageSize: number}} Search
 * @typedef {{operation: string, input: Record<string, unknown>, name: string, keys: string[], pageSize: number,
 *   global: boolean, projected?: string[]}} Request projected has the attributes of an index that does not hold all
 */

/** @param {TableDescription} table */
export const indexesOf = (table) => [...(table.GlobalSecondaryIndexes ?? []), ...(table.LocalSecondaryIndexes ?? [])];

/**
 * Returns the key attributes of an index, or of the table if there is no such index.
 * @param {TableDescription} table
 * @param {string} indexName
 */
export function schemaOf(table, indexName) {
  const global = table.GlobalSecondaryIndexes?.find((index) => index.IndexName === indexName);
  const local = table.LocalSecondaryIndexes?.find((index) => index.IndexName === indexName);
  const keys = (global ?? local ?? table).KeySchema;
  /** @param {string} kind */
  const names = (kind) => keys.filter((key) => key.KeyType === kind).map((key) => key.AttributeName);
  return { partition: names("HASH"), sort: names("RANGE"), global: global !== undefined };
}

/**
 * Returns empty key conditions. A sort key attribute without an operator is unrestricted.
 * @param {TableDescription} table
 * @param {string} indexName
 * @returns {Condition[]}
 */
export function blankKeys(table, indexName) {
  const { partition, sort } = schemaOf(table, indexName);
  return [...partition, ...sort].map((name) => ({
    name,
    literal: true,
    type: keyType(table, name),
    operator: partition.includes(name) ? "=" : "",
    text: "",
    high: "",
  }));
}

/**
 * Returns the key conditions that apply. An attribute can be restricted only if all before it are fixed.
 * @param {Condition[]} keys
 */
export function usableKeys(keys) {
  const last = keys.findIndex((key) => key.operator !== "=");
  return last < 0 ? keys : keys.slice(0, last + 1);
}

/**
 * Builds the request of a search, or throws an Error that says what is wrong with it.
 * @param {TableDescription} table
 * @param {Search} search
 * @returns {Request}
 */
export function buildRequest(table, search) {
  /** @type {Record<string, string>} */
  const names = {};
  /** @type {Record<string, AttributeValue>} */
  const values = {};
  /** @param {Condition} condition */
  const term = (condition) => {
    if (condition.name === "") throw new Error("A filter needs an attribute name.");
    const path = pathOf(condition);
    if (!path) throw new Error(notAPath(condition.name));
    const steps = path.map((step) => {
      if (typeof step === "number") return `[${step}]`;
      const placeholder = `#n${Object.keys(names).length}`;
      names[placeholder] = step;
      return `.${placeholder}`;
    });
    const name = steps.join("").slice(1);
    /** @param {string} text */
    const bind = (text) => {
      const placeholder = `:v${Object.keys(values).length}`;
      values[placeholder] = rowValue({ ...condition, text });
      return placeholder;
    };
    const { operator, text, high } = condition;
    if (operator.startsWith("attribute_")) return `${operator}(${name})`;
    if (operator === "begins_with" || operator === "contains") return `${operator}(${name}, ${bind(text)})`;
    if (operator === "BETWEEN") return `${name} BETWEEN ${bind(text)} AND ${bind(high)}`;
    return `${name} ${operator} ${bind(text)}`;
  };
  const schema = schemaOf(table, search.index);
  /** @type {Record<string, unknown>} */
  const input = { TableName: table.TableName, ConsistentRead: search.consistent };
  if (search.index) input.IndexName = search.index;
  if (search.operation === "Query") {
    const keys = usableKeys(search.keys).filter((key) => key.operator !== "");
    const empty = keys.find((key) => key.text === "");
    if (empty) throw new Error(`Enter a value for ${empty.name}.`);
    input.KeyConditionExpression = keys.map(term).join(" AND ");
    input.ScanIndexForward = !search.descending;
  }
  if (search.filters.length > 0) input.FilterExpression = search.filters.map(term).join(" AND ");
  if (Object.keys(names).length > 0) input.ExpressionAttributeNames = names;
  if (Object.keys(values).length > 0) input.ExpressionAttributeValues = values;
  const keys = [...new Set([...keyNames(table), ...schema.partition, ...schema.sort])];
  const name = search.index ? `${table.TableName}-${search.index}` : table.TableName;
  const projection = indexesOf(table).find((index) => index.IndexName === search.index)?.Projection;
  const projected =
    projection && projection.ProjectionType !== "ALL" ? [...keys, ...(projection.NonKeyAttributes ?? [])] : undefined;
  return {
    operation: search.operation,
    input,
    name,
    keys,
    pageSize: search.pageSize,
    global: schema.global,
    projected,
  };
}

/**
 * Returns the result of a request.
 * @param {Request} request
 * @param {string} region
 * @param {() => boolean} consistent whether to read consistently where that is possible, whatever the request says
 * @returns {Source}
 */
export function sourceOf({ operation, input, name, keys, global }, region, consistent) {
  /** @type {Source["read"]} */
  const read = async (from, { limit, wanted }, signal) => {
    const ConsistentRead = !global && (consistent() || input.ConsistentRead);
    /** @type {{Items: Item[], ScannedCount: number, LastEvaluatedKey?: Item}} */
    const output = await dynamodb(operation, { ...input, ...from, ConsistentRead, Limit: limit }, { region, signal });
    const items = output.Items.slice(0, wanted);
    const ExclusiveStartKey =
      items.length === output.Items.length
        ? output.LastEvaluatedKey
        : Object.fromEntries(Object.entries(items.at(-1) ?? {}).filter(([name]) => keys.includes(name)));
    return { items, next: ExclusiveStartKey && { ExclusiveStartKey }, scanned: output.ScannedCount };
  };
  return { name, keys, start: {}, read };
}
