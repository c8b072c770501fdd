// Shows, pauses and resumes a table's replication with the other regions.

import { config, operator } from "../../lib/api.js";
import { count, duration } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { Badge, confirm, ErrorNotice, ManualLink, Panel, toast, useAction } from "../../lib/ui.js";

/** @typedef {{region: string, linked: number, pending: number, lagNanos: number, paused?: string[]}} Link */
/**
 * The part of GET /status that this page uses.
 * @typedef {object} Status
 * @property {{reachable: boolean, catalog: number}[] | null} nodes
 * @property {{name: string, replicas?: Record<string, string>}[]} tables
 * @property {Link[] | null} replication
 */
/** @typedef {{region: string, link?: Link, paused: boolean, replica: string}} Remote */
/** @typedef {{unchanged?: boolean, refusal?: string, unconfirmed?: string}} Outcome */

const statusAttempts = 5;

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Returns the catalog revisions of the nodes that answered.
 * @param {Status} status
 */
export function revisionsOf(status) {
  return (status.nodes ?? []).filter((node) => node.reachable).map((node) => node.catalog);
}

/**
 * Reads the status. Behind a load balancer, the answering node may not have applied a pause or
 * resume that another node has acknowledged, so the read is repeated briefly while a node is behind.
 * @param {AbortSignal} [signal]
 * @returns {Promise<Status>}
 */
export async function readStatus(signal) {
  let newest = 0;
  for (let attempt = 1; ; attempt++) {
    /** @type {Status} */
    const status = await operator("GET", "/status", { signal });
    const revisions = revisionsOf(status);
    newest ||= Math.max(0, ...revisions);
    if (attempt === statusAttempts || revisions.every((applied) => applied >= newest)) return status;
    await sleep(100);
  }
}

/**
 * Returns the state of a table's replication with one region.
 * @param {Status} status
 * @param {string} table
 * @param {string} region
 * @returns {Remote}
 */
export function remoteOf(status, table, region) {
  const link = status.replication?.find((link) => link.region === region);
  const replica = status.tables.find(({ name }) => name === table)?.replicas?.[region] ?? "REMOVED";
  return { region, link, replica, paused: link?.paused?.includes(table) ?? false };
}

/**
 * @param {string} table
 * @param {string} region
 * @param {"pause" | "resume"} verb
 * @param {import("../../lib/sigv4.js").Credentials} [credentials]
 * @returns {Promise<Outcome>}
 */
export async function changeReplication(table, region, verb, credentials) {
  const path = `/replication/${encodeURIComponent(table)}/${encodeURIComponent(region)}/${verb}`;
  return (await operator("POST", path, { query: { report: "true" }, credentials })) || {};
}

/** @param {{remote: Remote}} props */
function State({ remote }) {
  const problems = [
    remote.paused && html`<${Badge} tone="warn">Paused<//>`,
    !remote.link?.linked && html`<${Badge} tone="bad">Unreachable<//>`,
    remote.replica !== "ACTIVE" && html`<${Badge} tone="neutral">${remote.replica}<//>`,
  ].filter(Boolean);
  return html`<span class="row">${problems.length > 0 ? problems : html`<${Badge} tone="ok">Connected<//>`}</span>`;
}

/** @param {{table: string, remote: Remote, reload: () => void}} props */
function RemoteRow({ table, remote, reload }) {
  const { region, link, paused } = remote;
  const action = useAction(async () => {
    const confirmed =
      paused ||
      (await confirm({
        title: `Pause replication with ${region}?`,
        body: `${config.region} and ${region} stop exchanging changes to ${table} until you resume. Both keep serving, so reads become stale and writes can conflict.`,
        action: "Pause",
        danger: true,
      }));
    if (!confirmed) return;
    try {
      const { unchanged, refusal, unconfirmed } = await changeReplication(table, region, paused ? "resume" : "pause");
      const here = `${config.region} no longer pauses replication`;
      if (refusal) throw new Error(`${here}, but it is still stopped: ${refusal}.`);
      if (unconfirmed) throw new Error(`${here}, but it is unknown whether ${region} does: ${unconfirmed}.`);
      toast(`Replication with ${region} ${unchanged ? "was already" : "is"} ${paused ? "resumed" : "paused"}.`);
    } finally {
      reload();
    }
  });
  const verb = paused ? "Resume" : "Pause";
  return html`<li aria-label=${region}>
    <div class="conflict-remote">
      <div class="row"><strong>${region}</strong><${State} remote=${remote} /></div>
      <dl>
        <div><dt>Lag</dt><dd>${link ? duration(link.lagNanos / 1e6) : "unknown"}</dd></div>
        <div><dt>Backlog</dt><dd>${link ? count(link.pending) : "unknown"}</dd></div>
      </dl>
      <button type="button" aria-label=${`${verb} replication with ${region}`} aria-disabled=${action.busy}
        onClick=${() => action.run()}>${verb}</button>
    </div>
    ${action.error && html`<${ErrorNotice} error=${action.error} />`}
  </li>`;
}

/** @param {{table: string, remotes: string[], load: import("../../lib/load.js").Load<Status>}} props */
export function Replication({ table, remotes, load }) {
  const manual = html`<${ManualLink} page="regions/global-tables.md#pause-replication">About pausing<//>`;
  return html`<${Panel} title="Replication" actions=${manual} load=${load}>
    ${(/** @type {Status} */ status) => html`<ul class="conflict-remotes">
        ${remotes.map(
          (region) =>
            html`<${RemoteRow} key=${region} table=${table} remote=${remoteOf(status, table, region)} reload=${load.reload} />`,
        )}
      </ul>
      <p class="muted">
        Lag and backlog cover the changes to all tables that ${config.region} has yet to deliver.
        A pause that was set in another region is shown and resumed there.
      </p>`}
  <//>`;
}
