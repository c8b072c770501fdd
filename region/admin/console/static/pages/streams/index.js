// A table's stream, and everything that receives its changes.
import { html } from "../../lib/preact.js";
import { Integrations, KinesisDestinations, Triggers } from "./destinations.js";
import { Readers } from "./readers.js";
import { Records } from "./records.js";
import { Shards, Stream } from "./stream.js";

/** @param {import("../../lib/types.js").TableProps} props */
export default function Streams({ table, reload }) {
  const name = table.TableName;
  const arn = table.LatestStreamArn;
  return html`<div class="stack">
    <div class="streams-top">
      <${Stream} table=${table} reload=${reload} />
      ${arn && html`<${Readers} name=${name} label=${table.LatestStreamLabel} />`}
    </div>
    ${arn && html`<${Records} key="records ${arn}" arn=${arn} />`}
    <${Triggers} name=${name} streamArn=${arn} />
    <${Integrations} name=${name} tableId=${table.TableId} />
    <${KinesisDestinations} name=${name} />
    ${arn && html`<${Shards} key=${arn} table=${table} />`}
  </div>`;
}
