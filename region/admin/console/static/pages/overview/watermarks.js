// How complete this region's replicas are.

import { duration, time } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink } from "../../lib/ui.js";
import { millis } from "./status.js";
import { TableLinks } from "./table-links.js";

/** @typedef {import("./status.js").Watermark} Watermark */

/**
 * The states, the most urgent first.
 * @type {Record<string, {label: string, tone?: import("../../lib/ui.js").Tone, note?: string}>}
 */
const states = {
  STALE: { label: "Stale", tone: "warn", note: "Later writes may be missing." },
  UNKNOWN: { label: "Unknown", tone: "warn", note: "The source has not reported yet." },
  BACKFILLING: { label: "Backfilling", note: "A replica is being created." },
  CURRENT: { label: "Current", tone: "ok" },
};

/** @param {Watermark} w */
const ageOf = (w) => `${w.stored ? "at least " : ""}${duration(millis(w.staleness ?? 0))}`;

/** @param {Watermark} w */
function noteOf(w) {
  const refill = w.refilling && `${w.refilling} is being backfilled again.`;
  const notes = [w.stored && "Stored before a restart.", refill, w.reason];
  return notes.filter(Boolean).join(" ") || (states[w.state]?.note ?? "–");
}

/** @type {import("../../lib/ui.js").Column<Watermark>[]} */
const columns = [
  { title: "Table", cell: (w) => html`<${TableLinks} names=${[w.table]} />` },
  { title: "From region", cell: (w) => w.source },
  {
    title: "State",
    cell: ({ state }) => html`<${Badge} tone=${states[state]?.tone}>${states[state]?.label ?? state}<//>`,
  },
  { title: "Complete through", cell: (w) => (w.completeThrough ? time(w.completeThrough) : "–") },
  { title: "Staleness", numeric: true, cell: (w) => (w.completeThrough ? ageOf(w) : "–") },
  { title: "Notes", cell: noteOf },
];

/** @param {{status: import("./status.js").Status, table?: string}} props */
export function Watermarks({ status, table }) {
  const order = Object.keys(states);
  const rows = (status.watermarks ?? [])
    .filter((w) => !table || w.table === table)
    .sort((a, b) => order.indexOf(a.state) - order.indexOf(b.state));
  return html`
    <${DataTable} label="Watermarks" columns=${columns.slice(table ? 1 : 0)} rows=${rows} pageSize=${10} empty="No watermarks yet." />
    <small class="muted">
      ${status.region} has every write that the other region acknowledged before that time.${" "}
      <${ManualLink} page="regions/failover.md#watermarks">About watermarks<//>
    </small>
  `;
}
