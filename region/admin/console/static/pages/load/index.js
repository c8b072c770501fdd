// The Load tab of a table.
import { html } from "../../lib/preact.js";
import { Advice } from "./advice.js";
import { HotKeys } from "./hotkeys.js";
import { Partitions } from "./partitions.js";

/** @param {import("../../lib/types.js").TableProps} props */
export default function Load({ table }) {
  return html`<div class="stack">
    <${Partitions} table=${table} />
    <${HotKeys} table=${table} />
    <${Advice} name=${table.TableName} />
  </div>`;
}
