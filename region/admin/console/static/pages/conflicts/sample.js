// Causes a conflict with a sample item.

import { ApiError, config } from "../../lib/api.js";
import { replaceItem } from "../../lib/item.js";
import { session } from "../../lib/session.js";
import { changeReplication, readStatus, remoteOf, revisionsOf, sleep } from "./replication.js";

/** @typedef {import("../../lib/types.js").Item} Item */
/** @typedef {import("../../lib/types.js").TableDescription} TableDescription */
/** @typedef {{key: Item, first: Item, second: Item}} Sample */
/** @typedef {<T>(text: string, work: () => Promise<T>) => Promise<T>} RunStep shows a step while it runs, and its outcome */

const pauseTimeout = 15_000;
const resumeAttempts = 4;

/**
 * Returns two versions of an item with a random key.
 * @param {TableDescription} table
 * @param {string} remote
 * @returns {Sample}
 */
export function newSample(table, remote) {
  const types = new Map(table.AttributeDefinitions.map((a) => [a.AttributeName, a.AttributeType]));
  const digits = String(1e9 + crypto.getRandomValues(new Uint32Array(1))[0]);
  const values = { S: { S: `sample-${digits}` }, N: { N: digits }, B: { B: btoa(`sample-${digits}`) } };
  /** @type {Item} */
  const key = Object.fromEntries(
    table.KeySchema.map(({ AttributeName: name }) => [name, values[/** @type {"S" | "N" | "B"} */ (types.get(name))]]),
  );
  // The key attributes of the table and its indexes have fixed types, so the sample avoids their names.
  /** @type {(name: string) => string} */
  const unused = (name) => (types.has(name) ? unused(`${name}_`) : name);
  /** @type {(region: string, goods: string[]) => Item} */
  const cart = (region, goods) => ({
    ...key,
    [unused("customer")]: { S: "Ann" },
    [unused("goods")]: { L: goods.map((S) => ({ S })) },
    [unused("writtenIn")]: { S: region },
  });
  return {
    key,
    first: { ...cart(remote, ["milk", "bread"]), [unused("coupon")]: { S: "WELCOME" } },
    second: cart(config.region, ["milk", "eggs"]),
  };
}

/**
 * Waits until every node of this region has applied the pause. Until then, a node may still
 * accept the other region's changes.
 * @param {string} table
 * @param {string} remote
 */
async function awaitPause(table, remote) {
  let revision = 0;
  for (const deadline = Date.now() + pauseTimeout; Date.now() < deadline; await sleep(100)) {
    const status = await readStatus(AbortSignal.timeout(pauseTimeout));
    if (!remoteOf(status, table, remote).paused) continue;
    const revisions = revisionsOf(status);
    revision ||= Math.max(...revisions);
    if (revisions.every((applied) => applied >= revision)) return;
  }
  throw new Error(`Not all nodes of ${config.region} applied the pause within ${pauseTimeout / 1000} seconds.`);
}

/**
 * @param {string} table
 * @param {string} remote
 * @param {import("../../lib/sigv4.js").Credentials} [credentials]
 */
async function resume(table, remote, credentials) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await changeReplication(table, remote, "resume", credentials);
    } catch (error) {
      if (attempt === resumeAttempts) {
        const reason = error instanceof Error ? error.message : String(error);
        throw new Error(
          `Replication of ${table} with ${remote} may still be paused. Resume it on the table's Conflicts tab. ${reason}`,
        );
      }
      await sleep(500 * attempt);
    }
  }
}

/**
 * Writes both versions of a sample so that neither region has seen the other's.
 *
 * A pause makes this region refuse incoming changes at once, but it stops sending only a moment
 * later. The remote region therefore writes first: its write cannot arrive here, and the local
 * write does not exist yet.
 * @param {TableDescription} table
 * @param {string} remote
 * @param {Sample} sample
 * @param {RunStep} step
 * @returns {Promise<boolean>} whether replication was paused before, and therefore still is
 */
export async function writeConcurrently(table, remote, sample, step) {
  const name = table.TableName;
  // The user may sign out during the pause, which must end nevertheless.
  const credentials = session()?.credentials;
  let mustResume = false;
  try {
    const wasPaused = await step(`Pause replication with ${remote}`, async () => {
      const { paused, link, replica } = remoteOf(await readStatus(), name, remote);
      if (!link?.linked) throw new Error(`${remote} is unreachable. Nothing was changed.`);
      if (replica !== "ACTIVE") throw new Error(`The replica in ${remote} is ${replica}. Nothing was changed.`);
      if (!paused) {
        // This changes nothing, but stops a user who may pause and may not resume.
        const { refusal } = await changeReplication(name, remote, "resume");
        if (refusal) throw new Error(`Replication is stopped: ${refusal}. Nothing was changed.`);
        mustResume = true;
        await changeReplication(name, remote, "pause").catch((error) => {
          // After any other failure, the pause may have taken effect.
          mustResume = !(error instanceof ApiError && error.denied);
          throw error;
        });
      }
      await awaitPause(name, remote);
      return paused;
    });
    await step(`Write the item in ${remote}`, () => replaceItem(table, null, sample.first, { region: remote }));
    await step(`Write it differently in ${config.region}`, () => replaceItem(table, null, sample.second));
    return wasPaused;
  } finally {
    if (mustResume) await step("Resume replication", () => resume(name, remote, credentials));
  }
}
