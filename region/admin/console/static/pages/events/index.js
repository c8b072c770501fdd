// The log of the region's recent events.
import { config, operator } from "../../lib/api.js";
import { count, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { navigate } from "../../lib/route.js";
import { Badge, DataTable, Panel } from "../../lib/ui.js";
import { Select } from "../metrics/select.js";
import { Unreachable } from "../nodes/unreachable.js";
import { TableLinks } from "../overview/table-links.js";

/**
 * @typedef {{time: string, node: string, kind: string, table?: string, message: string}} RegionEvent
 * @typedef {{events: RegionEvent[], unreachable: string[]}} EventLog newest first
 */

const kinds = new Map([
  ["node", "Node failures and restarts"],
  ["election", "Elections"],
  ["split", "Splits"],
  ["move", "Moves"],
  ["repair", "Repairs"],
  ["link", "Link changes"],
]);

/** @type {import("../../lib/ui.js").Column<RegionEvent>[]} */
const columns = [
  { title: "Time", cell: (event) => html`<time class="events-time" datetime=${event.time}>${time(event.time)}</time>` },
  { title: "Kind", cell: (event) => html`<${Badge}>${event.kind}<//>` },
  { title: "Event", cell: (event) => html`<div class="events-message">${event.message}</div>` },
  { title: "Table", cell: (event) => (event.table ? html`<${TableLinks} names=${[event.table]} />` : "–") },
  { title: "Reported by", cell: (event) => html`<span class="overview-name">${event.node}</span>` },
];

/** @param {{log: EventLog, kind: string}} props an empty kind means all */
function Log({ log, kind }) {
  /** @param {string} wanted */
  const eventsOf = (wanted) => log.events.filter((event) => !wanted || event.kind === wanted);
  const options = [["", "All kinds"], ...kinds].map(([id, title]) => [id, `${title} (${count(eventsOf(id).length)})`]);
  return html`<div class="row">
      <${Select} label="Kind" value=${kind} options=${options}
        onChange=${(/** @type {string} */ id) => navigate(id ? `#/events?kind=${id}` : "#/events")} />
    </div>
    <${Unreachable} nodes=${log.unreachable} missing="events" />
    <${DataTable} key=${kind} label="Events" columns=${columns} rows=${eventsOf(kind)} pageSize=${50}
      empty="No recent ${kinds.get(kind)?.toLowerCase() ?? "events"}." />
    <small class="muted">The newest events of each kind. A node forgets its events when it restarts.</small>`;
}

/** @param {{query: URLSearchParams}} props */
export default function Events({ query }) {
  const kind = [...kinds.keys()].find((id) => id === query.get("kind")) ?? "";
  const load = useLoad((signal) => operator("GET", "/events", { signal }), [], { refresh: 5000, timeout: 15_000 });
  const refresh = html`<button type="button" onClick=${load.reload}>Refresh</button>`;
  return html`<${Panel} title="Recent events in ${config.region}" actions=${refresh} load=${load}>
    ${(/** @type {EventLog} */ log) => html`<${Log} log=${log} kind=${kind} />`}
  <//>`;
}
