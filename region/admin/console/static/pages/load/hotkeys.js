// Shows the most accessed and most throttled keys, from Contributor Insights or from a sample.
import { operator } from "../../lib/api.js";
import { count, percent, plural, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { DataTable, ErrorNotice, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Select } from "../metrics/select.js";
import { Bar } from "./bar.js";

/**
 * @typedef {{text: string, value: number, share: number, readUnits?: number, writeUnits?: number}} Key
 * @typedef {object} Section
 * @property {boolean} sampled
 * @property {string} start
 * @property {string} end
 * @property {number} accesses
 * @property {number} throttles
 * @property {number} distinctPartitionKeys
 * @property {Key[]} [partitionKeys]
 * @property {Key[]} [items]
 * @property {Key[]} [throttledPartitionKeys]
 * @property {Key[]} [throttledItems]
 */

/** @typedef {{sections: Section[], missing?: {node: string, reason: string}[]}} Report */

const durations = [
  ["1s", "1 second"],
  ["5s", "5 seconds"],
  ["30s", "30 seconds"],
];
const histories = [
  ["5m", "Last 5 minutes"],
  ["1h", "Last hour"],
  ["24h", "Last day"],
];

/** @param {{title: string, keys?: Key[], throttled?: boolean}} props */
function KeyList({ title, keys, throttled }) {
  if (!keys?.length) return null;
  /** @type {(title: string, value: (key: Key) => number|undefined) => unknown} */
  const amount = (title, value) => ({ title, numeric: true, cell: (/** @type {Key} */ k) => count(value(k) ?? 0) });
  const columns = [
    { title: "Key", cell: (/** @type {Key} */ k) => html`<span class="mono load-key">${k.text}</span>` },
    {
      title: "Share",
      numeric: true,
      cell: (/** @type {Key} */ k) => html`<${Bar} fraction=${k.share} text=${percent(k.share)} />`,
    },
    ...(throttled
      ? [amount("Throttles", (k) => k.value)]
      : [amount("Read units", (k) => k.readUnits), amount("Write units", (k) => k.writeUnits)]),
  ];
  return html`<div><h3>${title}</h3><${DataTable} label=${title} columns=${columns} rows=${keys} empty="" /></div>`;
}

/** @param {{report: Report}} props */
function KeyReport({ report }) {
  const [section] = report.sections;
  if (!section) {
    return html`<p class="muted">
      Contributor Insights does not record accessed keys here. Take a sample while there is traffic, or${" "}
      <${ManualLink} page="operate/hot-keys.md#keep-a-history">keep a history<//>.
    </p>`;
  }
  const summary =
    section.accesses + section.throttles === 0
      ? "no key was accessed. Scans and replicated writes do not count. Take a sample while there is traffic."
      : `${count(section.accesses)} ${section.accesses === 1 ? "access" : "accesses"} to about ${plural(section.distinctPartitionKeys, "partition key")}, ${plural(section.throttles, "throttle")}.`;
  return html`
    ${report.missing?.map((m) => html`<${Notice} tone="warn">The requests to node ${m.node} are missing: ${m.reason}<//>`)}
    <p>
      ${section.sampled ? "Sample" : "Contributor Insights"} from ${time(section.start)} to ${time(section.end)}: ${summary}${" "}
      <${ManualLink} page="operate/hot-keys.md">How keys are ranked<//>
    </p>
    <div class="load-lists">
      <${KeyList} title="Most throttled partition keys" keys=${section.throttledPartitionKeys} throttled />
      <${KeyList} title="Most throttled items" keys=${section.throttledItems} throttled />
      <${KeyList} title="Most accessed partition keys" keys=${section.partitionKeys} />
      <${KeyList} title="Most accessed items" keys=${section.items} />
    </div>`;
}

/** @param {{table: import("../../lib/types.js").TableDescription}} props */
export function HotKeys({ table }) {
  const [index, setIndex] = useState("");
  const [history, setHistory] = useState("1h");
  const [duration, setDuration] = useState("5s");
  // Each click makes a new object, and so takes a new sample.
  const [sample, setSample] = useState(/** @type {{sample: string}|null} */ (null));
  const load = useLoad(
    (signal) => {
      /** @type {Record<string, string>} */
      const subject = index ? { index } : { "table-only": "true" };
      const query = { ...subject, ...(sample ?? { history }) };
      return operator("GET", `/hot-keys/${encodeURIComponent(table.TableName)}`, { query, signal });
    },
    [table.TableName, index, history, sample],
    { refresh: sample ? undefined : 30_000 },
  );
  /** @type {Report|undefined} */
  const report = load.data;
  const indexes = (table.GlobalSecondaryIndexes ?? []).map((x) => [x.IndexName, `Index ${x.IndexName}`]);
  /** @param {string} name */
  const selectIndex = (name) => {
    setIndex(name);
    setSample(null);
  };
  const actions = html`<div class="row load-controls">
    ${indexes.length > 0 && html`<${Select} label="Keys of" value=${index} options=${[["", "The table"], ...indexes]} onChange=${selectIndex} />`}
    ${!sample && report?.sections.length !== 0 && html`<${Select} label="History" value=${history} options=${histories} onChange=${setHistory} />`}
    ${sample && html`<button type="button" onClick=${() => setSample(null)}>Show history</button>`}
    <${Select} label="Sample for" value=${duration} options=${durations} onChange=${setDuration} />
    <button type="button" onClick=${() => setSample({ sample: duration })}>Take a sample</button>
  </div>`;
  let body = html`<p class="muted" role="status">${sample ? "Counting keys on all nodes…" : "Loading…"}</p>`;
  if (load.error) body = html`<${ErrorNotice} error=${load.error} />`;
  else if (report && !(sample && load.loading)) body = html`<${KeyReport} report=${report} />`;
  return html`<${Panel} title="Hot keys" actions=${actions}>${body}<//>`;
}
