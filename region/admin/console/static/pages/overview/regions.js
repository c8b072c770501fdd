import { count, duration, time } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink, Panel } from "../../lib/ui.js";
import { millis } from "./status.js";
import { TableLinks } from "./table-links.js";

/** @typedef {import("./status.js").Remote} Remote */

/** @param {{remote: Remote, reachable: number, problems?: import("./status.js").Problem[]}} props */
function LinkState({ remote, reachable, problems }) {
  if (remote.linked === 0) {
    return html`<${Badge} tone="bad">Unreachable<//>`;
  }
  if (remote.linked < reachable) {
    return html`<${Badge} tone="warn">Partly connected<//>`;
  }
  const behind = problems?.some((p) => p.code === "replication_lag" && p.subject.remoteRegion === remote.region);
  return behind ? html`<${Badge} tone="warn">Behind<//>` : html`<${Badge} tone="ok">Connected<//>`;
}

/** @param {{status: import("./status.js").Status, actions: import("../../lib/preact.js").Children}} props */
export function Regions({ status, actions }) {
  const nodes = status.nodes ?? [];
  const reachable = nodes.filter((node) => node.reachable).length;
  /** @type {import("../../lib/ui.js").Column<Remote>[]} */
  const columns = [
    {
      title: "Link",
      cell: ({ region, foundedAnew, bandwidthBytesPerSecond }) => html`
        <span class="overview-name"><span class="muted overview-origin">${status.region} → </span><strong>${region}</strong></span>
        ${foundedAnew && html`<div class="muted">Bootstrapped again, first seen ${time(foundedAnew)}</div>`}
        ${bandwidthBytesPerSecond && html`<div class="muted">Capped at ${bandwidthBytesPerSecond / 1e6} MB/s</div>`}
      `,
    },
    {
      title: "State",
      cell: (remote) => html`<${LinkState} problems=${status.problems} remote=${remote} reachable=${reachable} />`,
    },
    { title: "Lag", numeric: true, cell: (remote) => duration(millis(remote.lagNanos)) },
    { title: "Backlog", numeric: true, cell: (remote) => count(remote.pending) },
    { title: "Connected nodes", numeric: true, cell: (remote) => `${remote.linked} of ${nodes.length}` },
    {
      title: "Tables",
      numeric: true,
      cell: ({ region }) => count(status.tables.filter((table) => table.replicas?.[region]).length),
    },
    {
      title: "Paused tables",
      cell: ({ paused }) => (paused ? html`<${TableLinks} names=${paused} tab="conflicts" />` : "None"),
    },
  ];
  const empty = html`${status.region} is not linked to another region. <${ManualLink} page="operate/machines.md#link-regions">Link regions<//> to
    ${" "}replicate tables.`;
  return html`<${Panel} title="Regions" actions=${actions}>
    <${DataTable} label="Links to other regions" columns=${columns} rows=${status.replication} empty=${empty} />
    ${
      status.replication.length > 0 &&
      html`<small class="muted">The backlog is the changes that a region has not acknowledged. The lag is the age of the oldest.</small>`
    }
  <//>`;
}
