// The dialogs that start a restore.
import { dynamodb, now } from "../../lib/api.js";
import { html, useState } from "../../lib/preact.js";
import { repeatable } from "../../lib/repeat.js";
import { Dialog, ManualLink, useAction } from "../../lib/ui.js";
import { Form, Input, NameInput, Select } from "../tables/controls.js";
import { jobOf } from "./progress.js";
import { inputValue, localZone, parseInput, utc } from "./times.js";

/**
 * @typedef {import("./times.js").Zone} Zone
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {(target: Table) => void} OnStarted
 * @typedef {{onStarted: OnStarted, onClose: () => void}} Callbacks
 * @typedef {{BackupArn?: string, SourceTableName?: string, RestoreDateTime?: number}} Source of a restore, as in its request
 */

/**
 * Suggests a name for the copy of a table. Names have at most 255 characters.
 * @param {string} name
 */
export const restoredName = (name) => `${name.slice(0, 246)}-restored`;

/**
 * Reports whether a table comes from a restore of source that began after since, or undefined if nothing tells.
 * @param {Table} table
 * @param {Source} source
 * @param {number} since
 */
async function isRestored({ TableName, CreationDateTime, RestoreSummary: summary }, source, since) {
  if (CreationDateTime * 1000 < since) return false;
  if (!summary) {
    // The job of a restore that has ended does not name its source.
    const absent = await jobOf(TableName).then(
      (job) => !job || !!job.error || Date.parse(job.created) < since,
      () => false,
    );
    return absent ? false : undefined;
  }
  if (source.BackupArn || summary.SourceBackupArn) return source.BackupArn === summary.SourceBackupArn;
  if (!summary.SourceTableArn?.endsWith(`/${source.SourceTableName}`)) return false;
  // A restore to "now" names no time to compare.
  return source.RestoreDateTime === undefined ? undefined : source.RestoreDateTime === summary.RestoreDateTime;
}

/** @param {Callbacks & {title: string, suggestion: string, source: () => Source, children: unknown}} props */
function RestoreDialog({ title, suggestion, source, onStarted, onClose, children }) {
  const [target, setTarget] = useState(suggestion);
  // Only an attempt in the same dialog is a repeat. Later, the same request may mean other items.
  const [opened] = useState(now);
  const restore = useAction(async () => {
    const input = { ...source(), TargetTableName: target };
    const operation = input.BackupArn ? "RestoreTableFromBackup" : "RestoreTableToPointInTime";
    /** @type {Error | undefined} */
    let doubt;
    await repeatable(
      [operation, input, opened],
      async () => onStarted((await dynamodb(operation, input)).TableDescription),
      async (_, since) => {
        const { Table } = await dynamodb("DescribeTable", { TableName: target });
        const restored = await isRestored(Table, input, since);
        if (restored === undefined) {
          doubt = new Error(
            `${target} exists now, from your earlier attempt or from someone else's request. Check its items, or choose another name.`,
          );
        }
        if (restored) onStarted(Table);
        return !!restored;
      },
    ).catch((refusal) => Promise.reject(doubt ?? refusal));
    onClose();
  });
  return html`<${Dialog} title=${title} onClose=${onClose}>
    <${Form} action="Restore" submit=${restore} onCancel=${onClose}>
      ${children}
      <${NameInput} label="New table name" value=${target} onValue=${setTarget} />
      <span class="muted">
        A restore creates a new table, without replicas, stream, TTL or resource policy.
        ${" "}<${ManualLink} page="operate/backups.md#what-a-restored-table-has">What is restored<//>
      </span>
    <//>
  <//>`;
}

/** @param {Callbacks & {backup: import("./list.js").Backup, suggestion: string}} props */
export function RestoreBackup({ backup, ...rest }) {
  const source = () => ({ BackupArn: backup.BackupArn });
  return html`<${RestoreDialog} title="Restore backup" source=${source} ...${rest}>
    <span class="backups-text">
      Backup <strong>${backup.BackupName}</strong> holds ${backup.TableName} as of ${utc(backup.BackupCreationDateTime * 1000)}.
    </span>
  <//>`;
}

export const laterTimes =
  "Times after the latest archived one, up to now, can be restored too while all partitions of the table are available.";

/** @param {Callbacks & {name: string, range: import("./pitr.js").RecoveryWindow}} props */
export function RestoreToTime({ name, range: current, ...rest }) {
  // The window moves on while the dialog is open. What the user has read must not.
  const [range] = useState(current);
  const [when, setWhen] = useState("archived");
  const [zone, setZone] = useState(/** @type {Zone} */ ("UTC"));
  const [value, setValue] = useState(inputValue(range.latest, zone));
  const chosen = when === "archived" ? range.latest : parseInput(value, zone);
  const source = () => {
    if (when !== "now" && Number.isNaN(chosen)) throw new Error("This time does not exist in the selected time zone.");
    // The node checks the window, because it knows the gaps. Unlike in DynamoDB, UseLatestRestorableTime goes
    // beyond LatestRestorableDateTime.
    const time = when === "now" ? { UseLatestRestorableTime: true } : { RestoreDateTime: chosen / 1000 };
    return { SourceTableName: name, ...time };
  };
  const zones = [["UTC", "UTC"], ...(localZone === "UTC" ? [] : [["local", localZone]])];
  /** @type {(id: string, label: string) => unknown} */
  const choice = (id, label) =>
    html`<label class="tables-choice"><input type="radio" name="when" checked=${when === id} onChange=${() => setWhen(id)} />${label}</label>`;
  const outcome =
    when === "now"
      ? "The new table will hold every write so far, also a mistaken one. If a partition is unavailable, it ends at the latest archived time."
      : !Number.isNaN(chosen) &&
        html`The new table will hold the items as of <strong class="backups-date">${utc(chosen)}</strong>.`;
  return html`<${RestoreDialog} title="Restore to a point in time" suggestion=${restoredName(name)} source=${source} ...${rest}>
    <fieldset class="stack">
      <legend>Restore to</legend>
      <div class="row">${choice("archived", "The latest archived time")}${choice("now", "Now")}${choice("chosen", "A chosen time")}</div>
      ${
        when === "chosen" &&
        html`<div class="backups-time">
          <${Input} label="Date and time" type="datetime-local" step="1" required value=${value} onValue=${setValue} />
          <${Select} label="Time zone" options=${zones} value=${zone} onValue=${setZone} />
        </div>`
      }
      <span role="status">${outcome}</span>
      <span class="muted">Archived from ${utc(range.earliest)} to ${utc(range.latest)}. ${laterTimes}</span>
    </fieldset>
  <//>`;
}
