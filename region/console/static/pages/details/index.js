// The Details tab of a table.
import { config, dynamodb, operator } from "../../lib/api.js";
import { bytes, count, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, Facts, ManualLink, Notice, Panel, Progress } from "../../lib/ui.js";
import { Watermarks } from "../overview/watermarks.js";
import { Deletion } from "./delete.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {import("../../lib/types.js").IndexDescription} Index
 * @typedef {{region: string, role: string, status?: string, note?: string, percent?: string, readOnly?: boolean}} Member
 * @typedef {{Key: string, Value: string}} Tag
 */

/** @type {Record<string, string>} */
const typeNames = { S: "string", N: "number", B: "binary" };

/** @param {{status?: string}} props */
function Status({ status = "ACTIVE" }) {
  const changing = ["CREATING", "UPDATING", "DELETING", "ENABLING", "DISABLING", "REPLICATION_PAUSED"].includes(status);
  const tone = status === "ACTIVE" || status === "ENABLED" ? "ok" : changing ? "warn" : "bad";
  return html`<${Badge} tone=${tone}>${status}<//>`;
}

/**
 * Lists the attributes of a key in order. The keys of a GSI can have several.
 * @param {Table} table
 * @param {Table["KeySchema"]} schema
 * @param {"HASH"|"RANGE"} kind
 */
function key(table, schema, kind) {
  const names = schema.filter((k) => k.KeyType === kind).map((k) => k.AttributeName);
  if (names.length === 0) return html`<span class="muted">None</span>`;
  return html`${names.map((name, i) => {
    const type = table.AttributeDefinitions.find((a) => a.AttributeName === name)?.AttributeType ?? "";
    return html`${i > 0 && ", "}<span class="mono">${name}</span> <span class="muted">(${typeNames[type]})</span>`;
  })}`;
}

/** @param {Table} table */
const isOnDemand = (table) => table.BillingModeSummary?.BillingMode === "PAY_PER_REQUEST";

/**
 * @param {Table} table
 * @param {Table|Index} of
 * @param {"Read"|"Write"} kind
 */
function capacity(table, of, kind) {
  if (!isOnDemand(table)) return `${count(of.ProvisionedThroughput?.[`${kind}CapacityUnits`] ?? 0)} units/s`;
  const maximum = of.OnDemandThroughput?.[`Max${kind}RequestUnits`] ?? 0;
  return maximum > 0 ? `At most ${count(maximum)} units/s` : "No maximum";
}

/** @param {{table: Table}} props */
function General({ table }) {
  const rows = [
    ["Status", html`<${Status} status=${table.TableStatus} />`],
    ["Partition key", key(table, table.KeySchema, "HASH")],
    ["Sort key", key(table, table.KeySchema, "RANGE")],
    ["Items", count(table.ItemCount)],
    ["Size", bytes(table.TableSizeBytes)],
    ["Created", time(table.CreationDateTime * 1000)],
    ["ARN", html`<span class="mono">${table.TableArn}</span>`],
  ];
  return html`<${Panel} title="General"><${Facts} rows=${rows} /><//>`;
}

/** @param {{table: Table}} props */
function Settings({ table }) {
  const kmsKey = table.SSEDescription?.KMSMasterKeyArn;
  const encryption = html`${kmsKey ? html`<span class="mono">${kmsKey}</span>` : "No KMS key."}${" "}
    <${ManualLink} page="encryption.md#encryption-at-rest">Encryption at rest is set per node<//>`;
  const rows = [
    ["Billing mode", isOnDemand(table) ? "On-demand" : "Provisioned"],
    ["Read capacity", capacity(table, table, "Read")],
    ["Write capacity", capacity(table, table, "Write")],
    ["Table class", table.TableClassSummary?.TableClass === "STANDARD_INFREQUENT_ACCESS" ? "Standard-IA" : "Standard"],
    ["Encryption", encryption],
  ];
  return html`<${Panel} title="Settings"><${Facts} rows=${rows} /><//>`;
}

/** @param {{table: Table}} props */
function TimeToLive({ table }) {
  /** @typedef {{TimeToLiveDescription: {TimeToLiveStatus: string, AttributeName?: string}}} Output */
  const load = useLoad(
    (signal) => dynamodb("DescribeTimeToLive", { TableName: table.TableName }, { signal }),
    [table.TableName],
  );
  /** @param {Output} output */
  const show = ({ TimeToLiveDescription: ttl }) => {
    if (ttl.TimeToLiveStatus === "DISABLED") {
      return html`<p class="muted">Items do not expire. Turn TTL on with <code>UpdateTimeToLive</code>.</p>`;
    }
    const rows = [
      ["Status", html`<${Status} status=${ttl.TimeToLiveStatus} />`],
      ["Attribute", html`<span class="mono">${ttl.AttributeName}</span>`],
    ];
    return html`<${Facts} rows=${rows} />`;
  };
  return html`<${Panel} title="Time to live" load=${load}>${show}<//>`;
}

/**
 * @param {string} arn
 * @param {AbortSignal} signal
 */
async function listTags(arn, signal) {
  /** @type {Tag[]} */
  const tags = [];
  /** @type {string|undefined} */
  let token;
  do {
    /** @type {{Tags?: Tag[], NextToken?: string}} */
    const page = await dynamodb("ListTagsOfResource", { ResourceArn: arn, NextToken: token }, { signal });
    tags.push(...(page.Tags ?? []));
    token = page.NextToken;
  } while (token);
  return tags.sort((a, b) => a.Key.localeCompare(b.Key));
}

/** @param {{load: import("../../lib/load.js").Load<Tag[]>}} props */
function Tags({ load }) {
  /** @param {Tag[]} tags */
  const show = (tags) =>
    tags.length === 0
      ? html`<p class="muted">No tags. Add some with <code>TagResource</code>.</p>`
      : html`<${Facts} rows=${tags.map((tag) => [tag.Key, tag.Value])} />`;
  return html`<${Panel} title="Tags" load=${load}>${show}<//>`;
}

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

/** @param {{table: Table, tags?: Tag[]}} props */
function Replicas({ table, tags }) {
  /** @type {Member[]} */
  const others = [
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
  if (others.length === 0) {
    return html`<${Panel} title="Replicas">
      <p class="muted">The table exists only in ${config.region}. <${ManualLink} page="global-tables.md#add-a-replica">Add a replica<//></p>
    <//>`;
  }
  const consistency =
    table.MultiRegionConsistency === "STRONG"
      ? html`<${ManualLink} page="strong-tables.md">Strong consistency<//>: a write is acknowledged once two regions have it.`
      : html`<${ManualLink} page="global-tables.md">Eventual consistency<//>: writes replicate in the background, and the last writer wins.`;
  const members = [{ region: config.region, role: "Replica (this region)", status: table.TableStatus }, ...others];
  const writers = tags?.find((tag) => tag.Key === "roundtable:write-regions")?.Value.split(/\s+/);
  const hasWriter = members.some((m) => writers?.includes(m.region));
  const rows = members.map((m) => ({ ...m, readOnly: hasWriter && !writers?.includes(m.region) }));
  return html`<${Panel} title="Replicas">
    <p>${consistency}</p>
    <${DataTable} label="Replicas" columns=${memberColumns} rows=${rows} empty="" />
    ${
      writers &&
      !hasWriter &&
      html`<${Notice} tone="warn">
        None of the table's write regions has a replica. If one had before, all replicas are${" "}
        <${ManualLink} page="global-tables.md#read-only-replicas">read-only<//>.
      <//>`
    }
  <//>`;
}

/** @param {Index} index */
function projection({ Projection }) {
  if (Projection.ProjectionType === "ALL") return "All attributes";
  const names = Projection.NonKeyAttributes ?? [];
  return names.length > 0 ? html`Keys and <span class="mono">${names.join(", ")}</span>` : "Keys only";
}

/** @param {{table: Table}} props */
function Indexes({ table }) {
  const global = table.GlobalSecondaryIndexes ?? [];
  /** @param {Index} x */
  const throughput = (x) =>
    global.includes(x)
      ? html`<div>Read: ${capacity(table, x, "Read")}</div><div>Write: ${capacity(table, x, "Write")}</div>`
      : "Shared with the table";
  /** @type {{title: string, cell: (index: Index) => unknown, numeric?: boolean}[]} */
  const columns = [
    { title: "Name", cell: (x) => x.IndexName },
    { title: "Type", cell: (x) => (global.includes(x) ? "Global" : "Local") },
    {
      title: "Status",
      cell: (x) => html`<${Status} status=${x.IndexStatus ?? table.TableStatus} />
        ${x.Backfilling && html`<div class="muted">Backfilling. It cannot be read yet.</div>`}`,
    },
    { title: "Partition key", cell: (x) => key(table, x.KeySchema, "HASH") },
    { title: "Sort key", cell: (x) => key(table, x.KeySchema, "RANGE") },
    { title: "Projection", cell: projection },
    { title: "Capacity", cell: throughput },
    { title: "Items", cell: (x) => count(x.ItemCount ?? 0), numeric: true },
    { title: "Size", cell: (x) => bytes(x.IndexSizeBytes ?? 0), numeric: true },
  ];
  return html`<${Panel} title="Indexes">
    <${DataTable} label="Indexes" columns=${columns} rows=${[...global, ...(table.LocalSecondaryIndexes ?? [])]}
      empty="No secondary indexes. Add a global one with UpdateTable." />
  <//>`;
}

/** @param {import("../../lib/types.js").TableProps} props */
export default function Details({ table, reload }) {
  const name = table.TableName;
  const replicated =
    table.MultiRegionConsistency !== "STRONG" && table.Replicas?.some((r) => r.RegionName !== config.region);
  // The tags of a replicated table say which replicas are read-only.
  const tags = useLoad((signal) => listTags(table.TableArn, signal), [table.TableArn], {
    refresh: replicated ? 30_000 : undefined,
  });
  /** @type {import("../../lib/load.js").Load<import("../overview/status.js").Status>} */
  const status = useLoad(
    (signal) => operator("GET", "/status", { signal: AbortSignal.any([signal, AbortSignal.timeout(15_000)]) }),
    [],
    { refresh: replicated ? 5000 : 30_000 },
  );
  return html`<div class="stack">
    ${
      status.data?.evacuations?.some((e) => !e.table || e.table === name) &&
      html`<${Notice} tone="bad"><strong>${config.region} refuses writes to this table.</strong> <a href="#/">See the evacuation</a>.<//>`
    }
    <div class="details-cards">
      <${General} table=${table} />
      <${Settings} table=${table} />
      <${TimeToLive} table=${table} />
      <${Tags} load=${tags} />
    </div>
    <${Replicas} table=${table} tags=${tags.data} />
    ${
      replicated &&
      html`<${Panel} title="Watermarks" load=${status}>
        ${() => !status.error && html`<${Watermarks} status=${status.data} table=${name} />`}
      <//>`
    }
    <${Indexes} table=${table} />
    <${Deletion} table=${table} reload=${reload} />
  </div>`;
}
