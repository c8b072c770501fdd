// The Metrics tab of a table.
import { config } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { navigate, tableHref } from "../../lib/route.js";
import { ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Chart } from "./chart.js";
import { computeSeries, defineCharts } from "./definitions.js";
import { ranges, readHistory } from "./history.js";
import { Select } from "./select.js";

/**
 * @typedef {import("./history.js").History} History
 * @typedef {import("./definitions.js").ChartDefinition} ChartDefinition
 */

const defaultRange = ranges[1];
const lastMinutes = { ...ranges[0], minutes: 3 };

/** @param {{history: History, created: number}} props */
function Coverage({ history, created }) {
  const manual = html`<${ManualLink} page="operate/monitoring.md#metric-history">About the metric history<//>`;
  if (history.missingMinutes > 0) {
    return html`<${Notice} tone="warn">
      The history is incomplete for ${plural(history.missingMinutes, "minute")} of this range. There the charts have gaps, or values that may be too low. ${manual}
    <//>`;
  }
  if (history.recordedMinutes === 0 && created >= history.times[0]) {
    return html`<${Notice} tone="neutral">
      The table's first minute is not complete yet. The charts show its traffic so far. ${manual}
    <//>`;
  }
  return null;
}

/** @param {{chart: ChartDefinition, history: History, recent: History, stale: boolean}} props */
function ChartPanel({ chart, history, recent, stale }) {
  const series = computeSeries(chart, history, recent);
  const hasData = series.some((s) => s.values.some((value) => value !== null));
  const manual = chart.manual && html`<${ManualLink} page=${chart.manual.page}>${chart.manual.text}<//>`;
  return html`<${Panel} title=${chart.title} actions=${manual}>
    <p class="muted chart-unit">${chart.unit}</p>
    ${hasData ? html`<${Chart} title=${chart.title} times=${history.times} series=${series} stale=${stale} />` : html`<p class="muted chart-empty">${chart.empty}</p>`}
  <//>`;
}

/** @param {import("../../lib/types.js").TableProps} props */
export default function Metrics({ table, query }) {
  const name = table.TableName;
  const created = table.CreationDateTime;
  const range = ranges.find(({ id }) => id === query.get("range")) ?? defaultRange;
  const indexes = (table.GlobalSecondaryIndexes ?? []).map((x) => x.IndexName);
  const index = indexes.find((x) => x === query.get("index")) ?? "";
  const replicas = table.MultiRegionConsistency === "STRONG" ? [] : (table.Replicas ?? []);
  const regions = replicas.map((r) => r.RegionName).filter((region) => region !== config.region);

  const load = useLoad(
    async (signal) => {
      const charts = defineCharts(index, regions);
      const metrics = charts.flatMap((chart) => chart.series.flatMap((s) => s.metrics));
      const history = await readHistory({ name, created }, metrics, range, signal);
      // The last point of a long range includes traffic that has ended long ago.
      const recent = range.period === 1 ? history : await readHistory({ name, created }, metrics, lastMinutes, signal);
      return { charts, history, recent };
    },
    [name, created, range, index, regions.join()],
    // Long ranges are costly to read and change slowly.
    { refresh: range.period === 1 ? 10_000 : 60_000 },
  );

  /** @param {Record<string, string>} change */
  const select = (change) =>
    navigate(tableHref(name, "metrics", { range: range.id, ...(index && { index }), ...change }));
  if (load.error?.message.includes("--metric-history=false")) {
    return html`<${Panel} title="Metrics"><${Notice} tone="neutral">
      The metric history is turned off on this node. Start it without <code>--metric-history=false</code> to see charts.${" "}
      <${ManualLink} page="operate/monitoring.md#metric-history">About the metric history<//>
    <//><//>`;
  }
  const { data } = load;
  return html`<div class="stack">
    <div class="row metrics-controls">
      <${Select} label="Time range" value=${range.id} options=${ranges.map((r) => [r.id, r.label])}
        onChange=${(/** @type {string} */ id) => select({ range: id })} />
      ${
        indexes.length > 0 &&
        html`<${Select} label="Capacity and throttling of" value=${index} options=${[["", "The table"], ...indexes.map((x) => [x, `Index ${x}`])]}
          onChange=${(/** @type {string} */ x) => select({ index: x })} />`
      }
      <button type="button" onClick=${load.reload}>Refresh</button>
      <p class="muted">
        ${config.region}, one point per ${range.period === 1 ? "minute" : `${range.period} minutes`}, in local time. Latest is the current minute, which is still being counted.
      </p>
    </div>
    ${(load.error || !data) && html`<${Panel} title="Metrics" load=${load}>${() => null}<//>`}
    ${
      data &&
      html`<${Coverage} history=${data.history} created=${created} />
        <div class="metrics-charts">
          ${data.charts.map((chart) => html`<${ChartPanel} key=${chart.title} chart=${chart} history=${data.history} recent=${data.recent} stale=${!!load.error} />`)}
        </div>`
    }
  </div>`;
}
