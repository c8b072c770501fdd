import { streams } from "../../lib/api.js";

/** @typedef {{ShardId: string, ParentShardId?: string, SequenceNumberRange: {StartingSequenceNumber: string, EndingSequenceNumber?: string}}} Shard */

/**
 * Returns all shards of a stream, parents before their children.
 * @param {string | undefined} arn
 * @param {AbortSignal} signal
 * @returns {Promise<{shards: Shard[], enabled: boolean}>}
 */
export async function describeStream(arn, signal) {
  /** @type {Shard[]} */
  const shards = [];
  for (let start; ; ) {
    /** @type {{StreamDescription: {Shards?: Shard[], StreamStatus: string, LastEvaluatedShardId?: string}}} */
    const { StreamDescription: page } = await streams(
      "DescribeStream",
      { StreamArn: arn, ExclusiveStartShardId: start },
      { signal },
    );
    shards.push(...(page.Shards ?? []));
    start = page.LastEvaluatedShardId;
    if (!start) return { shards, enabled: page.StreamStatus !== "DISABLED" };
  }
}
