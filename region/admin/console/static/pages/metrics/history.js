// Reads a table's metric history and aligns it on one time axis.
import { cloudwatch, now as nodeTime } from "../../lib/api.js";

/**
 * @typedef {{id: string, label: string, minutes: number, period: number}} Range The period is in minutes.
 * @typedef {{name: string, stat: string, dimensions?: Record<string, string>, namespace?: string}} Metric
 * @typedef {(number|null)[]} Values One value per period. Null is a gap.
 * @typedef {{MetricDataResults?: {Id: string, Timestamps?: number[], Values?: number[]}[], NextToken?: string}} Page
 */

/**
 * @typedef {object} History
 * @property {number[]} times The start of each period, in Unix seconds.
 * @property {number[]} minutes How many minutes of each period have begun.
 * @property {boolean[]} recorded Whether all nodes recorded the period, so that no data point means no traffic.
 * @property {number} recordedMinutes
 * @property {number} missingMinutes
 * @property {(metric: Metric) => Values} values
 */

/** @type {Range[]} */
export const ranges = [
  { id: "15m", label: "Last 15 minutes", minutes: 15, period: 1 },
  { id: "1h", label: "Last hour", minutes: 60, period: 1 },
  { id: "6h", label: "Last 6 hours", minutes: 360, period: 5 },
  { id: "1d", label: "Last day", minutes: 1440, period: 15 },
  { id: "7d", label: "Last 7 days", minutes: 7 * 1440, period: 60 },
  { id: "14d", label: "Last 14 days", minutes: 14 * 1440, period: 60 },
];

/** @type {Metric} */
const recordedMinutes = { namespace: "Roundtable", name: "RecordedMinutes", stat: "Sum" };

/** @param {Metric} metric */
const identify = (metric) => JSON.stringify([metric.name, metric.stat, metric.dimensions ?? {}]);

/**
 * @param {string} table
 * @param {Metric} metric
 * @param {Range} range
 */
function metricStat(table, metric, range) {
  const dimensions = Object.entries({ TableName: table, ...metric.dimensions });
  return {
    Period: range.period * 60,
    Stat: metric.stat,
    Metric: {
      Namespace: metric.namespace ?? "AWS/DynamoDB",
      MetricName: metric.name,
      Dimensions: dimensions.map(([Name, Value]) => ({ Name, Value })),
    },
  };
}

/**
 * Returns the data points of each query by their time, from all pages.
 * @param {{StartTime: number, EndTime: number, MetricDataQueries: {Id: string}[]}} input
 * @param {AbortSignal} signal
 */
async function readPoints(input, signal) {
  const points = new Map(input.MetricDataQueries.map(({ Id }) => [Id, /** @type {Map<number, number>} */ (new Map())]));
  /** @type {string|undefined} */
  let token;
  do {
    /** @type {Page} */
    const page = await cloudwatch("GetMetricData", { ...input, NextToken: token }, { signal });
    for (const { Id, Timestamps = [], Values = [] } of page.MetricDataResults ?? []) {
      for (const [i, at] of Timestamps.entries()) points.get(Id)?.set(at, Values[i]);
    }
    token = page.NextToken;
  } while (token);
  return points;
}

/**
 * @param {{name: string, created: number}} table The creation time is in Unix seconds.
 * @param {Metric[]} metrics
 * @param {Range} range
 * @param {AbortSignal} signal
 * @returns {Promise<History>}
 */
export async function readHistory(table, metrics, range, signal) {
  const now = Math.floor(nodeTime() / 60_000);
  const { period } = range;
  const first = Math.floor(now / period) * period + period - range.minutes;
  const queries = new Map(
    [recordedMinutes, ...metrics].map((metric, i) => [
      identify(metric),
      { Id: `m${i}`, MetricStat: metricStat(table.name, metric, range) },
    ]),
  );
  // The end is in the future because the node's time is known only roughly.
  const input = { StartTime: first * 60, EndTime: (now + 15) * 60, MetricDataQueries: [...queries.values()] };
  const points = await readPoints(input, signal);

  let last = now;
  for (const series of points.values()) last = Math.max(last, ...[...series.keys()].map((at) => at / 60));
  const starts = Array.from({ length: Math.floor((last - first) / period) + 1 }, (_, i) => first + i * period);
  /** @param {Metric} metric */
  const values = (metric) => {
    const series = points.get(queries.get(identify(metric))?.Id ?? "");
    return starts.map((start) => series?.get(start * 60) ?? null);
  };

  // The minute that has just ended is not expected yet, because the node may still be in it.
  const created = Math.floor(table.created / 60);
  const expected = starts.map((start) => Math.max(0, Math.min(start + period, now - 1) - Math.max(start, created)));
  const recorded = values(recordedMinutes).map((minutes) => minutes ?? 0);
  return {
    times: starts.map((start) => start * 60),
    minutes: starts.map((start) => Math.min(period, last + 1 - start)),
    recorded: recorded.map((minutes, i) => minutes > 0 && minutes >= expected[i]),
    recordedMinutes: recorded.reduce((sum, minutes) => sum + minutes, 0),
    missingMinutes: expected.reduce((sum, minutes, i) => sum + Math.max(0, minutes - recorded[i]), 0),
    values,
  };
}
