import { count, time } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { DataTable, Panel } from "../../lib/ui.js";
import { allNodes } from "./status.js";

/** @typedef {import("./status.js").Node} Node */

/** @param {import("./status.js").Check} check */
function checkText({ completed, running, intervalSeconds } = {}) {
  const note = running ? ", running" : intervalSeconds ? "" : ", not scheduled";
  return (completed ? time(completed) : "Never") + note;
}

/** @param {import("./status.js").Damage[]} findings */
function findingsText(findings = []) {
  const counts = ["blocked", "repairing", "repaired"].flatMap((state) => {
    const n = findings.filter((found) => found.state === state).length;
    return n > 0 ? `${count(n)} ${state}` : [];
  });
  return counts.join(", ") || "None";
}

/** @param {{status: import("./status.js").Status}} props */
export function Integrity({ status }) {
  const unknown = "Not reported";
  /** @type {import("../../lib/ui.js").Column<Node>[]} */
  const columns = [
    { title: "Node", cell: (node) => html`<strong class="overview-name">${node.id}</strong>` },
    { title: "Last scrub", cell: ({ integrity }) => (integrity ? checkText(integrity.scrub) : unknown) },
    { title: "Last comparison", cell: ({ integrity }) => (integrity ? checkText(integrity.comparison) : unknown) },
    { title: "Findings", cell: ({ integrity }) => (integrity ? findingsText(integrity.findings) : unknown) },
  ];
  return html`<${Panel} title="Data integrity">
    <${DataTable} label="Integrity checks" columns=${columns} rows=${allNodes(status)} pageSize=${20} empty="No node has joined yet." />
  <//>`;
}
