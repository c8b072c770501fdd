// Evacuates and resumes the region. The status says only that an evacuation has begun. Whether it
// has finished is known from the route that verifies it.

import { ApiError, config, operator } from "../../lib/api.js";
import { plural, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef, useState } from "../../lib/preact.js";
import { confirm, DataTable, ErrorNotice, Field, ManualLink, Notice, Panel, toast, useAction } from "../../lib/ui.js";
import { TableLinks } from "./table-links.js";

/** @typedef {{from: string, to: string, asOf: string}} Relayed */
/** @typedef {{name: string, replicas: string[] | null, strong?: boolean, readOnly?: boolean, evacuated?: boolean, relayed?: Relayed[], unchecked?: object[]}} EvacuatedTable */
/** @typedef {import("./status.js").Status} Status */

/**
 * Calls a route that responds with 504 and the causes while it is not done.
 * @param {string} method
 * @param {string} route
 * @param {{timeout: string, table?: string, to?: string, force?: string}} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<{pending?: string[], tables?: EvacuatedTable[], clientsRemain?: string, unchanged?: boolean}>}
 */
async function call(method, route, query, signal) {
  try {
    return await operator(method, `/regions/${encodeURIComponent(config.region)}/${route}`, { query, signal });
  } catch (error) {
    if (error instanceof ApiError && error.status === 504) return { pending: error.message.split("\n") };
    throw error;
  }
}

/** @param {string} [table] */
const subjectOf = (table) => (table ? `table ${table} in ${config.region}` : config.region);

async function evacuate() {
  const confirmed = await confirm({
    title: `Evacuate ${config.region}?`,
    body: `${config.region} will refuse writes to all tables, including those that exist only here, until you resume it. Reads and replication continue. Clients of the global endpoint move to another region by themselves. Move any others once the evacuation has finished.`,
    action: "Evacuate",
    danger: true,
  });
  if (!confirmed) return;
  scrollTo(0, 0);
  try {
    await call("POST", "evacuate", { timeout: "0s" });
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 409)) throw error;
    // The first and the last line of the refusal are for the command line.
    const causes = error.message.trim().split("\n").slice(1, -1);
    const forced = await confirm({
      title: "Stop writes in every region?",
      body: html`No other region accepts writes to these tables. If you evacuate ${config.region}, clients cannot write to them until you make a region writable.
        <ul>${causes.map((cause) => html`<li>${cause}</li>`)}</ul>`,
      action: "Evacuate anyway",
      danger: true,
    });
    if (forced) await call("POST", "evacuate", { timeout: "0s", force: "true" });
  }
}

/** @param {string} [table] */
async function resume(table) {
  const confirmed = await confirm({
    title: `Resume ${subjectOf(table)}?`,
    body: `It will accept writes again. ${table ? "Health checks may send clients back" : "Clients of the global endpoint return by themselves, and health checks may send others back"}. For those, check first that its watermarks are current.`,
    action: "Resume",
  });
  if (!confirmed) return;
  const { pending, unchanged, clientsRemain } = await call("POST", "resume", { table, timeout: "30s" });
  if (pending) throw new Error(`Some writes may still be refused. Resuming is waiting for: ${pending.join("; ")}`);
  if (clientsRemain)
    throw new Error(`Resumed, but the clients of the global endpoint have not returned: ${clientsRemain}.`);
  toast(unchanged ? `Nothing changed: ${subjectOf(table)} was not evacuated.` : `Resumed ${subjectOf(table)}.`);
}

/**
 * The page owns the action, because its error must outlive an evacuation's panel.
 * @param {() => void} reload of the status
 */
export function useEvacuationAction(reload) {
  return useAction((/** @type {() => Promise<void>} */ change) => change().finally(reload));
}

/** @typedef {{status: Status, action: ReturnType<typeof useEvacuationAction>}} Props */

/** @param {Props} props */
export function EvacuateButton({ status, action }) {
  return (
    status.replication.length > 0 &&
    !status.evacuations?.some(({ table }) => !table) &&
    html`<button type="button" aria-disabled=${action.busy} onClick=${() => action.run(evacuate)}>Evacuate ${status.region}</button>`
  );
}

/** @param {EvacuatedTable} table */
function noteOf({ replicas, strong, readOnly, evacuated, relayed }) {
  if (!replicas?.length) return "No other replica";
  if (readOnly) return "Read-only there: change the tag roundtable:write-regions";
  if (evacuated) return "Evacuated there too: resume a region";
  if (relayed) return relayed.map((r) => `Relayed from ${r.from} to ${r.to} as of ${time(r.asOf)}`).join("; ");
  return strong ? "Strong; led from other regions" : "–";
}

/** @type {import("../../lib/ui.js").Column<EvacuatedTable>[]} */
const columns = [
  { title: "Table", cell: ({ name }) => html`<${TableLinks} names=${[name]} />` },
  { title: "Its writes are in", cell: ({ replicas }) => replicas?.join(", ") || `${config.region} only` },
  { title: "Notes", cell: noteOf },
];

/** @param {{tables: EvacuatedTable[], clientsRemain?: string, at: number}} props */
function Result({ tables, clientsRemain, at }) {
  const local = tables.filter(({ replicas }) => !replicas?.length).map(({ name }) => name);
  const unwritable = tables.filter((table) => table.readOnly || table.evacuated).map(({ name }) => name);
  const relayed = tables.filter((table) => table.relayed).map(({ name }) => name);
  const unchecked = tables.filter((table) => table.unchecked).map(({ name }) => name);
  const warn = (/** @type {string} */ text, /** @type {string[]} */ names) =>
    names.length > 0 && html`<${Notice} tone="warn">${text} <${TableLinks} names=${names} /><//>`;
  return html`
    <${Notice} tone="ok">
      <strong>Finished.</strong> The regions below have every write that this region had in ${plural(tables.length - local.length, "replicated table")}. Verified at ${time(at)}.
    <//>
    ${clientsRemain && html`<${Notice} tone="warn">The clients of the global endpoint have not moved, and cannot write: ${clientsRemain}<//>`}
    ${warn(`Only in ${config.region}, and not writable until it resumes:`, local)}
    ${warn("A third region did not confirm its writes. Those that had not reached this region may be missing from:", relayed)}
    ${warn(`Another region could not check ${config.region} for lost writes. If ${config.region} was restored from old disks, writes may be missing from:`, unchecked)}
    ${warn("None of the regions below accepts writes to:", unwritable)}
    <${DataTable} label="Evacuated tables" columns=${columns} rows=${tables} rowKey="name" pageSize=${10} empty="There are no tables." />
  `;
}

/** @param {{status: Status, table?: string, to?: string}} props */
function Verification({ status, table, to }) {
  // Each check is an audit event, so a result is kept until the tables or their replicas change.
  const layout = JSON.stringify(status.tables.map(({ name, replicas = {} }) => [name, Object.keys(replicas)]));
  const finished = useRef(false);
  const { data, error, updated } = useLoad(
    async (signal) => {
      finished.current = false;
      const result = await call("GET", "evacuation", { table, to, timeout: "2s" }, signal);
      finished.current = !result.pending;
      return result;
    },
    [table, to, layout],
    { refresh: finished.current ? undefined : 500 },
  );
  if (error) {
    return html`<p>The console cannot tell whether the evacuation has finished.</p><${ErrorNotice} error=${error} />`;
  }
  if (data?.tables) {
    return html`<${Result} tables=${data.tables} clientsRemain=${data.clientsRemain} at=${updated} />`;
  }
  return data?.pending
    ? html`<div role="status">
        <strong>Not finished.</strong> Clients that you move now can miss writes. Waiting for:
        <ul>${data.pending.map((cause) => html`<li>${cause}</li>`)}</ul>
      </div>`
    : html`<p class="muted loading">Checking whether the other regions have all writes…</p>`;
}

/** @param {Props & {table?: string, since: string}} props */
function Evacuation({ status, action, table, since }) {
  const [to, setTo] = useState("");
  const actions = html`
    <${ManualLink} page="regions/failover.md#planned-failover">Runbook<//>
    <button type="button" aria-disabled=${action.busy} onClick=${() => action.run(() => resume(table))}>Resume</button>
  `;
  return html`<${Panel} title="Evacuation of ${subjectOf(table)}" actions=${actions}>
    <${Notice} tone="bad">
      <strong>${status.region} refuses writes to ${table ?? "all tables"}.</strong> The evacuation began at ${time(since)}.
    <//>
    ${
      status.replication.length > 1 &&
      html`<div class="row"><${Field} label="Wait for">
        <select value=${to} onChange=${(/** @type {{currentTarget: HTMLSelectElement}} */ event) => setTo(event.currentTarget.value)}>
          <option value="">All regions</option>
          ${status.replication.map(({ region }) => html`<option value=${region}>${region}</option>`)}
        </select>
      <//></div>`
    }
    <${Verification} status=${status} table=${table} to=${to || undefined} />
  <//>`;
}

/** @param {Props} props */
export function Evacuations({ status, action }) {
  const all = status.evacuations ?? [];
  // A table cannot be resumed while the whole region is evacuated.
  const whole = all.find(({ table }) => !table);
  return html`
    <${ErrorNotice} error=${action.error} />
    ${(whole ? [whole] : all).map(
      ({ table, since }) =>
        html`<${Evacuation} key="${table} ${since}" status=${status} action=${action} table=${table} since=${since} />`,
    )}
  `;
}
