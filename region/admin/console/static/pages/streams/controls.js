// Turns a table's stream on and off.
import { html, useState } from "../../lib/preact.js";
import { confirm, Dialog, ErrorNotice, ManualLink, Notice, toast, useAction } from "../../lib/ui.js";
import { changeTable, otherRegionsNote, remainingRegions } from "../details/change.js";
import { Form, Select } from "../tables/controls.js";
import { streamViews } from "../tables/definition.js";

/** @typedef {import("../../lib/types.js").TableDescription} Table */

/**
 * With replace, the new stream takes the place of the one that a global table got automatically.
 * @param {{table: Table, replace: boolean, reload: () => void, onClose: () => void}} props
 */
function EnableDialog({ table, replace, reload, onClose }) {
  const views = [...streamViews].filter(([view]) => !replace || view !== table.StreamSpecification?.StreamViewType);
  const [view, setView] = useState(views[0][0]);
  const enable = useAction(async () => {
    await changeTable(table, "UpdateTable", { StreamSpecification: { StreamEnabled: true, StreamViewType: view } });
    toast(`Turned on a new stream for ${table.TableName}.`);
    reload();
    onClose();
  });
  return html`<${Dialog} title=${replace ? "Replace the stream?" : "Turn on the stream"} onClose=${onClose}>
    <${Form} action=${replace ? "Replace" : "Turn on"} danger=${replace} submit=${enable} onCancel=${onClose}>
      <${Select} label="View type" options=${views} value=${view} onValue=${setView} />
      ${
        replace
          ? html`<${Notice} tone="warn">
              This closes the current stream, so its readers and triggers get no further changes. ${otherRegionsNote(table)}${" "}
              It works only once, and only for a stream that was turned on automatically with the first replica.
            <//>`
          : html`<p class="muted">The stream records changes from now on, under a new ARN. ${otherRegionsNote(table)}</p>`
      }
    <//>
  <//>`;
}

/** @param {{table: Table, reload: () => void}} props */
export function StreamControls({ table, reload }) {
  const [dialog, setDialog] = useState(/** @type {"enable" | "replace" | undefined} */ (undefined));
  const disable = useAction(async () => {
    const body = `Changes to ${table.TableName} are no longer recorded, so the stream's readers and triggers miss them for good.
      Existing records stay readable until they expire. Turning it on again starts a new stream with another ARN.
      ${otherRegionsNote(table)}`;
    if (!(await confirm({ title: "Turn off the stream?", body, action: "Turn off", danger: true }))) return;
    await changeTable(table, "UpdateTable", { StreamSpecification: { StreamEnabled: false } }).finally(reload);
    toast(`Turned off the stream of ${table.TableName}.`);
  });
  const enabled = table.StreamSpecification?.StreamEnabled === true;
  const required = enabled && table.MultiRegionConsistency !== "STRONG" && remainingRegions(table).length > 0;
  // DescribeTable does not say whether a stream is the automatic one, but that has this view type.
  const replaceable = required && table.StreamSpecification?.StreamViewType === "NEW_AND_OLD_IMAGES";
  return html`
    ${required && html`<p class="muted">The <${ManualLink} page="develop/streams.md#streams-of-global-tables">stream of a global table<//> cannot be turned off.</p>`}
    <${ErrorNotice} error=${disable.error} />
    <div class="row">
      <button type="button" class=${enabled ? "danger" : undefined} disabled=${required}
        onClick=${() => (enabled ? disable.run() : setDialog("enable"))}>Turn ${enabled ? "off" : "on"} stream</button>
      ${replaceable && html`<button type="button" onClick=${() => setDialog("replace")}>Change view type</button>`}
    </div>
    ${dialog && html`<${EnableDialog} table=${table} replace=${dialog === "replace"} reload=${reload} onClose=${() => setDialog(undefined)} />`}
  `;
}
