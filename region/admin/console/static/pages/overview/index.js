import { config, operator } from "../../lib/api.js";
import { bytes, count, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef } from "../../lib/preact.js";
import { tableHref } from "../../lib/route.js";
import { ErrorNotice, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Clients } from "./clients.js";
import { EvacuateButton, Evacuations, useEvacuationAction } from "./evacuation.js";
import { Integrity } from "./integrity.js";
import { Jobs } from "./jobs.js";
import { DiskUse, Nodes } from "./nodes.js";
import { Problems } from "./problems.js";
import { Regions } from "./regions.js";
import { sum } from "./status.js";
import { Watermarks } from "./watermarks.js";

/** @typedef {import("./status.js").Status} Status */

/** A node that hangs must not look healthy for long. */
const timeout = 15_000;

/** @param {{status: Status}} props */
function Totals({ status }) {
  const nodes = status.nodes ?? [];
  const partitions = status.tables.flatMap((table) => table.partitions);
  // Only leaders report sizes.
  const atLeast = partitions.every((partition) => partition.leader) ? "" : "≥ ";
  const totals = [
    [
      "Regions reachable",
      `${1 + status.replication.filter((remote) => remote.linked > 0).length} of ${1 + status.replication.length}`,
    ],
    ["Nodes up", `${nodes.filter((node) => node.reachable).length} of ${nodes.length}`],
    ["Tables", count(status.tables.length)],
    ["Partitions", count(partitions.length)],
    ["Items", atLeast + count(sum(partitions, (partition) => partition.items))],
    ["Data", atLeast + bytes(sum(partitions, (partition) => partition.bytes))],
  ];
  return html`<dl class="panel overview-totals">
    ${totals.map(([label, value]) => html`<div><dt class="muted">${label}</dt><dd>${value}</dd></div>`)}
  </dl>`;
}

function GetStarted() {
  return html`<${Panel} title="Get started">
    <p>
      There are no tables in ${config.region} yet. <a href="#/tables">Create a table</a> here, or${" "}
      <${ManualLink} page="start/local-development.md">connect an AWS SDK or the AWS CLI<//>. You can also${" "}
      <${ManualLink} page="develop/migration.md">migrate tables from DynamoDB<//>.
    </p>
  <//>`;
}

/**
 * Points a newcomer to a table on which the console can cause a conflict, preferably the demo's.
 * @param {{status: Status}} props
 */
function ConflictHint({ status }) {
  // The peers of a strong table, which has no conflicts, are not nodes of the region.
  const local = new Set(status.nodes?.map((node) => node.id));
  const global = status.tables.filter(
    ({ replicas = {}, partitions }) =>
      Object.values(replicas).includes("ACTIVE") && partitions[0]?.peers?.every((peer) => local.has(peer)),
  );
  const table = global.find(({ name }) => name.startsWith("tour-")) ?? global[0];
  return table && html`<a href=${tableHref(table.name, "conflicts")}>See a conflict between regions</a>`;
}

/**
 * Every listing of jobs is an event in the audit log, so it is repeated often only while jobs run.
 * @param {Status | undefined} status
 */
function useJobs(status) {
  const listed = useRef(false);
  const running = Object.keys(status?.jobs ?? {}).length > 0 || listed.current;
  return useLoad(
    async (signal) => {
      /** @type {import("./status.js").Job[]} */
      const jobs = (await operator("GET", "/jobs", { signal })) ?? [];
      listed.current = jobs.some((job) => !job.ended);
      return jobs;
    },
    [],
    { refresh: running ? 1000 : 30_000, timeout },
  );
}

export default function Overview() {
  // The status lists every partition, so a large region is asked less often.
  const refresh = useRef(2000);
  /** @type {import("../../lib/load.js").Load<Status>} */
  const {
    data: status,
    error,
    updated = 0,
    reload,
  } = useLoad((signal) => operator("GET", "/status", { signal }), [], {
    refresh: refresh.current,
    steady: true,
    timeout,
  });
  const jobs = useJobs(status);
  const evacuation = useEvacuationAction(reload);
  if (!status) {
    return error
      ? html`<${ErrorNotice} error=${error} />`
      : html`<p class="muted loading" aria-busy="true">Loading…</p>`;
  }
  refresh.current = sum(status.tables, (table) => table.partitions.length) > 200 ? 10_000 : 2000;
  const regionActions = html`
    ${config.routing && html`<${ConflictHint} status=${status} />`}
    <${EvacuateButton} status=${status} action=${evacuation} />
  `;
  return html`
    ${
      error &&
      html`<${Notice} tone="bad">
        <strong>This page is out of date.</strong> ${error.message} What you see is from ${time(updated)}. The console keeps trying.${" "}
        <${ManualLink} page="troubleshooting.md#nodes">What to do<//>
      <//>`
    }
    <div class="stack ${error ? "overview-stale" : ""}">
      ${status.restricted && html`<p class="muted">Only the tables that you may describe are shown. To see all, you need roundtable:GetStatus.</p>`}
      <${Evacuations} status=${status} action=${evacuation} />
      <${Clients} status=${status} />
      <${Problems} status=${status} jobs=${jobs.data ?? []} stale=${!!error} />
      ${
        !status.waiting &&
        html`
          ${status.tables.length === 0 && !status.restricted && html`<${GetStarted} />`}
          <${Totals} status=${status} />
          <${Regions} status=${status} actions=${regionActions} />
          ${!!status.watermarks?.length && html`<${Panel} title="Watermarks"><${Watermarks} status=${status} /><//>`}
          <${Nodes} status=${status} />
          <${DiskUse} status=${status} />
          <${Jobs} status=${status} jobs=${error ? { ...jobs, error: undefined } : jobs} />
          <${Integrity} status=${status} />
        `
      }
      <small class="muted">Reported by node ${status.node} at ${time(updated)}</small>
    </div>
  `;
}
