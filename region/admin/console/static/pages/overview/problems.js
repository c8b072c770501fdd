// Displays the node's list of problems. The console has no rules of its own.

import { html } from "../../lib/preact.js";
import { Badge, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { TableLinks } from "./table-links.js";

/** @typedef {import("./status.js").Problem} Problem */
/** @typedef {import("./status.js").Job} Job */

/** @type {Record<string, import("../../lib/ui.js").Tone>} */
const tones = { critical: "bad", warning: "warn", notice: "neutral" };

/** The tab of a table's page that says most about a code. */
const tabs = Object.entries({
  backups: /^(pitr|backup|archive)_/,
  streams: /^(destination|integration|trigger)_/,
  conflicts: /^(replication_paused|conflict_)/,
  load: /^(hot_key|split_|partition_oversized)/,
});

/** @param {string} text */
const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Any user may read the status, so it has no errors of jobs. A user who may list the jobs sees them.
 * @param {Problem} problem
 * @param {Job[]} jobs
 */
function jobError({ code, subject }, jobs) {
  const ofKind = jobs.filter((job) => job.kind === subject.kind);
  if (code === "job_failed") {
    const failed = ofKind.filter((job) => job.state === "FAILED");
    return failed.sort((a, b) => Date.parse(b.ended ?? b.created) - Date.parse(a.ended ?? a.created))[0]?.error;
  }
  return code === "job_retrying" ? ofKind.find((job) => job.retrying && !job.ended)?.retrying : undefined;
}

/** @param {{problem: Problem, jobs: Job[]}} props */
function Item({ problem, jobs }) {
  const { code, severity, message, detail = jobError(problem, jobs), tables, effects = [], remedy, manual } = problem;
  return html`<li>
    <${Badge} tone=${tones[severity] ?? "bad"}>${capitalize(severity)}<//>
    <div>
      <strong>${capitalize(message)}</strong> <code>${code}</code>
      ${detail && html`<p class="muted">${detail}</p>`}
      ${tables && html`<${TableLinks} names=${tables} tab=${tabs.find(([, codes]) => codes.test(code))?.[0]} />`}
      ${effects.map(
        (effect) => html`<p class="muted">
          Effect: ${effect.message}${effect.detail && `: ${effect.detail}`}
        </p>`,
      )}
      <p>${remedy}</p>
    </div>
    <${ManualLink} page=${manual}>What to do<//>
  </li>`;
}

/** @param {{status: import("./status.js").Status, jobs: Job[], stale: boolean}} props */
export function Problems({ status: { problems, region }, jobs, stale }) {
  if (problems.length === 0) {
    return !stale && html`<${Notice} tone="ok">No problems found in ${region}.<//>`;
  }
  return html`<${Panel} title="Needs attention">
    <ul class="overview-findings">
      ${problems.map((p) => html`<${Item} key="${p.code} ${p.message}" problem=${p} jobs=${jobs} />`)}
    </ul>
  <//>`;
}
