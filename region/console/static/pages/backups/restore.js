// The dialogs that start a restore.
import { dynamodb } from "../../lib/api.js";
import { html, useState } from "../../lib/preact.js";
import { Dialog, ManualLink, useAction } from "../../lib/ui.js";
import { Form, Input, NameInput, Select } from "../tables/controls.js";
import { inputValue, localZone, parseInput, utc } from "./times.js";

/**
 * @typedef {import("./times.js").Zone} Zone
 * @typedef {{onStarted: (target: string) => void, onClose: () => void}} Callbacks
 */

/**
 * Suggests a name for the copy of a table. Names have at most 255 characters.
 * @param {string} name
 */
export const restoredName = (name) => `${name.slice(0, 246)}-restored`;

/** @param {Callbacks & {title: string, suggestion: string, start: (target: string) => Promise<unknown>, children: unknown}} props */
function RestoreDialog({ title, suggestion, start, onStarted, onClose, children }) {
  const [target, setTarget] = useState(suggestion);
  const restore = useAction(async () => {
    await start(target);
    onStarted(target);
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
  /** @param {string} target */
  const start = (target) =>
    dynamodb("RestoreTableFromBackup", { BackupArn: backup.BackupArn, TargetTableName: target });
  return html`<${RestoreDialog} title="Restore backup" start=${start} ...${rest}>
    <span class="backups-text">
      Backup <strong>${backup.BackupName}</strong> holds ${backup.TableName} as of ${utc(backup.BackupCreationDateTime * 1000)}.
    </span>
  <//>`;
}

/** @param {Callbacks & {name: string, range: import("./pitr.js").RecoveryWindow}} props */
export function RestoreToTime({ name, range, ...rest }) {
  const [latest, setLatest] = useState(true);
  const [zone, setZone] = useState(/** @type {Zone} */ ("UTC"));
  const [value, setValue] = useState(inputValue(range.latest, zone));
  const chosen = parseInput(value, zone);
  /** @param {string} target */
  const start = async (target) => {
    if (!latest && Number.isNaN(chosen)) throw new Error("This time does not exist in the selected time zone.");
    // The node checks the window. It knows the gaps, and its latest time is newer than the one shown.
    const time = latest ? { UseLatestRestorableTime: true } : { RestoreDateTime: chosen / 1000 };
    await dynamodb("RestoreTableToPointInTime", { SourceTableName: name, TargetTableName: target, ...time });
  };
  const zones = [["UTC", "UTC"], ...(localZone === "UTC" ? [] : [["local", localZone]])];
  return html`<${RestoreDialog} title="Restore to a point in time" suggestion=${restoredName(name)} start=${start} ...${rest}>
    <fieldset class="stack">
      <legend>Restore to</legend>
      <div class="row">
        <label class="tables-choice"><input type="radio" name="when" checked=${latest} onChange=${() => setLatest(true)} />The latest time</label>
        <label class="tables-choice"><input type="radio" name="when" checked=${!latest} onChange=${() => setLatest(false)} />A chosen time</label>
      </div>
      ${
        !latest &&
        html`<div class="backups-time">
            <${Input} label="Date and time" type="datetime-local" step="1" required value=${value} onValue=${setValue} />
            <${Select} label="Time zone" options=${zones} value=${zone} onValue=${setZone} />
          </div>
          ${!Number.isNaN(chosen) && html`<span role="status">The new table will hold the items as of <strong class="backups-date">${utc(chosen)}</strong>.</span>`}`
      }
      <span class="muted">Restorable from ${utc(range.earliest)} to ${utc(range.latest)}.</span>
    </fieldset>
  <//>`;
}
