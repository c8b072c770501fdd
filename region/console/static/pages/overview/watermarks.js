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
  UNSUPPORTED: { label: "Unsupported", note: "The source is below cluster version 9." },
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
      <${ManualLink} page="failover.md#watermarks">About watermarks<//>
    </small>
  `;
}

/**
 * @param {import("./status.js").Status} status
 * @returns {Generator<import("./findings.js").Finding>}
 */
export function* watermarkFindings({ region, watermarks = [] }) {
  const manual = "failover.md#unplanned-failover";
  const cause = (/** @type {Watermark} */ w) => (w.reason ? ` Cause: ${w.reason}` : "");
  for (const replica of new Set(watermarks.map((w) => w.refilling).filter(Boolean))) {
    yield {
      tone: "warn",
      title: `Replicas in ${replica} are being backfilled again`,
      detail: "They may lack items until that has finished.",
      manual: "failover.md#watermarks",
      tables: [...new Set(watermarks.filter((w) => w.refilling === replica).map((w) => w.table))],
    };
  }
  for (const source of new Set(watermarks.map((w) => w.source))) {
    const stale = watermarks.filter((w) => w.source === source && w.state === "STALE");
    if (stale.length > 0) {
      const oldest = stale.reduce((a, b) => ((b.staleness ?? 0) > (a.staleness ?? 0) ? b : a));
      const age = millis(oldest.staleness ?? 0);
      const extent = stale.some((w) => w.stored)
        ? `That is at least the last ${duration(age)}: the time was stored before a restart.`
        : `That is the last ${duration(age)}. ${region} has all earlier ones to these tables.`;
      yield {
        tone: age > 60_000 ? "bad" : "warn",
        title: `Writes from ${source} since ${time(oldest.completeThrough ?? "")} may be missing`,
        detail: extent + cause(oldest),
        manual,
        tables: stale.map((w) => w.table),
      };
    }
    const unknown = watermarks.filter((w) => w.source === source && millis(w.unknownFor ?? 0) > 60_000);
    if (unknown.length > 0) {
      yield {
        tone: "warn",
        title: `There is no watermark from ${source}`,
        detail: `Its writes of any age may be missing.${cause(unknown[0])}`,
        manual,
        tables: unknown.map((w) => w.table),
      };
    }
  }
}
