// A time series chart. Its legend is a table, which is also its text alternative.
import { html, useEffect, useRef, useState } from "../../lib/preact.js";
import uPlot from "../../vendor/uplot.js";

/** @typedef {import("./definitions.js").Series} Series */

const height = 190;
const colors = 6;
const large = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const small = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const clock = new Intl.DateTimeFormat("en", { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const preciseClock = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const day = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/** @param {number|null|undefined} value */
const number = (value) => (value === null || value === undefined ? "–" : (value >= 100 ? large : small).format(value));

/**
 * Series beyond the palette repeat its colors with a dashed line.
 * @param {Series} series
 * @param {number} i
 */
const isDashed = (series, i) => series.limit || i >= colors;

/**
 * Returns the values between two gaps, which a line alone would not show.
 * @param {uPlot} plot
 * @param {number} series
 */
function isolatedPoints(plot, series) {
  const values = Array.from(/** @type {ArrayLike<number|null>} */ (plot.data[series]));
  /** @param {number} i */
  const isGap = (i) => (values[i] ?? null) === null;
  return values.flatMap((_, i) => (!isGap(i) && isGap(i - 1) && isGap(i + 1) ? [i] : []));
}

/**
 * @param {HTMLElement} container
 * @param {Series[]} series
 * @param {(index: number|null) => void} onCursor
 * @returns {uPlot.Options}
 */
function plotOptions(container, series, onCursor) {
  const style = getComputedStyle(container);
  // uPlot calls these on every draw, so a redraw picks up a new color scheme.
  /** @param {string} name */
  const color = (name) => () => style.getPropertyValue(name).trim();
  const line = { stroke: color("--border"), width: 1 };
  const axis = { stroke: color("--muted"), font: `11px ${style.fontFamily}`, ticks: { show: false }, grid: line };
  return {
    width: container.clientWidth,
    height,
    padding: [10, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? null)] },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 70,
        grid: { show: false },
        values: (_plot, ticks) =>
          ticks.map((at) => (clock.format(at * 1000) === "00:00" ? day : clock).format(at * 1000)),
      },
      { ...axis, size: 48, values: (_plot, ticks) => ticks.map((value) => compact.format(value)) },
    ],
    series: [
      {},
      ...series.map((s, i) => {
        const stroke = color(`--series-${(i % colors) + 1}`);
        const points = { show: false, filter: isolatedPoints, size: 6, fill: stroke };
        return { stroke, width: 2, dash: isDashed(s, i) ? [6, 4] : undefined, points };
      }),
    ],
  };
}

/** @param {{label: string, times: number[], series: Series[], onCursor: (index: number|null) => void}} props */
function Plot({ label, times, series, onCursor }) {
  const container = useRef(/** @type {HTMLElement|null} */ (null));
  const current = useRef(/** @type {uPlot|null} */ (null));
  /** @type {uPlot.AlignedData} */
  const data = [times, ...series.map((s) => s.values)];

  useEffect(() => {
    const element = container.current;
    if (!element) return undefined;
    const plot = new uPlot(plotOptions(element, series, onCursor), data, element);
    current.current = plot;
    const resize = new ResizeObserver(() => {
      if (element.clientWidth !== plot.width) plot.setSize({ width: element.clientWidth, height });
    });
    resize.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const redraw = () => plot.redraw();
    scheme.addEventListener("change", redraw);
    return () => {
      scheme.removeEventListener("change", redraw);
      resize.disconnect();
      plot.destroy();
    };
  }, [series.map((s) => s.label).join("\n")]);
  useEffect(() => current.current?.setData(data), [times, series]);

  return html`<div class="chart-plot" role="img" aria-label=${`Chart: ${label}. Its values are in the next table.`} ref=${container}></div>`;
}

/** @param {{title: string, times: number[], series: Series[], stale: boolean}} props a stale chart has no latest values */
export function Chart({ title, times, series, stale }) {
  const [cursor, setCursor] = useState(/** @type {number|null} */ (null));
  const at = cursor !== null && cursor < times.length ? cursor : null;
  const hasTotals = series.some((s) => s.total !== null);
  const cursorClock = times[1] - times[0] < 60 ? preciseClock : clock;
  const rows = series.map((s, i) => {
    const known = s.values.filter((value) => value !== null);
    return html`<tr key=${s.label}>
      <th scope="row"><span class=${`chart-key chart-key-${(i % colors) + 1} ${isDashed(s, i) ? "chart-key-dashed" : ""}`}></span>${s.label}</th>
      <td>${number(at !== null ? s.values[at] : stale ? null : s.latest)}</td>
      <td>${number(known.length > 0 ? Math.max(...known) : null)}</td>
      ${hasTotals && html`<td>${number(s.total)}</td>`}
    </tr>`;
  });
  return html`
    <${Plot} label=${title} times=${times} series=${series} onCursor=${setCursor} />
    <table class="chart-legend" aria-label=${title}>
      <thead>
        <tr>
          <th scope="col">${at === null ? "Series" : `${day.format(times[at] * 1000)}, ${cursorClock.format(times[at] * 1000)}`}</th>
          <th scope="col">${at === null ? "Latest" : "Value"}</th>
          <th scope="col">Peak</th>
          ${hasTotals && html`<th scope="col">Total</th>`}
        </tr>
      </thead>
      <tbody>${rows}</tbody>
    </table>`;
}
