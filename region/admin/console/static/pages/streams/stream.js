// The settings and shards of a table's stream.
import { dynamodb, operator } from "../../lib/api.js";
import { bytes, count } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { Badge, DataTable, Facts, ManualLink, OutOfDate, Panel } from "../../lib/ui.js";
import { streamViews } from "../tables/definition.js";
import { StreamControls } from "./controls.js";
import { describeStream } from "./shards.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} TableDescription
 * @typedef {import("./shards.js").Shard} Shard
 */

const refresh = 5000;

/**
 * @param {TableDescription} table
 * @param {AbortSignal} signal
 */
async function loadRetention(table, signal) {
  /** @type {string | undefined} */
  let token;
  do {
    /** @type {{Tags?: {Key: string, Value: string}[], NextToken?: string}} */
    const page = await dynamodb("ListTagsOfResource", { ResourceArn: table.TableArn, NextToken: token }, { signal });
    const value = page.Tags?.find((tag) => tag.Key === "roundtable:stream-retention")?.Value;
    if (value)
      return value === "1d" ? "24 hours" : `${Number.parseInt(value, 10)} ${value.endsWith("d") ? "days" : "hours"}`;
    token = page.NextToken;
  } while (token);
  return "24 hours";
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function loadRetained(name, signal) {
  /** @type {{tables: import("../tables/index.js").TableStatus[]}} */
  const { tables } = await operator("GET", "/status", { signal });
  const table = tables.find((t) => t.name === name);
  if (!table?.partitions.every((p) => p.leader)) return "Unknown while a partition has no leader";
  const retained = [...table.partitions, ...(table.retired ?? [])].map((p) => p.retained ?? {});
  const records = retained.reduce((sum, r) => sum + (r.streamRecords ?? 0), 0);
  const size = retained.reduce((sum, r) => sum + (r.streamBytes ?? 0), 0);
  return `${count(records)} (${bytes(size)})`;
}

/** @param {import("../../lib/load.js").Load<string>} load */
function loaded(load) {
  if (load.data) return load.error ? html`${load.data} <${OutOfDate} load=${load} />` : load.data;
  return load.error ? html`<span class="muted">Unavailable: ${load.error.message}</span>` : "…";
}

/** @param {{table: TableDescription}} props */
function Settings({ table }) {
  const retention = useLoad((signal) => loadRetention(table, signal), [table.TableArn], { refresh: 30_000 });
  const retained = useLoad((signal) => loadRetained(table.TableName, signal), [table.TableName], { refresh });
  const enabled = table.StreamSpecification?.StreamEnabled;
  const strong = table.MultiRegionConsistency === "STRONG";
  return html`<${Facts} rows=${[
    [
      "Status",
      enabled
        ? html`<${Badge} tone="ok">On<//>`
        : html`<${Badge} tone="neutral">Off<//> Its records stay readable until they expire.`,
    ],
    ...(enabled ? [["View type", streamViews.get(table.StreamSpecification?.StreamViewType ?? "")]] : []),
    [
      "Retention",
      html`${loaded(retention)}${strong && ", or longer if set so on another replica"} · <${ManualLink} page="develop/streams.md#retention">How to change it<//>`,
    ],
    ["Retained records", loaded(retained)],
    ["ARN", html`<span class="mono streams-text">${table.LatestStreamArn}</span>`],
  ]} />`;
}

/** @param {{table: TableDescription, reload: () => void}} props */
export function Stream({ table, reload }) {
  return html`<${Panel} title="Stream">
    ${
      table.LatestStreamArn
        ? html`<${Settings} table=${table} />`
        : html`<p>
            <${Badge} tone="neutral">Off<//> This table has no stream. <${ManualLink} page="develop/streams.md">About streams<//>
          </p>`
    }
    <${StreamControls} table=${table} reload=${reload} />
  <//>`;
}

/** @param {string | undefined} text */
const mono = (text) => (text ? html`<span class="mono streams-id">${text}</span>` : "–");

/** @type {import("../../lib/ui.js").Column<Shard>[]} */
const shardColumns = [
  { title: "Shard", cell: (s) => mono(s.ShardId) },
  {
    title: "State",
    cell: (s) =>
      s.SequenceNumberRange.EndingSequenceNumber
        ? html`<${Badge} tone="neutral">Closed<//>`
        : html`<${Badge} tone="ok">Open<//>`,
  },
  { title: "Parent", cell: (s) => mono(s.ParentShardId) },
  { title: "Starting sequence number", cell: (s) => mono(s.SequenceNumberRange.StartingSequenceNumber) },
  { title: "Ending sequence number", cell: (s) => mono(s.SequenceNumberRange.EndingSequenceNumber) },
];

/** @param {{table: TableDescription}} props */
export function Shards({ table }) {
  const load = useLoad((signal) => describeStream(table.LatestStreamArn, signal), [table.LatestStreamArn], { refresh });
  /** @param {{shards: Shard[]}} stream */
  const list = ({ shards }) =>
    html`<${DataTable} label="Shards" columns=${shardColumns} rows=${shards} pageSize=${10} empty="No shards are left. Turn the stream on to get new ones." />`;
  return html`<${Panel} title="Shards" load=${load}>${list}<//>`;
}
