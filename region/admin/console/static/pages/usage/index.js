// A month's usage by account, table or tag.
import { config, now, operator } from "../../lib/api.js";
import { bytes, count } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { Badge, DataTable, Field, ManualLink, Notice, Panel } from "../../lib/ui.js";

/**
 * @typedef {object} Row
 * @property {string} [account]
 * @property {string} [accountName]
 * @property {string} [table]
 * @property {string} [tableId]
 * @property {boolean} [deleted]
 * @property {string} [tagValue]
 * @property {number} readUnits
 * @property {number} writeUnits
 * @property {number} replicatedWriteUnits
 * @property {number} storedBytes
 * @property {number} backupBytes
 * @property {number} replicatedBytes
 */

/** @typedef {{by: string, rows: Row[], gaps: {from: string, to: string, reason: string}[]}} Report */
/** @typedef {import("../../lib/ui.js").Column<Row>} Column */

/** @type {Column} */
const account = {
  title: "Account",
  cell: (r) => html`${r.account} <span class="muted">${r.accountName}</span>`,
};

/** @type {Column} */
const table = {
  title: "Table",
  cell: (r) => html`<span title=${r.tableId}>${r.table}</span> ${r.deleted && html`<${Badge}>Deleted<//>`}`,
};

/** @type {Column} */
const tagValue = { title: "Tag value", cell: (r) => r.tagValue ?? html`<span class="muted">Untagged</span>` };

/** @type {Column[]} */
const amounts = [
  { title: "Read units", cell: (r) => count(r.readUnits), numeric: true },
  { title: "Write units", cell: (r) => count(r.writeUnits), numeric: true },
  { title: "Replicated write units", cell: (r) => count(r.replicatedWriteUnits), numeric: true },
  { title: "Stored", cell: (r) => bytes(r.storedBytes), numeric: true },
  { title: "Backups", cell: (r) => bytes(r.backupBytes), numeric: true },
  { title: "Replicated", cell: (r) => bytes(r.replicatedBytes), numeric: true },
];

/** Returns the current month and the 13 before it, in UTC. */
function months() {
  const today = new Date(now());
  return Array.from({ length: 14 }, (_, back) =>
    new Date(Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - back)).toISOString().slice(0, 7),
  );
}

/** @param {Report} report */
function show({ by, rows, gaps }) {
  const labels = { account: [account], table: [account, table] }[by] ?? [account, tagValue];
  const warnings = gaps.map(
    ({ from, to, reason }) =>
      html`<${Notice} tone="warn">Usage of ${from === to ? from : `${from} to ${to}`} may be incomplete: ${reason}.<//>`,
  );
  return html`${warnings}
    <${DataTable} label="Usage" columns=${[...labels, ...amounts]} rows=${rows} pageSize=${50} empty="No usage was recorded in this month." />
    <small class="muted">Stored and backup bytes are averages over the month.${" "}
      <${ManualLink} page="operate/usage.md">About usage<//></small>`;
}

/** @param {(value: string) => void} set */
const setting = (set) => (/** @type {{currentTarget: {value: string}}} */ event) => set(event.currentTarget.value);

export default function Usage() {
  const [month, setMonth] = useState(months()[0]);
  const [kind, setKind] = useState("account");
  const [tag, setTag] = useState("team");
  const by = kind === "tag" ? `tag:${tag}` : kind;
  const load = useLoad((signal) => operator("GET", "/usage", { query: { month, by }, signal }), [month, by]);
  const refresh = html`<button type="button" onClick=${load.reload}>Refresh</button>`;
  return html`<div class="row">
      <${Field} label="Month">
        <select value=${month} onChange=${setting(setMonth)}>${months().map((m) => html`<option>${m}</option>`)}</select>
      <//>
      <${Field} label="Group by">
        <select value=${kind} onChange=${setting(setKind)}>
          <option value="account">Account</option>
          <option value="table">Table</option>
          <option value="tag">Tag</option>
        </select>
      <//>
      ${kind === "tag" && html`<${Field} label="Tag key"><input value=${tag} onChange=${setting(setTag)} /><//>`}
    </div>
    <${Panel} title="Usage in ${config.region}" actions=${refresh} load=${load}>${show}<//>`;
}
