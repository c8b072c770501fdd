// Adds replicas to a table that has just been created.
import { dynamodb } from "../../lib/api.js";
import { asError } from "../../lib/load.js";
import { outcomeUnknown } from "../../lib/repeat.js";

/**
 * "unknown" means that the request may have been executed, although it returned an error.
 * @typedef {{region: string, state: "waiting" | "added" | "failed" | "unknown", reason?: string}} Outcome
 */

const activeTimeout = 120_000;

/**
 * Waits until the table accepts another replica, and returns the regions that have one.
 * @param {string} name
 */
async function waitUntilActive(name) {
  const deadline = Date.now() + activeTimeout;
  for (let delay = 100; ; delay = Math.min(2 * delay, 1000)) {
    /** @type {{Table: {TableStatus: string, Replicas?: {RegionName: string}[]}}} */
    const { Table } = await dynamodb("DescribeTable", { TableName: name });
    if (Table.TableStatus === "ACTIVE") return (Table.Replicas ?? []).map((replica) => replica.RegionName);
    if (Date.now() > deadline) throw new Error(`The table is still ${Table.TableStatus} after two minutes.`);
    await new Promise((resolve) => setTimeout(resolve, delay));
  }
}

/**
 * Adds one replica, unless an earlier attempt did. It does not throw.
 * @param {string} name
 * @param {Outcome} previous
 * @returns {Promise<Outcome>}
 */
export async function addReplica(name, { region, state }) {
  try {
    if ((await waitUntilActive(name)).includes(region)) return { region, state: "added" };
  } catch (error) {
    return { region, state: state === "unknown" ? state : "failed", reason: asError(error).message };
  }
  try {
    await dynamodb("UpdateTable", { TableName: name, ReplicaUpdates: [{ Create: { RegionName: region } }] });
    return { region, state: "added" };
  } catch (error) {
    return { region, state: outcomeUnknown(error) ? "unknown" : "failed", reason: asError(error).message };
  }
}
