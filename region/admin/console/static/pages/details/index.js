// The Details tab of a table.
import { config, operator } from "../../lib/api.js";
import { bytes, count, time } from "../../lib/format.js";
import { showInvisible } from "../../lib/invisible.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { Facts, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { Watermarks } from "../overview/watermarks.js";
import { Deletion } from "./delete.js";
import { capacity, isOnDemand, key, Status } from "./format.js";
import { Indexes } from "./indexes.js";
import { Replicas } from "./replicas.js";
import { countersTag, merges, tagValue } from "./tag-settings.js";
import { listTags, Tags } from "./tags.js";
import { TimeToLive } from "./ttl.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {import("./tags.js").Tag} Tag
 */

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

/** @param {Tag[]} tags */
function conflictResolution(tags) {
  const link = html`<${ManualLink} page="regions/attribute-merge.md">${merges(tags) ? "Per attribute" : "Per item"}<//>`;
  return [
    ["Conflict resolution", link],
    ...(merges(tags) ? [["Counters", showInvisible(tagValue(tags, countersTag) || "None")]] : []),
  ];
}

/** @param {{table: Table, tags?: Tag[]}} props tags are given for a table whose writes can conflict */
function Settings({ table, tags }) {
  const kmsKey = table.SSEDescription?.KMSMasterKeyArn;
  const encryption = html`${kmsKey ? html`<span class="mono">${kmsKey}</span>` : "No KMS key."}${" "}
    <${ManualLink} page="operate/encryption.md#encryption-at-rest">Encryption at rest is set per node<//>`;
  const rows = [
    ["Billing mode", isOnDemand(table) ? "On-demand" : "Provisioned"],
    ["Read capacity", capacity(table, table, "Read")],
    ["Write capacity", capacity(table, table, "Write")],
    ["Table class", table.TableClassSummary?.TableClass === "STANDARD_INFREQUENT_ACCESS" ? "Standard-IA" : "Standard"],
    ["Encryption", encryption],
    ...(tags ? conflictResolution(tags) : []),
  ];
  return html`<${Panel} title="Settings"><${Facts} rows=${rows} /><//>`;
}

/** @param {import("../../lib/types.js").TableProps} props */
export default function Details({ table, reload }) {
  const name = table.TableName;
  const replicated =
    table.MultiRegionConsistency !== "STRONG" && table.Replicas?.some((r) => r.RegionName !== config.region);
  const backfilling = table.GlobalSecondaryIndexes?.some((index) => index.Backfilling);
  const tags = useLoad((signal) => listTags(table.TableArn, signal), [table.TableArn], { refresh: 5000 });
  /** @type {import("../../lib/load.js").Load<import("../overview/status.js").Status>} */
  const status = useLoad((signal) => operator("GET", "/status", { signal }), [], {
    refresh: backfilling ? 1000 : replicated ? 5000 : 30_000,
    timeout: 15_000,
  });
  return html`<div class="stack">
    ${
      status.data?.evacuations?.some((e) => !e.table || e.table === name) &&
      html`<${Notice} tone="bad"><strong>${config.region} refuses writes to this table.</strong> <a href="#/">See the evacuation</a>.<//>`
    }
    <div class="details-cards">
      <${General} table=${table} />
      <${Settings} table=${table} tags=${replicated ? tags.data : undefined} />
      <${TimeToLive} table=${table} tags=${tags.data} />
      <${Tags} table=${table} load=${tags} />
    </div>
    <${Replicas} table=${table} tags=${tags.data} reload=${reload} />
    ${
      replicated &&
      html`<${Panel} title="Watermarks" load=${status}>
        ${() => !status.error && html`<${Watermarks} status=${status.data} table=${name} />`}
      <//>`
    }
    <${Indexes} table=${table} status=${status.error ? undefined : status.data} reload=${reload} />
    <${Deletion} table=${table} reload=${reload} />
  </div>`;
}
