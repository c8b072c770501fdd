// Lists of backups, with their actions.
import { ApiError, dynamodb, now } from "../../lib/api.js";
import { bytes } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef, useState } from "../../lib/preact.js";
import { repeatable } from "../../lib/repeat.js";
import { Badge, confirm, DataTable, Dialog, ErrorNotice, Panel, toast, useAction } from "../../lib/ui.js";
import { Form, NameInput } from "../tables/controls.js";
import { useRestores } from "./progress.js";
import { RestoreBackup, restoredName } from "./restore.js";
import { inputValue, utc } from "./times.js";

/**
 * @typedef {object} Backup
 * @property {string} BackupArn
 * @property {string} BackupName
 * @property {string} BackupStatus
 * @property {string} BackupType
 * @property {number} BackupCreationDateTime
 * @property {number} [BackupExpiryDateTime]
 * @property {number} BackupSizeBytes
 * @property {string} TableName
 * @property {string} TableId
 */

/**
 * Returns backups, the newest first. ListBackups starts with the oldest, so all pages are needed.
 * @param {string | undefined} table
 * @param {AbortSignal} [signal]
 */
async function listBackups(table, signal) {
  /** @type {Backup[]} */
  const all = [];
  /** @type {string | undefined} */
  let start;
  do {
    const page = await dynamodb(
      "ListBackups",
      { TableName: table, BackupType: "ALL", ExclusiveStartBackupArn: start },
      { signal },
    );
    all.push(...page.BackupSummaries);
    start = page.LastEvaluatedBackupArn;
  } while (start);
  return all.reverse();
}

/**
 * Loads backups, and refreshes them more often while one is being created.
 * @param {string} [table] all tables by default
 */
function useBackups(table) {
  const creating = useRef(false);
  return useLoad(
    async (signal) => {
      const backups = await listBackups(table, signal);
      creating.current = backups.some((backup) => backup.BackupStatus === "CREATING");
      return backups;
    },
    [table],
    { refresh: creating.current ? 1000 : 30_000 },
  );
}

/** @type {import("../../lib/ui.js").Column<Backup>} */
const tableColumn = { title: "Table", cell: (b) => html`<div class="backups-name">${b.TableName}</div>` };

/** @param {Backup} backup */
function statusCell({ BackupStatus }) {
  const tone = BackupStatus === "AVAILABLE" ? "ok" : BackupStatus === "CREATING" ? "warn" : "neutral";
  return html`<${Badge} tone=${tone}>${BackupStatus}<//>`;
}

/**
 * @param {object} props
 * @param {Backup[]} props.backups
 * @param {string} [props.tableId] the table whose page this is, if any
 * @param {string} props.empty
 * @param {() => void} props.reload
 * @param {import("./restore.js").OnStarted} props.onRestore
 */
function BackupList({ backups, tableId, empty, reload, onRestore }) {
  const [restoring, setRestoring] = useState(/** @type {Backup | null} */ (null));
  const remove = useAction(async (/** @type {Backup} */ backup) => {
    const confirmed = await confirm({
      title: "Delete backup?",
      body: `Backup ${backup.BackupName} of ${backup.TableName}, from ${utc(backup.BackupCreationDateTime * 1000)}, will be deleted. This cannot be undone.`,
      action: "Delete backup",
      danger: true,
    });
    if (!confirmed) return;
    const { BackupArn } = backup;
    await repeatable(
      ["DeleteBackup", BackupArn],
      () => dynamodb("DeleteBackup", { BackupArn }),
      (refusal) => refusal instanceof ApiError && refusal.code === "BackupNotFoundException",
    );
    toast(`Deleted backup ${backup.BackupName}.`);
    reload();
  });
  /** @param {Backup} b */
  const nameCell = (b) => html`<div class="backups-name">
    ${b.BackupName}
    ${tableId && b.TableId !== tableId && html`<div class="muted">Of an earlier table with this name</div>`}
  </div>`;
  /** @param {Backup} b */
  const actionsCell = (b) => html`<div class="backups-actions">
    ${b.BackupStatus === "AVAILABLE" && html`<button type="button" aria-label=${`Restore ${b.BackupName}`} onClick=${() => setRestoring(b)}>Restore</button>`}
    ${
      b.BackupStatus === "AVAILABLE" &&
      b.BackupType === "USER" &&
      html`<button type="button" aria-label=${`Delete ${b.BackupName}`} onClick=${() => remove.run(b)}>Delete</button>`
    }
  </div>`;
  /** @type {import("../../lib/ui.js").Column<Backup>[]} */
  const columns = [
    ...(tableId ? [] : [tableColumn]),
    { title: "Name", cell: nameCell },
    { title: "Status", cell: statusCell },
    { title: "Created", cell: (b) => html`<span class="backups-date">${utc(b.BackupCreationDateTime * 1000)}</span>` },
    {
      title: "Type",
      cell: (b) => (b.BackupExpiryDateTime ? `System, expires ${utc(b.BackupExpiryDateTime * 1000)}` : "On-demand"),
    },
    {
      title: "Estimated size",
      numeric: true,
      cell: (b) => (b.BackupStatus === "AVAILABLE" ? bytes(b.BackupSizeBytes) : "–"),
    },
    { title: "Actions", cell: actionsCell },
  ];
  return html`
    <${ErrorNotice} error=${remove.error} />
    <${DataTable} label="Backups" columns=${columns} rows=${backups} rowKey="BackupArn" pageSize=${20} empty=${empty} />
    ${
      restoring &&
      html`<${RestoreBackup} backup=${restoring} suggestion=${tableId ? restoredName(restoring.TableName) : restoring.TableName}
        onStarted=${onRestore} onClose=${() => setRestoring(null)} />`
    }`;
}

/** @param {{table: string, backups: Backup[], onDone: () => void, onClose: () => void}} props */
function CreateBackup({ table, backups, onDone, onClose }) {
  // Only an attempt in the same dialog is a repeat. Later, the user wants the later items.
  const [opened] = useState(() => ({ at: now(), known: new Set(backups.map((b) => b.BackupArn)) }));
  const [name, setName] = useState(`${table.slice(0, 200)}-${inputValue(now(), "UTC").replace(/[-:]/g, "")}Z`);
  /** @param {number} since */
  const exists = async (since) => {
    // A user who may not list backups can still try again.
    const all = await listBackups(table).catch((error) => (error.denied ? [] : Promise.reject(error)));
    return all.some(
      (b) => b.BackupName === name && b.BackupCreationDateTime * 1000 >= since && !opened.known.has(b.BackupArn),
    );
  };
  // Names need not be unique, so the node would not refuse a repeat.
  /** @param {number} [since] */
  const send = async (since) => {
    if (!since || !(await exists(since))) await dynamodb("CreateBackup", { TableName: table, BackupName: name });
  };
  const create = useAction(async () => {
    await repeatable(["CreateBackup", table, name, opened.at], send, () => false);
    onDone();
    onClose();
  });
  return html`<${Dialog} title="Create backup" onClose=${onClose}>
    <${Form} action="Create" submit=${create} onCancel=${onClose}>
      <${NameInput} label="Backup name" autofocus value=${name} onValue=${setName} />
    <//>
  <//>`;
}

/** @param {{table: import("../../lib/types.js").TableDescription, noStore: boolean, onRestore: import("./restore.js").OnStarted}} props */
export function TableBackups({ table, noStore, onRestore }) {
  const load = useBackups(table.TableName);
  const [creating, setCreating] = useState(false);
  const actions = html`<button type="button" disabled=${noStore} onClick=${() => setCreating(true)}>Create backup</button>`;
  const empty = noStore
    ? "No backups. Set up an object store first."
    : "No backups. Choose “Create backup” to make one. It outlives the table.";
  /** @param {Backup[]} backups */
  const list = (backups) =>
    html`<${BackupList} backups=${backups} tableId=${table.TableId} empty=${empty} reload=${load.reload} onRestore=${onRestore} />`;
  return html`<${Panel} title="Backups" actions=${actions} load=${load}>${list}<//>
    ${creating && html`<${CreateBackup} table=${table.TableName} backups=${load.data ?? []} onDone=${load.reload} onClose=${() => setCreating(false)} />`}`;
}

/**
 * Lists the backups that no table's page shows. Those of a name that is in use again are on that table's page.
 * @param {{existing: string[], onRestored: () => void}} props
 */
export function DeletedTableBackups({ existing, onRestored }) {
  const load = useBackups();
  const restores = useRestores(onRestored);
  const names = new Set(existing);
  /** @param {Backup[]} backups */
  const list = (backups) =>
    html`<${BackupList} backups=${backups.filter((backup) => !names.has(backup.TableName))} reload=${load.reload} onRestore=${restores.add}
      empty="No deleted table has a backup. If a table of the same name exists, look at its Backups tab." />`;
  return html`${restores.view}<${Panel} title="Backups of deleted tables" load=${load}>${list}<//>`;
}
