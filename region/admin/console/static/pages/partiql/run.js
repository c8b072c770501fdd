// Runs a statement. Its response alone decides whether there is more to read.

import { dynamodb } from "../../lib/api.js";
import { keyNames, writeDeadline } from "../../lib/item.js";
import { tablePosition, tokenize, unquoted } from "./tokens.js";

/** @import { Item } from "../../lib/types.js" */

/**
 * A response, or what is left of it. It is also a position in the result, because a NextToken cannot point into a response.
 * @typedef {{Items?: Item[], NextToken?: string}} Output
 */

export const pageSize = 100;

/**
 * Returns the key attributes of a table. They only order the columns, so a denied DescribeTable gives none.
 * @param {string} TableName
 * @param {string} region
 * @returns {Promise<string[]>}
 */
function keyColumns(TableName, region) {
  const described = dynamodb("DescribeTable", { TableName }, { region, signal: AbortSignal.timeout(5000) });
  return described.then(({ Table }) => keyNames(Table)).catch(() => []);
}

/**
 * Executes a statement once. Reading its result never executes it again: every later request has a NextToken.
 * @param {string} Statement
 * @param {string} region
 * @returns {Promise<import("../items/source.js").Source | null>} null if there are no items
 */
export async function execute(Statement, region) {
  /** @type {(input: object, signal: AbortSignal) => Promise<Output>} */
  const request = (input, signal) => dynamodb("ExecuteStatement", { Statement, ...input }, { region, signal });
  const start = await request({ Limit: pageSize + 1 }, writeDeadline());
  if (!start.Items?.length && !start.NextToken) return null;
  const tokens = tokenize(Statement);
  const table = tokens[tablePosition(tokens)];
  const name = table ? unquoted(table) : "result";
  return {
    name,
    keys: await keyColumns(name, region),
    start,
    read: async (/** @type {Output} */ from, { limit, wanted }, signal) => {
      const { Items = [], NextToken } = from.Items?.length
        ? from
        : await request({ Limit: limit, NextToken: from.NextToken }, signal);
      const rest = Items.slice(wanted);
      return {
        items: Items.slice(0, wanted),
        next: rest.length > 0 || NextToken ? { Items: rest, NextToken } : undefined,
      };
    },
  };
}
