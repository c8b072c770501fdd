// The clients that read a stream. GetRecords does not identify a reader, so they are shown together.
import { cloudwatch, now } from "../../lib/api.js";
import { count, duration, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { Facts, Panel } from "../../lib/ui.js";

/** @typedef {{Timestamp: number, Maximum: number, Sum: number, SampleCount: number}} Datapoint */

/**
 * Returns the minutes of the last hour that have data, the oldest first.
 * @param {string} Namespace
 * @param {string} MetricName
 * @param {Record<string, string>} dimensions
 * @param {AbortSignal} signal
 * @returns {Promise<Datapoint[]>}
 */
async function lastHour(Namespace, MetricName, dimensions, signal) {
  const seconds = Math.floor(now() / 1000);
  const input = {
    Namespace,
    MetricName,
    Dimensions: Object.entries(dimensions).map(([Name, Value]) => ({ Name, Value })),
    StartTime: seconds - 3600,
    EndTime: seconds + 60,
    Period: 60,
    Statistics: ["Maximum", "Sum", "SampleCount"],
  };
  return (await cloudwatch("GetMetricStatistics", input, { signal })).Datapoints ?? [];
}

/** @param {number} age */
const lagText = (age) => (age > 0 ? duration(age) : "None");

/** @param {[Datapoint[], Datapoint[]]} data */
function summary([ages, reads]) {
  const latest = ages.at(-1);
  if (!latest)
    return html`<p class="muted">No client has read the stream in the last hour. Readers appear here once they call GetRecords.</p>`;
  return html`<div class="stack">
    <${Facts} rows=${[
      ["Last read", `In the minute starting at ${time(latest.Timestamp * 1000)}`],
      ["Lag in that minute", lagText(latest.Maximum)],
      ["Highest lag, last hour", lagText(Math.max(...ages.map((point) => point.Maximum)))],
      ["Requests, last hour", count(reads.reduce((sum, point) => sum + point.SampleCount, 0))],
      ["Records read, last hour", count(reads.reduce((sum, point) => sum + point.Sum, 0))],
    ]} />
    <span class="muted">
      Lag is the age of the oldest record that GetRecords returned, so it is that of the slowest reader. Readers keep their own positions:
      one that has stopped reading is not shown. Nor is the console.
    </span>
  </div>`;
}

/** @param {{name: string, label: string}} props */
export function Readers({ name, label }) {
  const load = useLoad(
    (signal) =>
      Promise.all([
        lastHour("Roundtable", "StreamRecordAge", { TableName: name }, signal),
        lastHour(
          "AWS/DynamoDB",
          "ReturnedRecordsCount",
          { TableName: name, Operation: "GetRecords", StreamLabel: label },
          signal,
        ),
      ]),
    [name, label],
    { refresh: 10_000 },
  );
  return html`<${Panel} title="Stream readers" load=${load}>${summary}<//>`;
}
