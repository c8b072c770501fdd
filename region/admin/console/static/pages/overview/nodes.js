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
    {
      title: "Leaders",
      numeric: true,
      cell: (node) => (node.reachable ? count(node.peers?.filter((peer) => peer.leads).length ?? 0) : "–"),
    },
  ];
  const version = status.clusterVersion && html`<span class="muted">Cluster version ${status.clusterVersion}</span>`;
  return html`<${Panel} title="Nodes" actions=${version}>
    <${DataTable} label="Nodes" columns=${columns} rows=${status.nodes ?? []} pageSize=${20} empty="No node has joined yet." />
  <//>`;
}

/** @type {Record<string, keyof import("./status.js").DiskEstimate>} */
const estimatedKinds = {
  Items: "itemBytes",
  Indexes: "indexBytes",
  Streams: "streamBytes",
  Journals: "journalBytes",
  Snapshots: "snapshotBytes",
  Garbage: "garbageBytes",
  Unclassified: "unclassifiedBytes",
};

/** @param {{status: import("./status.js").Status}} props */
export function DiskUse({ status }) {
  const rows = (status.nodes ?? []).flatMap(({ id, disk }) => (disk.usage ? [{ id, ...disk.usage }] : []));
  if (rows.length === 0) {
    return null;
  }
  /** @type {import("../../lib/ui.js").Column<(typeof rows)[number]>[]} */
  const columns = [
    { title: "Node", cell: (row) => html`<strong class="overview-name">${row.id}</strong>` },
    { title: "Total", numeric: true, cell: (row) => bytes(row.totalBytes) },
  ];
  for (const [title, key] of Object.entries(estimatedKinds)) {
    columns.push({ title, numeric: true, cell: (row) => `~${bytes(row.estimated[key])}` });
  }
  columns.push({ title: "WAL", numeric: true, cell: (row) => bytes(row.walBytes) });
  columns.push({ title: "Other", numeric: true, cell: (row) => bytes(row.otherBytes) });
  return html`<${Panel} title="Disk use" actions=${html`<span class="muted">~ marks an estimate</span>`}>
    <${DataTable} label="Disk use" columns=${columns} rows=${rows} pageSize=${20} />
  <//>`;
}
