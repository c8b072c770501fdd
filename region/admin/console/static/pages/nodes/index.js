// Charts of the region's nodes, with one line per node.
import { now, operator } from "../../lib/api.js";
import { time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useMemo } from "../../lib/preact.js";
import { navigate } from "../../lib/route.js";
import { ErrorNotice, Notice, Panel } from "../../lib/ui.js";
import { Chart } from "../metrics/chart.js";
import { Select } from "../metrics/select.js";
import { sum } from "../overview/status.js";
import { align, currentSample, samplesOf, timeAxis } from "./samples.js";
import { Unreachable } from "./unreachable.js";

/**
 * @typedef {import("./samples.js").Sample} Sample
 * @typedef {import("./samples.js").NodeMetrics} NodeMetrics
 * @typedef {{title: string, unit: string, field: Exclude<keyof Sample, "time">, scale?: number, additive?: boolean}} ChartDefinition
 *   An additive value belongs to its interval alone, so it has a total.
 * @typedef {{node: string, unreachable: boolean, slots: Sample[][], current?: Sample}} Line
 */

const byteUnits = ["Bytes", "KiB", "MiB", "GiB", "TiB"];
const ranges = Object.entries({ 15: "Last 15 minutes", 60: "Last hour" });

/** @type {ChartDefinition[]} */
const charts = [
  { title: "Requests", unit: "Per second", field: "requestsPerSecond" },
  { title: "CPU", unit: "Cores", field: "cpuCores" },
  { title: "Memory", unit: "Bytes", field: "memoryBytes" },
  { title: "Data on disk", unit: "Bytes", field: "diskBytes" },
  {
    title: "Fsync latency, p99",
    unit: "Milliseconds; a gap while nothing is written",
    field: "fsyncP99Seconds",
    scale: 1000,
  },
  {
    title: "Proposal latency, p99",
    unit: "Milliseconds; a gap while nothing is proposed",
    field: "proposalP99Seconds",
    scale: 1000,
  },
  { title: "Elections", unit: "Won after a leader was lost, per point", field: "elections", additive: true },
  { title: "Compaction debt", unit: "Bytes", field: "compactionDebtBytes" },
  { title: "Write stalls", unit: "Seconds per point", field: "writeStallSeconds", additive: true },
];

/**
 * @param {ChartDefinition} chart
 * @param {Line} line
 * @returns {import("../metrics/definitions.js").Series}
 */
function seriesOf({ field, scale = 1, additive }, { node, unreachable, slots, current }) {
  const values = slots.map((samples) => {
    const known = samples.flatMap((sample) => sample[field] ?? []);
    if (known.length === 0) return null;
    return scale * (additive ? sum(known, (value) => value) : Math.max(...known));
  });
  const total = additive && values.some((value) => value !== null) ? sum(values, (value) => value ?? 0) : null;
  const latest = current?.[field] === undefined ? null : scale * current[field];
  return { label: unreachable ? `${node} (unreachable)` : node, values, latest, total, limit: false };
}

/**
 * Gives a chart of bytes the unit that suits its peak.
 * @param {ChartDefinition} chart
 * @param {Line[]} lines
 * @returns {ChartDefinition}
 */
function withUnit(chart, lines) {
  if (chart.unit !== byteUnits[0]) return chart;
  const peak = lines
    .flatMap((line) => line.slots.flat())
    .reduce((max, sample) => Math.max(max, sample[chart.field] ?? 0), 1);
  const power = Math.min(Math.floor(Math.log2(peak) / 10), byteUnits.length - 1);
  return { ...chart, unit: byteUnits[power], scale: 1024 ** -power };
}

/**
 * Unreachable nodes keep their place, so that the others keep their colors.
 * @param {NodeMetrics} metrics
 */
const nodeNames = ({ nodes, unreachable }) => [...new Set([...nodes.map(({ node }) => node), ...unreachable])].sort();

/** @param {{metrics: NodeMetrics, end: number, minutes: number, only: string, stale: boolean}} props end is in milliseconds */
function Charts({ metrics, end, minutes, only, stale }) {
  const { times, lines } = useMemo(() => {
    const times = timeAxis(end, minutes, metrics.intervalSeconds);
    const lines = (only ? [only] : nodeNames(metrics)).map((node) => ({
      node,
      unreachable: metrics.unreachable.includes(node),
      slots: align(samplesOf(metrics, node), times, metrics.intervalSeconds),
      current: currentSample(metrics, node, end),
    }));
    return { times, lines };
  }, [metrics, end, minutes, only]);
  const empty = lines.filter((line) => !line.unreachable && line.slots.flat().length === 0).map((line) => line.node);
  /** @param {ChartDefinition} chart */
  const panel = (chart) => {
    const series = lines.map((line) => seriesOf(chart, line));
    return html`<${Panel} key=${chart.title} title=${chart.title}>
      <p class="muted chart-unit">${chart.unit}</p>
      ${
        series.some((s) => s.values.some((value) => value !== null))
          ? html`<${Chart} title=${chart.title} times=${times} series=${series} stale=${stale} />`
          : html`<p class="muted chart-empty">Nothing was measured in this range.</p>`
      }
    <//>`;
  };
  return html`
    ${empty.length > 0 && html`<${Notice}>No samples of ${empty.join(", ")} in this range. A node has none if it has just started, or if its clock is wrong.<//>`}
    <div class="metrics-charts">${charts.map((chart) => panel(withUnit(chart, lines)))}</div>
  `;
}

/** @param {{query: URLSearchParams}} props */
export default function Nodes({ query }) {
  /** @type {import("../../lib/load.js").Load<NodeMetrics>} */
  const {
    data,
    error,
    updated = now(),
    reload,
  } = useLoad((signal) => operator("GET", "/nodes/metrics", { signal }), [], { refresh: 10_000, timeout: 15_000 });
  if (!data) {
    return error
      ? html`<${ErrorNotice} error=${error} />`
      : html`<p class="muted loading" aria-busy="true">Loading…</p>`;
  }
  const names = nodeNames(data);
  // A link may name a node that has left, or one of another region.
  const node = names.find((name) => name === query.get("node")) ?? "";
  const [minutes] = ranges.find(([id]) => id === query.get("minutes")) ?? ranges[0];
  /** @param {Record<string, string>} change */
  const select = (change) => navigate(`#/nodes?${new URLSearchParams({ minutes, node, ...change })}`);
  return html`<div class="stack">
    <div class="row metrics-controls">
      <${Select} label="Time range" value=${minutes} options=${ranges} onChange=${(/** @type {string} */ id) => select({ minutes: id })} />
      <${Select} label="Node" value=${node} options=${[["", "All nodes"], ...names.map((name) => [name, name])]}
        onChange=${(/** @type {string} */ name) => select({ node: name })} />
      <button type="button" onClick=${reload}>Refresh</button>
      <p class="muted">One point per ${data.intervalSeconds} seconds, in local time.</p>
    </div>
    ${error && html`<${Notice} tone="bad"><strong>These charts are out of date.</strong> ${error.message} They end at ${time(updated)}.<//>`}
    <${Unreachable} nodes=${data.unreachable} missing="newest samples" />
    <${Charts} metrics=${data} end=${updated} minutes=${Number(minutes)} only=${node} stale=${!!error} />
  </div>`;
}
