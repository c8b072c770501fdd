// The progress of restores.
import { ApiError, dynamodb, operator } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useEffect, useRef, useState } from "../../lib/preact.js";
import { tableHref } from "../../lib/route.js";
import { ErrorNotice, Notice, OutOfDate, Progress } from "../../lib/ui.js";
import { exactUTC } from "./times.js";

/**
 * @typedef {object} Job
 * @property {string} kind
 * @property {string} [subject]
 * @property {string} state
 * @property {string} created
 * @property {{done?: number, total?: number, items?: number}} progress
 * @property {string} [error]
 * @property {string} [retrying]
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {{state: "running" | "done" | "gone", job?: Job}} Restore
 */

/**
 * The table tells the outcome. A restore that fails deletes its table.
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Restore["state"]>}
 */
async function stateOf(name, signal) {
  try {
    const { Table } = await dynamodb("DescribeTable", { TableName: name }, { signal });
    return Table.TableStatus === "CREATING" ? "running" : Table.TableStatus === "DELETING" ? "gone" : "done";
  } catch (error) {
    if (error instanceof ApiError && error.code === "ResourceNotFoundException") return "gone";
    throw error;
  }
}

/**
 * @param {string} name
 * @param {AbortSignal} [signal]
 */
export async function jobOf(name, signal) {
  /** @type {Job[] | null} */
  const jobs = await operator("GET", "/jobs", { signal });
  const restores = (jobs ?? []).filter((job) => job.kind === "restore" && job.subject === name);
  return restores.sort((a, b) => Date.parse(a.created) - Date.parse(b.created)).at(-1);
}

/**
 * The table is as described when its restore began. Later descriptions of an active table have no RestoreSummary.
 * @param {{table: Table, onEnd?: () => void}} props
 */
export function RestoreProgress({ table, onEnd }) {
  const name = table.TableName;
  const seconds = table.RestoreSummary?.RestoreDateTime;
  const asOf = seconds ? ` as of ${exactUTC(seconds * 1000)}` : "";
  const [ended, setEnded] = useState(/** @type {Restore | null} */ (null));
  /** @param {Restore} restore */
  const end = (restore) => {
    setEnded(restore);
    onEnd?.();
  };
  if (!ended) return html`<${Running} name=${name} asOf=${asOf} onEnd=${end} />`;
  if (ended.state === "done") {
    return html`<${Notice} tone="ok">The restore is complete${asOf && `, with the items${asOf}`}. <a class="backups-text" href=${tableHref(name, "items")}>Open ${name}</a><//>`;
  }
  const reason = ended.job?.state === "CANCELED" ? "The restore was canceled." : ended.job?.error;
  return html`<${Notice} tone="bad">Table ${name} was not restored, or has been deleted. ${reason}<//>`;
}

/** @param {{name: string, asOf: string, onEnd: (restore: Restore) => void}} props */
function Running({ name, asOf, onEnd }) {
  // The job only adds details. A user who may not list jobs does without it, and is refused only once.
  const denied = useRef(false);
  /** @param {unknown} error */
  const doWithout = (error) => {
    denied.current = error instanceof ApiError && error.denied;
    return undefined;
  };
  const load = useLoad(
    async (signal) => {
      const state = await stateOf(name, signal);
      const job = state === "done" || denied.current ? undefined : await jobOf(name, signal).catch(doWithout);
      return { state, job };
    },
    [name],
    { refresh: 1000 },
  );
  const { data, error } = load;
  useEffect(() => {
    if (data && data.state !== "running") onEnd(data);
  }, [data]);
  const { done = 0, total = 0, items = 0 } = data?.job?.progress ?? {};
  return html`<${Notice} tone="neutral">
    <div class="stack">
      <span class="backups-text">
        Restoring into <a href=${tableHref(name, "backups")}>${name}</a>${asOf}${items > 0 ? `: ${plural(items, "item")} so far.` : "…"}
      </span>
      ${data?.job && html`<${Progress} value=${total > 0 ? Math.min(1, done / total) : 0} label=${`Restore of ${name}`} />`}
      ${data?.job?.retrying && html`<span>Retrying after an error: ${data.job.retrying}</span>`}
      <${OutOfDate} load=${load} />
      <${ErrorNotice} error=${error} />
    </div>
  <//>`;
}

/**
 * Follows the restores that were started on this page.
 * @param {() => void} [onEnd]
 */
export function useRestores(onEnd) {
  const [started, setStarted] = useState(/** @type {Table[]} */ ([]));
  return {
    /** @param {Table} table */
    add: (table) => setStarted((all) => [table, ...all.filter((other) => other.TableName !== table.TableName)]),
    view: started.map((table) => html`<${RestoreProgress} key=${table.TableId} table=${table} onEnd=${onEnd} />`),
  };
}
