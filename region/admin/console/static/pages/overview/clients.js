// Shows which regions' clients of the global endpoint are served by another region.

import { time } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { DataTable, ManualLink, Panel } from "../../lib/ui.js";

/** @typedef {import("./status.js").Assignment} Assignment */

/** @param {Assignment} assignment */
function noteOf({ movingTo, takenFrom }) {
  if (movingTo) return `Requests wait for the handover to ${movingTo}`;
  return takenFrom ? `Taken over from ${takenFrom}` : "–";
}

/** @type {import("../../lib/ui.js").Column<Assignment>[]} */
const columns = [
  { title: "Clients of", cell: ({ region }) => region },
  { title: "Served by", cell: ({ servedBy }) => servedBy },
  { title: "Since", cell: ({ since }) => time(since) },
  { title: "Notes", cell: noteOf },
];

/** @param {{status: import("./status.js").Status}} props */
export function Clients({ status: { clients = [] } }) {
  const manual = html`<${ManualLink} page="regions/global-endpoint.md">Manual<//>`;
  return (
    clients.length > 0 &&
    html`<${Panel} title="Global endpoint" actions=${manual}>
      <${DataTable} label="Moved clients" columns=${columns} rows=${clients} rowKey="region" />
    <//>`
  );
}
