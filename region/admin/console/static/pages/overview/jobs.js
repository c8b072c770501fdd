// Everything that runs in the background: jobs, backfills, splits, moves and drains.

import { plural, time } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, ErrorNotice, Panel, Progress } from "../../lib/ui.js";
import { indexBackfill } from "./status.js";
import { TableLinks } from "./table-links.js";

/** @typedef {import("./status.js").Status} Status */
/** @typedef {import("./status.js").Job} Job */
/** @typedef {{kind: string, subject: string, fraction?: number, detail?: string, retrying?: boolean}} Row */

/** @param {string} kind such as "system-backup" */
function titleOf(kind) {
  return kind
    .replaceAll("-", " ")
    .replace(/^pitr/, "PITR")
    .replace(/^./, (first) => first.toUpperCase());
}

/**
 * @param {Job} job
 * @returns {Row}
 */
function jobRow(job) {
  const { done = 0, total, items } = job.progress;
  const complete = job.state === "SUCCEEDED" || job.state === "FINISHING";
  const cleanup =
    ["SUCCEEDED", "FAILED", "CANCELED"].includes(job.state) && `${titleOf(job.state.toLowerCase())}, cleaning up`;
  return {
    kind: titleOf(job.kind),
    subject: job.subject ?? "",
    fraction: complete ? 1 : total ? done / total : job.tasksDone / Math.max(job.tasks, 1),
    detail:
      job.retrying ||
      job.waiting ||
      cleanup ||
      `Started ${time(job.created)}${items ? `, ${plural(items, "item")}` : ""}`,
    retrying: Boolean(job.retrying),
  };
}

/**
 * @param {Status} status
 * @returns {Generator<Row>}
 */
function* maintenanceRows(status) {
  const copied = new Map(
    status.replication.map((remote) => [remote.region, new Map(Object.entries(remote.copied ?? {}))]),
  );
  for (const { name: subject, replicas = {}, partitions, move } of status.tables) {
    for (const [region, state] of Object.entries(replicas)) {
      if (state === "CREATING") {
        yield {
          kind: "Replica backfill",
          subject,
          fraction: copied.get(region)?.get(subject),
          detail: `To ${region}`,
        };
      } else if (state === "DELETING") {
        yield { kind: "Replica deletion", subject, detail: `In ${region}` };
      }
    }
    const backfill = indexBackfill(partitions);
    if (backfill) {
      yield {
        kind: "Index backfill",
        subject,
        fraction: backfill.fraction,
        detail: `${plural(backfill.left, "item")} left`,
      };
    }
    if (move) {
      yield { kind: "Move into this region", subject, fraction: (move.percent ?? 0) / 100, detail: move.stalled };
    }
  }
  for (const { table, index, phase, percent = 0 } of status.partitionedIndexes ?? []) {
    if (phase === "backfilling") {
      yield { kind: "Index backfill", subject: table, fraction: percent / 100, detail: index };
    } else if (phase !== "active") {
      yield { kind: "Index change", subject: table, detail: `${index}: ${phase}` };
    }
  }
  for (const { table, group, reason, began } of status.splits ?? []) {
    yield { kind: "Split", subject: table, detail: `Partition g${group} (${reason}) since ${time(began)}` };
  }
  for (const { id, leaving, assigned } of status.nodes ?? []) {
    if (leaving && assigned > 0) {
      yield { kind: "Node drain", subject: id, detail: `${plural(assigned, "peer")} left to move` };
    }
  }
}

/** @param {{status: Status, jobs: import("../../lib/load.js").Load<Job[]>}} props */
export function Jobs({ status, jobs }) {
  // Without the list, the status still tells how many jobs there are.
  const listed =
    jobs.data && !jobs.error
      ? jobs.data.filter((job) => !job.ended).map(jobRow)
      : Object.entries(status.jobs ?? {}).map(([kind, { active }]) => ({
          kind: titleOf(kind),
          subject: "",
          detail: `${active} running`,
        }));
  const unknown = status.nodes?.some((node) => !node.reachable) && jobs.error;
  const tables = new Set(status.tables.map((table) => table.name));
  /** @type {import("../../lib/ui.js").Column<Row>[]} */
  const columns = [
    { title: "Job", cell: (row) => row.kind },
    {
      title: "Subject",
      cell: ({ subject }) => (tables.has(subject) ? html`<${TableLinks} names=${[subject]} />` : subject),
    },
    {
      title: "Progress",
      cell: ({ kind, subject, fraction }) =>
        fraction === undefined ? "–" : html`<${Progress} value=${fraction} label="${kind} of ${subject}" />`,
    },
    {
      title: "Details",
      cell: (row) =>
        html`<div class="overview-detail">${row.retrying && html`<${Badge} tone="warn">Retrying<//> `}${row.detail}</div>`,
    },
  ];
  return html`<${Panel} title="Running jobs">
    <${ErrorNotice} error=${jobs.error} />
    <${DataTable} label="Running jobs" columns=${columns} rows=${[...listed, ...maintenanceRows(status)]} pageSize=${10}
      empty="${unknown ? "No running job is known." : "Nothing is running."} Backups, restores, exports, imports, backfills and splits appear here." />
  <//>`;
}
