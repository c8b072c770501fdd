// The list of a table's conflicts.

import { ApiError, config } from "../../lib/api.js";
import { count, duration, time } from "../../lib/format.js";
import { nameText, truncate, valueText } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useEffect, useMemo, useState } from "../../lib/preact.js";
import { Badge, DataTable, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { LogReader } from "./log.js";

/** @typedef {import("../../lib/types.js").Item} Item */
/** @typedef {import("./log.js").Conflict} Conflict */
/** @typedef {import("./log.js").ConflictRecord} ConflictRecord */
/** @typedef {(region: string, records: ConflictRecord[]) => number} AddRecords */

const pollInterval = 1500;

/**
 * Returns an item or key as one short line.
 * @param {Item} item
 * @param {Item} [except] attributes to leave out
 */
export function summary(item, except = {}) {
  const names = Object.keys(item).filter((name) => !Object.hasOwn(except, name));
  const shown = names.slice(0, 3).map((name) => `${truncate(nameText(name), 40)}: ${valueText(item[name], 40)}`);
  return [...shown, ...(names.length > shown.length ? ["…"] : [])].join(", ");
}

/**
 * Follows one region's log, and says why its records are missing. Regions are read
 * independently, so that one that is down does not delay the others.
 * @param {{table: string, region: string, add: AddRecords, onComplete: (region: string, complete: boolean) => void}} props
 */
function RegionLog({ table, region, add, onComplete }) {
  const reader = useMemo(() => new LogReader(table, region, (records) => add(region, records)), [table, region, add]);
  const read = async (/** @type {AbortSignal} */ signal) => ({
    state: await reader.read(signal),
    dropped: reader.dropped,
  });
  const load = useLoad(read, [reader], { refresh: pollInterval });
  const { data, error } = load;
  const state = data?.state;
  useEffect(() => {
    onComplete(region, !error && state === "complete");
  }, [region, state, error, onComplete]);

  if (error) {
    const denied = error instanceof ApiError && error.denied;
    return html`<${Notice} tone="warn">
      ${denied ? `You may not read the conflict log of ${region}.` : `${region} does not answer.`}
      ${" "}Conflicts recorded only there are missing. <span class="muted">${error.message}</span>
      ${denied && html` <button type="button" onClick=${load.reload}>Try again</button>`}
    <//>`;
  }
  if (state === "stopped") {
    const readMore = () => {
      reader.resetLimits();
      load.reload();
    };
    return html`<${Notice} tone="warn">
      The list is partial: the log of ${region} is long, and newer conflicts may be in its unread part.
      ${" "}<button type="button" onClick=${readMore}>Read more from ${region}</button>
    <//>`;
  }
  if (state !== "complete") return html`<p class="muted" role="status">Reading the log of ${region}…</p>`;
  return html`<${DroppedRecords} region=${region} dropped=${data?.dropped} />`;
}

/** @param {{region: string, dropped?: import("./log.js").Dropped}} props */
function DroppedRecords({ region, dropped }) {
  if (!dropped) {
    return html`<p class="muted">
      ${region} cannot tell whether it has dropped records: releases before cluster version 9 do not count them.
    </p>`;
  }
  if (dropped.count === 0) return null;
  return html`<${Notice} tone="warn">
    ${region} has dropped ${dropped.exact ? "" : "at least "}${count(dropped.count)} of its oldest records because the log was full.
    ${" "}<${ManualLink} page="regions/conflicts.md#dropped-records">Raise the limit<//>
  <//>`;
}

/**
 * Returns attribute names as one short line.
 * @param {string[]} names
 */
export function nameList(names) {
  const shown = names.slice(0, 5).map((name) => truncate(nameText(name), 40));
  return shown.join(", ") + (names.length > shown.length ? ` and ${count(names.length - shown.length)} more` : "");
}

/** @param {Conflict} conflict */
function lostWrite({ key, item, attributes, equal }) {
  if (!item && !attributes) return html`<em>Deletion</em>`;
  const text = attributes ? `Only ${nameList(attributes)}` : summary(item ?? {}, key) || "Only the key";
  return html`<span class="mono conflict-summary">${text}</span>
    ${equal && html`<${Badge} tone="neutral">same result<//>`}`;
}

/**
 * @param {string | undefined} openID
 * @param {(conflict: Conflict) => void} onOpen
 * @returns {{title: string, numeric?: boolean, cell: (conflict: Conflict) => import("../../lib/preact.js").VNode | string}[]}
 */
function columns(openID, onOpen) {
  return [
    {
      title: "Key",
      cell: (c) => html`<button type="button" class="conflict-link mono" aria-current=${c.id === openID}
        onClick=${() => onOpen(c)}>${summary(c.key)}</button>`,
    },
    { title: "Time", cell: (c) => time(c.won.at) },
    { title: "Winner", cell: (c) => c.won.region },
    { title: "Loser", cell: (c) => c.lost.region },
    { title: "Later by", numeric: true, cell: (c) => duration(Date.parse(c.won.at) - Date.parse(c.lost.at)) },
    { title: "Lost write", cell: lostWrite },
  ];
}

/**
 * @param {{table: string, remotes: string[], log: import("./log.js").ConflictLog, add: AddRecords,
 *   openID?: string, onOpen: (conflict: Conflict) => void}} props
 */
export function ConflictList({ table, remotes, log, add, openID, onOpen }) {
  const regions = [config.region, ...remotes];
  const [complete, setComplete] = useState(/** @type {Record<string, boolean>} */ ({}));
  const onComplete = useMemo(
    () => (/** @type {string} */ region, /** @type {boolean} */ value) =>
      setComplete((old) => (old[region] === value ? old : { ...old, [region]: value })),
    [],
  );
  const empty = regions.every((region) => complete[region])
    ? "No conflicts are recorded. New ones appear here as they happen. To see one, follow “Create a conflict”."
    : "No conflicts in the logs that were read so far.";
  return html`<${Panel} title="Lost writes" actions=${html`<${ManualLink} page="regions/conflicts.md#list-lost-writes">About conflicts<//>`}>
    <div class="stack conflict-list">
      <p class="muted">
        When two regions write an item before either receives the other's write, the last writer wins: the whole item,
        or with attribute-level merge each attribute. Select a key to compare.
      </p>
      ${regions.map((region) => html`<${RegionLog} key=${region} ...${{ table, region, add, onComplete }} />`)}
      ${
        log.truncated &&
        html`<${Notice} tone="warn">
          The list is partial: it keeps the newest ${count(log.conflicts.length)} conflicts that were read.
          To list all, run <code>roundtable conflicts ${table}</code>.
        <//>`
      }
      <${DataTable} label="Conflicts" columns=${columns(openID, onOpen)} rows=${log.conflicts} rowKey="id" empty=${empty} pageSize=${25} />
    </div>
  <//>`;
}
