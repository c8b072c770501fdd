import { html } from "../../lib/preact.js";
import { Notice } from "../../lib/ui.js";

/** @param {{nodes: string[], missing: string}} props missing is what the page lacks, such as "events" */
export function Unreachable({ nodes, missing }) {
  if (nodes.length === 0) return null;
  const [subject, their, they] = nodes.length === 1 ? ["Node", "Its", "It is"] : ["Nodes", "Their", "They are"];
  return html`<${Notice} tone="warn">
    <strong>${subject} ${nodes.join(", ")} did not answer.</strong> ${their} ${missing} are missing. ${they} down or slow.${" "}
    <a href="#/">See the overview</a>.
  <//>`;
}
