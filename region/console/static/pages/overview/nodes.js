import { bytes, count } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, Panel, Progress } from "../../lib/ui.js";
import { diskTone } from "./status.js";

/** @typedef {import("./status.js").Node} Node */

/** @param {{node: Node, notReady?: string}} props */
function Health({ node, notReady }) {
  if (node.leaving) {
    return html`<${Badge}>${node.assigned > 0 ? "Draining" : "Drained"}${!node.reachable && ", unreachable"}<//>`;
  }
  if (!node.reachable) {
    return html`<${Badge} tone="bad">Unreachable<//>`;
  }
  if (node.disk.slow && !notReady) {
    return html`<${Badge} tone="warn">Slow disk<//>`;
  }
  return notReady ? html`<${Badge} tone="warn">Not ready<//>` : html`<${Badge} tone="ok">Healthy<//>`;
}

/** @param {Node} node */
function diskCell({ id, disk, reachable }) {
  if (disk.totalBytes === 0) {
    return reachable ? "In memory" : "–";
  }
  return html`<span class="overview-disk ${diskTone(disk) ?? ""}">
    <${Progress} value=${1 - disk.freeBytes / disk.totalBytes} label="Disk usage of ${id}" />
    <span class="muted">${bytes(disk.freeBytes)} free</span>
  </span>`;
}

/** @param {{status: import("./status.js").Status}} props */
export function Nodes({ status }) {
  /** @type {import("../../lib/ui.js").Column<Node>[]} */
  const columns = [
    { title: "Node", cell: (node) => html`<strong class="overview-name">${node.id}</strong>` },
    { title: "Health", cell: (node) => html`<${Health} node=${node} notReady=${status.notReady?.[node.id]} />` },
    { title: "Disk", cell: diskCell },
    { title: "Version", cell: (node) => html`<span class="overview-name">${node.version || "–"}</span>` },
    { title: "Zone", cell: (node) => node.zone || "–" },
    { title: "Address", cell: (node) => html`<span class="mono overview-name">${node.address}</span>` },
    { title: "Peers", numeric: true, cell: (node) => count(node.peers?.length ?? node.assigned) },
    { title: "Leaders", numeric: true, cell: (node) => count(node.peers?.filter((peer) => peer.leads).length ?? 0) },
  ];
  const version = status.clusterVersion && html`<span class="muted">Cluster version ${status.clusterVersion}</span>`;
  return html`<${Panel} title="Nodes" actions=${version}>
    <${DataTable} label="Nodes" columns=${columns} rows=${status.nodes ?? []} pageSize=${20} empty="No node has joined yet." />
  <//>`;
}
