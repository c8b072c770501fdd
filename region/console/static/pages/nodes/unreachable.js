import { html } from "../../lib/preact.js";
import { Notice } from "../../lib/ui.js";

/** @param {{nodes: string[], missing: string}} props missing is what the page lacks, such as "events" */
export function Unreachable({ nodes, missing }) {
  if (nodes.length === 0) return null;
  const [subject, their, reasons] =
    nodes.length === 1
      ? ["Node", "Its", "It is down or slow, or runs"]
      : ["Nodes", "Their", "They are down or slow, or run"];
  return html`<${Notice} tone="warn">
    <strong>${subject} ${nodes.join(", ")} did not answer.</strong> ${their} ${missing} are missing. ${reasons} an older release.${" "}
    <a href="#/">See the overview</a>.
  <//>`;
}
