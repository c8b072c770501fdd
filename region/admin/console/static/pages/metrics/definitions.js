// Defines the charts of a table, and computes their series from the history.

/**
 * @typedef {import("./history.js").Metric} Metric
 * @typedef {import("./history.js").History} History
 * @typedef {import("./history.js").Values} Values
 * @typedef {{label: string, metrics: Metric[], per?: "minute"|"second", limit?: boolean, optional?: boolean}} SeriesDefinition
 *   With `per`, the metrics are counts, which are added up and shown as a rate. An optional series is left out without data.
 * @typedef {{title: string, unit: string, empty: string, manual?: {page: string, text: string}, series: SeriesDefinition[]}} ChartDefinition
 * @typedef {{label: string, values: Values, latest: number|null, total: number|null, limit: boolean}} Series
 *   latest is the current value, if there is one.
 */

const operations = [
  "GetItem",
  "PutItem",
  "UpdateItem",
  "DeleteItem",
  "Query",
  "Scan",
  "BatchGetItem",
  "BatchWriteItem",
  "TransactGetItems",
  "TransactWriteItems",
  "ExecuteStatement",
  "BatchExecuteStatement",
  "ExecuteTransaction",
];

/**
 * @param {string} name
 * @param {Record<string, string>} [dimensions]
 * @param {string} [namespace]
 * @returns {Metric[]}
 */
const sum = (name, dimensions, namespace) => [{ name, stat: "Sum", dimensions, namespace }];

/** @param {string} name */
const sumOfOperations = (name) => operations.flatMap((Operation) => sum(name, { Operation }));

/**
 * @param {string} title
 * @param {string} unit
 * @param {string} stat
 * @returns {ChartDefinition}
 */
function byOperation(title, unit, stat) {
  return {
    title,
    unit,
    empty: "No successful requests in this range. Read or write an item, or choose a longer range.",
    series: operations.map((Operation) => ({
      label: Operation,
      metrics: [{ name: "SuccessfulRequestLatency", stat, dimensions: { Operation } }],
      per: stat === "SampleCount" ? "minute" : undefined,
      optional: true,
    })),
  };
}

/**
 * @param {"Read"|"Write"} kind
 * @param {Record<string, string>} dimensions
 * @param {string} suffix
 * @returns {ChartDefinition}
 */
function capacity(kind, dimensions, suffix) {
  /** @type {(label: string, name: string) => SeriesDefinition} */
  const limit = (label, name) => ({
    label,
    metrics: [{ name, stat: "Average", dimensions }],
    limit: true,
    optional: true,
  });
  return {
    title: `${kind} capacity${suffix}`,
    unit: "Units per second",
    empty: `No ${kind.toLowerCase()} units were consumed in this range.`,
    series: [
      { label: "Consumed", metrics: sum(`Consumed${kind}CapacityUnits`, dimensions), per: "second" },
      limit("Provisioned", `Provisioned${kind}CapacityUnits`),
      limit("On-demand maximum", `OnDemandMax${kind}RequestUnits`),
    ],
  };
}

/**
 * @param {Record<string, string>} dimensions
 * @param {string} suffix
 * @returns {ChartDefinition}
 */
function throttling(dimensions, suffix) {
  /** @param {string} kind */
  const observed = (kind) => sum(`Observed${kind}ThrottleEvents`, dimensions, "Roundtable");
  return {
    title: `Throttling${suffix}`,
    unit: "Events per minute",
    empty: "Nothing was throttled in this range.",
    manual: { page: "operate/throttling.md", text: "About throttling" },
    series: [
      { label: "Throttled reads", metrics: sum("ReadThrottleEvents", dimensions), per: "minute" },
      { label: "Throttled writes", metrics: sum("WriteThrottleEvents", dimensions), per: "minute" },
      { label: "Reads over a limit, served", metrics: observed("Read"), per: "minute", optional: true },
      { label: "Writes over a limit, served", metrics: observed("Write"), per: "minute", optional: true },
    ],
  };
}

/** @type {ChartDefinition} */
const errors = {
  title: "Errors",
  unit: "Failed requests per minute",
  empty: "No system errors, invalid or throttled requests, failed conditions or transaction conflicts in this range.",
  series: [
    { label: "System errors", metrics: sumOfOperations("SystemErrors"), per: "minute" },
    { label: "Invalid requests", metrics: sum("InvalidRequests", {}, "Roundtable"), per: "minute" },
    { label: "Throttled requests", metrics: sumOfOperations("ThrottledRequests"), per: "minute" },
    { label: "Failed conditions", metrics: sum("ConditionalCheckFailedRequests"), per: "minute" },
    { label: "Transaction conflicts", metrics: sum("TransactionConflict"), per: "minute" },
  ],
};

/**
 * @param {string[]} regions
 * @returns {ChartDefinition}
 */
function replication(regions) {
  return {
    title: "Replication latency",
    unit: "Milliseconds until another region acknowledges a write",
    empty: "No replicated writes in this range. Write an item in this region, or choose a longer range.",
    series: regions.flatMap((ReceivingRegion) =>
      ["Average", "Maximum"].map((stat) => ({
        label: `${ReceivingRegion}, ${stat.toLowerCase()}`,
        metrics: [{ name: "ReplicationLatency", stat, dimensions: { ReceivingRegion } }],
      })),
    ),
  };
}

/**
 * @param {string} index The GSI whose capacity and throttling to show, or "" for the table's.
 * @param {string[]} regions The regions that receive writes asynchronously.
 * @returns {ChartDefinition[]}
 */
export function defineCharts(index, regions) {
  /** @type {Record<string, string>} */
  const dimensions = index ? { GlobalSecondaryIndexName: index } : {};
  const suffix = index ? ` of ${index}` : "";
  return [
    byOperation("Requests", "Successful requests per minute", "SampleCount"),
    errors,
    byOperation("Latency, p50", "Milliseconds", "p50"),
    byOperation("Latency, p99", "Milliseconds", "p99"),
    capacity("Read", dimensions, suffix),
    capacity("Write", dimensions, suffix),
    throttling(dimensions, suffix),
    ...(regions.length > 0 ? [replication(regions)] : []),
  ];
}

/**
 * A count without a data point is zero only if the period was recorded. Everything else stays a gap.
 * @param {SeriesDefinition} series
 * @param {History} history
 */
function valuesOf({ metrics, per }, history) {
  const sums = metrics.map(history.values).reduce((a, b) => a.map((v, i) => (v === null ? b[i] : v + (b[i] ?? 0))));
  const perMinute = per === "second" ? 60 : 1;
  /** @type {(sum: number|null, i: number) => number|null} */
  const rate = (sum, i) => (sum === null && !history.recorded[i] ? null : (sum ?? 0) / history.minutes[i] / perMinute);
  return { sums, values: per ? sums.map(rate) : sums };
}

/**
 * Returns the value of the current minute, which is never recorded yet. The one before it may not be either.
 * @param {SeriesDefinition} series
 * @param {History} recent by the minute
 */
function latestOf(series, recent) {
  const { values } = valuesOf(series, recent);
  if (series.limit) return values.at(-1) ?? values.at(-2) ?? null;
  return values.at(-1) ?? (series.per && recent.recorded.slice(-3).includes(true) ? 0 : null);
}

/**
 * @param {ChartDefinition} chart
 * @param {History} history
 * @param {History} recent the last minutes, one by one
 * @returns {Series[]}
 */
export function computeSeries(chart, history, recent) {
  return chart.series.flatMap((series) => {
    const { label, per, limit = false, optional } = series;
    const { sums, values } = valuesOf(series, history);
    if (optional && sums.every((v) => v === null)) return [];
    const total = per ? sums.reduce((/** @type {number} */ all, v) => all + (v ?? 0), 0) : null;
    return [{ label, values, latest: latestOf(series, recent), total, limit }];
  });
}
