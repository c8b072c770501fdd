// Deletes a table, and changes its deletion protection.
import { ApiError, config, dynamodb } from "../../lib/api.js";
import { html, useState } from "../../lib/preact.js";
import { repeatable } from "../../lib/repeat.js";
import { navigate } from "../../lib/route.js";
import { Badge, confirm, Dialog, ErrorNotice, Field, ManualLink, Panel, toast, useAction } from "../../lib/ui.js";
import { changeTable, remainingRegions } from "./change.js";

/** @typedef {import("../../lib/types.js").TableDescription} Table */

/** @param {{table: Table}} props */
function Consequences({ table }) {
  const others = remainingRegions(table);
  if (others.length === 0) {
    return html`<p>
      This deletes the table with all its items and indexes. Only a <${ManualLink} page="operate/backups.md#recover-a-deleted-table">backup<//> can bring them back.
    </p>`;
  }
  return html`<p>This deletes only the replica in ${config.region}. The table and its items remain in ${others.join(", ")}.</p>
    <p>
      The replica rejects writes at once, and stays <code>DELETING</code> until another region has all its writes. Paused replication or
      an outage delays that. <${ManualLink} page="regions/global-tables.md#delete-a-replica">About deleting a replica<//>
    </p>`;
}

/** @param {Table} table */
async function deleteTable(table) {
  const { TableName } = table;
  // DeleteTable takes only a name, and the description on the page may be out of date.
  const { Table } = await dynamodb("DescribeTable", { TableName });
  if (Table.TableId !== table.TableId) throw new Error(`Nothing was deleted: ${TableName} is now a different table.`);
  if (remainingRegions(Table).length === 0 && remainingRegions(table).length > 0) {
    throw new Error("Nothing was deleted: this has become the table's last replica.");
  }
  await dynamodb("DeleteTable", { TableName });
}

/** @param {Table} table */
const isDeleted = ({ TableName, TableId }) =>
  dynamodb("DescribeTable", { TableName }).then(
    ({ Table }) => Table.TableId !== TableId || Table.TableStatus === "DELETING",
    (error) => error instanceof ApiError && error.code === "ResourceNotFoundException",
  );

/** @param {{table: Table, onClose: () => void}} props */
function DeleteDialog({ table, onClose }) {
  const name = table.TableName;
  const [typed, setTyped] = useState("");
  const deletion = useAction(async () => {
    await repeatable(
      [table.TableId, "DeleteTable"],
      () => deleteTable(table),
      () => isDeleted(table),
    );
    toast(`Deleting ${name} in ${config.region}`);
    navigate("#/tables");
  });
  const ready = typed === name && !deletion.busy;
  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    if (ready) deletion.run();
  };
  /** @param {Event & {currentTarget: HTMLInputElement}} event */
  const type = (event) => setTyped(event.currentTarget.value);
  return html`<${Dialog} title=${`Delete ${name}?`} onClose=${onClose}>
    <form class="stack" onSubmit=${submit}>
      <${Consequences} table=${table} />
      <${Field} label="Type the table's name to confirm">
        <input value=${typed} onInput=${type} autofocus autocomplete="off" autocapitalize="off" spellcheck=${false} />
      <//>
      <${ErrorNotice} error=${deletion.error} />
      <div class="row dialog-actions">
        <button type="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="danger" disabled=${!ready}>Delete</button>
      </div>
    </form>
  <//>`;
}

/**
 * Says why the table cannot be deleted now, or returns null.
 * @param {Table} table
 */
function obstacle(table) {
  if (table.TableStatus === "DELETING") return "The table is being deleted.";
  if (table.MultiRegionConsistency === "STRONG" && remainingRegions(table).length > 0) {
    return html`One replica of a strong table cannot be deleted alone.${" "}
      <${ManualLink} page="regions/strong-tables.md#delete-replicas">Delete the other replicas first<//>`;
  }
  return table.DeletionProtectionEnabled ? "The table cannot be deleted while it is protected." : null;
}

/** @param {{table: Table, reload: () => void}} props */
export function Deletion({ table, reload }) {
  const [asking, setAsking] = useState(false);
  const isProtected = table.DeletionProtectionEnabled === true;
  const protection = useAction(async () => {
    const question = {
      title: "Turn off deletion protection?",
      body: `Anyone with the permission can then delete ${table.TableName} in ${config.region}.`,
      action: "Turn off",
      danger: true,
    };
    if (isProtected && !(await confirm(question))) return;
    await changeTable(table, "UpdateTable", { DeletionProtectionEnabled: !isProtected }).finally(reload);
  });
  const reason = obstacle(table);
  return html`<${Panel} title="Deletion">
    <div class="stack">
      <p>Deletion protection is <${Badge} tone=${isProtected ? "ok" : "neutral"}>${isProtected ? "on" : "off"}<//> ${reason}</p>
      <${ErrorNotice} error=${protection.error} />
      <div class="row">
        <button type="button" disabled=${table.TableStatus === "DELETING"} onClick=${() => protection.run()}>
          Turn ${isProtected ? "off" : "on"} protection
        </button>
        <button type="button" class="danger" disabled=${reason !== null} onClick=${() => setAsking(true)}>Delete table</button>
      </div>
    </div>
    ${asking && html`<${DeleteDialog} table=${table} onClose=${() => setAsking(false)} />`}
  <//>`;
}
