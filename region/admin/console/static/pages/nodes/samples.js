// Aligns the samples of GET /nodes/metrics on one time axis.

/**
 * A latency is absent if nothing was measured.
 * @typedef {object} Sample
 * @property {string} time
 * @property {number} cpuCores
 * @property {number} memoryBytes
 * @property {number} diskBytes
 * @property {number} requestsPerSecond
 * @property {number} [fsyncP99Seconds]
 * @property {number} [proposalP99Seconds]
 * @property {number} elections
 * @property {number} compactionDebtBytes
 * @property {number} writeStallSeconds
 */

/**
 * @typedef {{node: string, samples: Sample[]}} NodeSamples
 * @typedef {{intervalSeconds: number, nodes: NodeSamples[], earlier?: NodeSamples[], unreachable: string[]}} NodeMetrics
 */

/**
 * Returns a node's samples, with those from before it failed or restarted.
 * @param {NodeMetrics} metrics
 * @param {string} node
 */
export const samplesOf = ({ earlier = [], nodes }, node) =>
  [...earlier, ...nodes].flatMap((series) => (series.node === node ? series.samples : []));

/**
 * Returns the sample that describes a node now, if it answers and keeps sampling. A new one is due every interval,
 * and the node's time is known only roughly.
 * @param {NodeMetrics} metrics
 * @param {string} node
 * @param {number} now in milliseconds
 */
export function currentSample({ nodes, unreachable, intervalSeconds }, node, now) {
  const sample = nodes.find((series) => series.node === node)?.samples.at(-1);
  const isRecent = sample && now - Date.parse(sample.time) <= 2.5 * intervalSeconds * 1000;
  return isRecent && !unreachable.includes(node) ? sample : undefined;
}

/**
 * Returns the samples of each interval. Most have one, and a gap has none.
 *
 * Nodes do not sample at the same moments. Rounding each time alone would turn the jitter of a node
 * that samples near a boundary into gaps, so a sample follows its predecessor while that is accurate
 * to one interval.
 * @param {Sample[]} samples oldest first
 * @param {number[]} times in Unix seconds, one interval apart
 * @param {number} interval in seconds
 */
export function align(samples, times, interval) {
  const slots = times.map(() => /** @type {Sample[]} */ ([]));
  let previous = { position: Number.NaN, slot: Number.NaN };
  for (const sample of samples) {
    const position = (Date.parse(sample.time) / 1000 - times[0]) / interval;
    const following = previous.slot + Math.round(position - previous.position);
    const slot = Math.abs(following - position) < 1 ? following : Math.round(position);
    slots[slot]?.push(sample);
    previous = { position, slot };
  }
  return slots;
}

/**
 * Returns the times of a range that ends now, in Unix seconds.
 * @param {number} now in milliseconds
 * @param {number} minutes
 * @param {number} interval in seconds
 */
export function timeAxis(now, minutes, interval) {
  const last = Math.ceil(now / 1000 / interval);
  const length = Math.ceil((minutes * 60) / interval) + 1;
  return Array.from({ length }, (_, i) => (last - length + 1 + i) * interval);
}
