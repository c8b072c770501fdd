// The panel of point-in-time recovery (PITR).
import { dynamodb, operator } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import {
  Badge,
  confirm,
  Dialog,
  ErrorNotice,
  Facts,
  ManualLink,
  Notice,
  OutOfDate,
  Panel,
  toast,
  useAction,
} from "../../lib/ui.js";
import { Form, Input } from "../tables/controls.js";
import { laterTimes, RestoreToTime } from "./restore.js";
import { utc } from "./times.js";

/**
 * @typedef {object} ContinuousBackups
 * @property {string} ContinuousBackupsStatus
 * @property {{RecoveryPeriodInDays?: number, EarliestRestorableDateTime?: number, LatestRestorableDateTime?: number}} PointInTimeRecoveryDescription
 * @typedef {{days: number, usable: boolean, earliest: number, latest: number}} RecoveryWindow the bounds are in milliseconds
 * @typedef {{table: string, error?: string, gaps?: {from: string, to?: string, reason: string}[]}} Archive
 */

/**
 * @param {ContinuousBackups | undefined} continuous
 * @returns {RecoveryWindow | null} null while PITR is off
 */
function windowOf(continuous) {
  const d = continuous?.PointInTimeRecoveryDescription;
  if (!d?.RecoveryPeriodInDays) return null;
  // Times are chosen to the second, so both bounds are whole seconds within the window.
  const earliest = Math.ceil(d.EarliestRestorableDateTime ?? 0) * 1000;
  return {
    days: d.RecoveryPeriodInDays,
    usable: d.LatestRestorableDateTime !== undefined,
    earliest,
    latest: Math.max(earliest, Math.floor(d.LatestRestorableDateTime ?? 0) * 1000),
  };
}

/**
 * @param {string} name
 * @param {{PointInTimeRecoveryEnabled: boolean, RecoveryPeriodInDays?: number}} specification
 */
function update(name, specification) {
  return dynamodb("UpdateContinuousBackups", { TableName: name, PointInTimeRecoverySpecification: specification });
}

/** @param {{name: string, onDone: () => void, onClose: () => void}} props */
function TurnOn({ name, onDone, onClose }) {
  const [days, setDays] = useState("35");
  const turnOn = useAction(async () => {
    await update(name, { PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: Number(days) });
    toast("Point-in-time recovery is on.");
    onDone();
    onClose();
  });
  return html`<${Dialog} title="Turn on point-in-time recovery" onClose=${onClose}>
    <${Form} action="Turn on" submit=${turnOn} onCancel=${onClose}>
      <${Input} label="Recovery period in days" hint="1 to 35. The history starts now." type="number" min="1" max="35" required autofocus
        value=${days} onValue=${setDays} />
    <//>
  <//>`;
}

/**
 * Shows what the DynamoDB API has no fields for: a failing archive, and gaps in the window.
 * @param {{name: string}} props
 */
function ArchiveProblems({ name }) {
  const load = useLoad(
    async (signal) => {
      /** @type {{pitr?: Archive[]}} */
      const status = await operator("GET", "/status", { signal });
      return status.pitr?.find((stats) => stats.table === name);
    },
    [name],
    { refresh: 15_000 },
  );
  const archive = load.data;
  const help = html`<${ManualLink} page="operate/object-store.md#when-the-store-fails">When the store fails<//>`;
  return html`
    ${(archive?.error || archive?.gaps) && html`<${OutOfDate} load=${load} />`}
    ${archive?.error && html`<${Notice} tone="bad">Changes are not being archived: ${archive.error}. ${help}<//>`}
    ${archive?.gaps?.map(
      (gap) => html`<${Notice} tone="warn">
        Times from ${utc(Date.parse(gap.from))} ${gap.to ? `to ${utc(Date.parse(gap.to))}` : "onward"} cannot be restored: ${gap.reason}. ${help}
      <//>`,
    )}`;
}

/**
 * @param {object} props
 * @param {string} props.name
 * @param {{data: ContinuousBackups | undefined, reload: () => void}} props.load
 * @param {boolean} props.noStore
 * @param {import("./restore.js").OnStarted} props.onRestore
 */
export function Recovery({ name, load, noStore, onRestore }) {
  const [dialog, setDialog] = useState(/** @type {"on" | "restore" | null} */ (null));
  const close = () => setDialog(null);
  const range = windowOf(load.data);
  const turnOff = useAction(async () => {
    const confirmed = await confirm({
      title: "Turn off point-in-time recovery?",
      body: `This discards the history of ${name}. You cannot restore it to an earlier time afterwards, even if you turn recovery on again. Its zero-ETL integrations stop. On-demand backups are kept.`,
      action: "Turn off",
      danger: true,
    });
    if (!confirmed) return;
    await update(name, { PointInTimeRecoveryEnabled: false });
    toast("Point-in-time recovery is off.");
    load.reload();
  });
  const actions = range
    ? html`<button type="button" class="primary" disabled=${noStore || !range.usable} onClick=${() => setDialog("restore")}>Restore to a time</button>
        <button type="button" onClick=${() => turnOff.run()}>Turn off</button>`
    : load.data && html`<button type="button" disabled=${noStore} onClick=${() => setDialog("on")}>Turn on</button>`;
  const body = () =>
    range
      ? html`<div class="stack">
          <${ArchiveProblems} name=${name} />
          <${Facts} rows=${[
            ["Status", html`<${Badge} tone="ok">On<//>`],
            ["Recovery period", plural(range.days, "day")],
            ...(range.usable
              ? [
                  ["Earliest restorable time", utc(range.earliest)],
                  ["Latest archived time", utc(range.latest)],
                ]
              : []),
          ]} />
          ${range.usable ? html`<span class="muted">${laterTimes}</span>` : html`<${Notice} tone="bad">No time can be restored, because the archive cannot be read.<//>`}
          <${ErrorNotice} error=${turnOff.error} />
        </div>`
      : html`<p>
          <${Badge} tone="neutral">Off<//> While it is on, you can restore this table to any second of the last 1 to 35 days.
          ${" "}<${ManualLink} page="operate/backups.md#restore-to-a-point-in-time">About point-in-time recovery<//>
        </p>`;
  return html`<${Panel} title="Point-in-time recovery" actions=${actions} load=${load}>${body}<//>
    ${dialog === "on" && html`<${TurnOn} name=${name} onDone=${load.reload} onClose=${close} />`}
    ${dialog === "restore" && range && html`<${RestoreToTime} name=${name} range=${range} onStarted=${onRestore} onClose=${close} />`}`;
}
