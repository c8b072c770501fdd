// What the editors of a table's settings share.
import { config, dynamodb } from "../../lib/api.js";
import { describes, repeatable } from "../../lib/repeat.js";

/** @typedef {import("../../lib/types.js").TableDescription} Table */
/** @typedef {import("../../lib/api.js").Json} Json */

/**
 * Returns the other regions that keep the table.
 * @param {Table} table
 */
export const remainingRegions = (table) =>
  (table.Replicas ?? [])
    .filter((r) => r.RegionName !== config.region && r.ReplicaStatus !== "DELETING")
    .map((r) => r.RegionName);

/**
 * Returns a sentence that names the other regions that a change reaches, or "".
 * @param {Table} table
 */
export function otherRegionsNote(table) {
  const others = remainingRegions(table);
  return others.length > 0 ? `This also applies to the table in ${others.join(" and ")}.` : "";
}

/** For each list of updates in UpdateTable: the list that describes their subjects, and the member with their status. */
const updateLists = new Map([
  ["GlobalSecondaryIndexUpdates", ["GlobalSecondaryIndexes", "IndexStatus"]],
  ["VectorIndexUpdates", ["VectorIndexes", "IndexStatus"]],
  ["ReplicaUpdates", ["Replicas", "ReplicaStatus"]],
  ["GlobalTableWitnessUpdates", ["GlobalTableWitnesses", "WitnessStatus"]],
]);

/**
 * Reports whether a table is, or is becoming, what an UpdateTable request has asked for.
 * @param {Json} table
 * @param {Json} input
 */
function isUpdated(table, { AttributeDefinitions: _, ...changes }) {
  return Object.entries(changes).every(([member, wanted]) => {
    const [list, status] = updateLists.get(member) ?? [];
    if (!list || !status) return describes({ StreamSpecification: { StreamEnabled: false }, ...table }[member], wanted);
    /** @param {object} subject */
    const has = (subject) =>
      table[list]?.some((/** @type {Json} */ one) => one[status] !== "DELETING" && describes(one, subject));
    return (wanted ?? []).every((/** @type {Json} */ { Create, Delete }) => (Create ? has(Create) : !has(Delete)));
  });
}

/**
 * @param {string} TableName
 * @param {Json} input of UpdateTimeToLive
 */
async function hasTimeToLive(TableName, { TimeToLiveSpecification: { Enabled, AttributeName } }) {
  const { TimeToLiveDescription: ttl } = await dynamodb("DescribeTimeToLive", { TableName });
  const enabled = ["ENABLED", "ENABLING"].includes(ttl.TimeToLiveStatus);
  return Enabled ? enabled && ttl.AttributeName === AttributeName : !enabled;
}

/**
 * Changes the table that the page shows. The API takes only a name, which may by now be another table's.
 * @param {Table} table
 * @param {"UpdateTable" | "UpdateTimeToLive" | "TagResource" | "UntagResource"} operation
 * @param {object} input without TableName or ResourceArn
 */
export async function changeTable({ TableName, TableArn, TableId }, operation, input) {
  const { Table } = await dynamodb("DescribeTable", { TableName });
  if (Table.TableId !== TableId) throw new Error(`Nothing was changed: ${TableName} is now a different table.`);
  const target = operation.endsWith("Resource") ? { ResourceArn: TableArn } : { TableName };
  // Tags can be set and removed twice.
  const applied = async () =>
    operation === "UpdateTimeToLive"
      ? hasTimeToLive(TableName, input)
      : operation === "UpdateTable" && isUpdated((await dynamodb("DescribeTable", { TableName })).Table, input);
  await repeatable([TableId, operation, input], () => dynamodb(operation, { ...target, ...input }), applied);
}
