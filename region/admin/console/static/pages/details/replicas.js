// Lists a table's replicas, and adds and removes them.
import { config, loadConfig } from "../../lib/api.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import {
  Badge,
  confirm,
  DataTable,
  Dialog,
  ErrorNotice,
  ManualLink,
  Notice,
  Panel,
  Progress,
  toast,
  useAction,
} from "../../lib/ui.js";
import { Form, Select } from "../tables/controls.js";
import { changeTable, remainingRegions } from "./change.js";
import { isOnDemand, Status } from "./format.js";
import { tagValue, writeRegionsTag } from "./tag-settings.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {import("./tags.js").Tag} Tag
 * @typedef {{region: string, role: string, status?: string, note?: string, percent?: string, readOnly?: boolean}} Member
 */

/** @type {{title: string, cell: (member: Member) => unknown}[]} */
const memberColumns = [
  { title: "Region", cell: (m) => m.region },
  { title: "Role", cell: (m) => html`${m.role} ${m.readOnly && html`<${Badge}>Read-only<//>`}` },
  {
    title: "Status",
    cell: (m) => html`<${Status} status=${m.status} />
      ${m.percent && html`<${Progress} value=${Number.parseFloat(m.percent) / 100} label=${`Progress of ${m.region}`} />`}
      ${m.note && html`<div class="muted">${m.note}</div>`}`,
  },
];

/**
 * @param {Table} table
 * @returns {Member[]}
 */
function otherMembers(table) {
  return [
    ...(table.Replicas ?? [])
      .filter((r) => r.RegionName !== config.region)
      .map((r) => ({
        region: r.RegionName,
        role: "Replica",
        status: r.ReplicaStatus,
        note: r.ReplicaStatusDescription,
        percent: r.ReplicaStatusPercentProgress,
      })),
    ...(table.GlobalTableWitnesses ?? []).map((w) => ({
      region: w.RegionName,
      role: "Witness",
      status: w.WitnessStatus,
    })),
  ];
}

/** @param {{table: Table, reload: () => void, onClose: () => void}} props */
function AddDialog({ table, reload, onClose }) {
  // A region may have been linked since the console was opened.
  useLoad(loadConfig, []);
  const taken = [config.region, ...otherMembers(table).map((member) => member.region)];
  const [chosen, setChosen] = useState("");
  // The choice stays when the region gets its replica, or a repeated request would go to another one.
  const regions = config.regions.filter((region) => region === chosen || !taken.includes(region));
  const region = chosen || regions[0];
  const add = useAction(async () => {
    setChosen(region ?? "");
    await changeTable(table, "UpdateTable", { ReplicaUpdates: [{ Create: { RegionName: region } }] });
    toast(`Adding a replica in ${region}.`);
    onClose();
    reload();
  });
  if (!region) {
    return html`<${Dialog} title="Add a replica" onClose=${onClose}>
      <p>
        ${config.regions.length > 1 ? "Every linked region has a replica already." : `${config.region} is not linked to another region.`}${" "}
        <${ManualLink} page="operate/machines.md#link-regions">Link a region<//> first.
      </p>
    <//>`;
  }
  return html`<${Dialog} title="Add a replica" onClose=${onClose}>
    <${Form} action="Add" submit=${add} onCancel=${onClose}>
      <${Select} label="Region" options=${regions.map((name) => [name, name])} value=${region} onValue=${setChosen} />
      <p class="muted">
        All items are copied to ${region}. Writes then replicate in the background, and by default the last writer wins.${" "}
        ${!table.StreamSpecification?.StreamEnabled && "The table gets a stream, which stays on while it has replicas. "}
        ${
          !isOnDemand(table) &&
          html`A provisioned table <${ManualLink} page="regions/global-tables.md#provisioned-capacity">needs auto scaling<//> first.`
        }
      </p>
    <//>
  <//>`;
}

/**
 * Says what removing a replica of an eventually consistent table loses.
 * @param {Member} member
 */
function lossOf({ region, status }) {
  if (status === "CREATING") {
    return `This cancels the backfill, and deletes what has been copied to ${region}.`;
  }
  if (status === "REGION_DISABLED") {
    return `${region} is not linked, so writes that it has not replicated yet never reach the other replicas.`;
  }
  return `This deletes the table in ${region}, with its copy of the items and indexes, and clients there can no longer use it.
    The replica rejects writes at once, and stays DELETING until another region has all its writes.`;
}

/**
 * @param {Table} table
 * @param {Member} member
 */
async function removeReplica(table, member) {
  const { region } = member;
  const kept = [config.region, ...remainingRegions(table).filter((other) => other !== region)];
  const body = html`${lossOf(member)} The table remains in ${kept.join(", ")}.${" "}
    <${ManualLink} page="regions/global-tables.md#delete-a-replica">About deleting a replica<//>`;
  if (!(await confirm({ title: `Remove the replica in ${region}?`, body, action: "Remove", danger: true }))) return;
  await changeTable(table, "UpdateTable", { ReplicaUpdates: [{ Delete: { RegionName: region } }] });
  toast(`Removing the replica in ${region}.`);
}

/**
 * A strong table loses its other replicas and its witness only together.
 * @param {Table} table
 */
async function removeStrongReplicas(table) {
  const members = otherMembers(table);
  const regions = members.map((member) => member.region).join(" and ");
  const body = html`This deletes the table in ${regions}, and clients there can no longer use it. Its items move into ${config.region},
    ${" "}where it becomes a regional table. Only an empty table can be made strong again.${" "}
    <${ManualLink} page="regions/strong-tables.md#delete-replicas">About deleting these replicas<//>`;
  if (!(await confirm({ title: "Remove all other replicas?", body, action: "Remove", danger: true }))) return;
  /** @param {string} role */
  const deletions = (role) => members.filter((m) => m.role === role).map((m) => ({ Delete: { RegionName: m.region } }));
  const witnesses = deletions("Witness");
  await changeTable(table, "UpdateTable", {
    ReplicaUpdates: deletions("Replica"),
    GlobalTableWitnessUpdates: witnesses.length > 0 ? witnesses : undefined,
  });
  toast(`Removing ${table.TableName} from ${regions}.`);
}

/** @param {{table: Table, tags?: Tag[], onRemove: (member: Member) => void}} props */
function Members({ table, tags, onRemove }) {
  const others = otherMembers(table);
  if (others.length === 0) {
    return html`<p class="muted">The table exists only in ${config.region}.</p>`;
  }
  const strong = table.MultiRegionConsistency === "STRONG";
  const consistency = strong
    ? html`<${ManualLink} page="regions/strong-tables.md">Strong consistency<//>: a write is acknowledged once two regions have it.`
    : html`<${ManualLink} page="regions/global-tables.md">Eventual consistency<//>: writes replicate in the background, and by default the last writer wins.`;
  const members = [{ region: config.region, role: "Replica (this region)", status: table.TableStatus }, ...others];
  const writers = tagValue(tags ?? [], writeRegionsTag)?.split(/\s+/);
  const hasWriter = members.some((m) => writers?.includes(m.region));
  const rows = members.map((m) => ({ ...m, readOnly: hasWriter && !writers?.includes(m.region) }));
  /** @param {Member} m */
  const remove = (m) =>
    m.region !== config.region &&
    m.status !== "DELETING" &&
    html`<button type="button" class="danger" aria-label="Remove the replica in ${m.region}" onClick=${() => onRemove(m)}>Remove</button>`;
  const columns = strong ? memberColumns : [...memberColumns, { title: "Actions", cell: remove }];
  return html`<p>${consistency}</p>
    <${DataTable} label="Replicas" columns=${columns} rows=${rows} rowKey="region" empty="" />
    ${
      writers &&
      !hasWriter &&
      html`<${Notice} tone="warn">
        None of the table's write regions has a replica. If one had before, all replicas are${" "}
        <${ManualLink} page="regions/global-tables.md#read-only-replicas">read-only<//>.
      <//>`
    }`;
}

/** @param {{table: Table, tags?: Tag[], reload: () => void}} props */
export function Replicas({ table, tags, reload }) {
  const [adding, setAdding] = useState(false);
  const removal = useAction((/** @type {Member | undefined} */ member) =>
    (member ? removeReplica(table, member) : removeStrongReplicas(table)).finally(reload),
  );
  const action =
    table.MultiRegionConsistency === "STRONG"
      ? html`<button type="button" class="danger" disabled=${remainingRegions(table).length === 0} onClick=${() => removal.run(undefined)}>
          Remove other replicas
        </button>`
      : html`<button type="button" onClick=${() => setAdding(true)}>Add replica</button>`;
  return html`<${Panel} title="Replicas" actions=${action}>
    <${Members} table=${table} tags=${tags} onRemove=${removal.run} />
    <${ErrorNotice} error=${removal.error} />
    ${adding && html`<${AddDialog} table=${table} reload=${reload} onClose=${() => setAdding(false)} />`}
  <//>`;
}
