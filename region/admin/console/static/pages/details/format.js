// How the Details tab shows states, keys and capacity.
import { count } from "../../lib/format.js";
import { showInvisible } from "../../lib/invisible.js";
import { html } from "../../lib/preact.js";
import { Badge } from "../../lib/ui.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {import("../../lib/types.js").IndexDescription} Index
 */

/** @type {Record<string, string>} */
const typeNames = { S: "string", N: "number", B: "binary" };

/** @param {{status?: string}} props */
export function Status({ status = "ACTIVE" }) {
  const changing = ["CREATING", "UPDATING", "DELETING", "ENABLING", "DISABLING", "REPLICATION_PAUSED"].includes(status);
  const tone = status === "ACTIVE" || status === "ENABLED" ? "ok" : changing ? "warn" : "bad";
  return html`<${Badge} tone=${tone}>${status}<//>`;
}

/** Shows attribute names, with marks for their invisible characters. @param {{names: string[]}} props */
export const Names = ({ names }) => html`<span class="mono">${names.map(showInvisible).join(", ")}</span>`;

/**
 * Lists the attributes of a key in order. The keys of a GSI can have several.
 * @param {Table} table
 * @param {Table["KeySchema"]} schema
 * @param {"HASH"|"RANGE"} kind
 */
export function key(table, schema, kind) {
  const names = schema.filter((k) => k.KeyType === kind).map((k) => k.AttributeName);
  if (names.length === 0) return html`<span class="muted">None</span>`;
  return html`${names.map((name, i) => {
    const type = table.AttributeDefinitions.find((a) => a.AttributeName === name)?.AttributeType ?? "";
    return html`${i > 0 && ", "}<${Names} names=${[name]} /> <span class="muted">(${typeNames[type]})</span>`;
  })}`;
}

/** @param {Table} table */
export const isOnDemand = (table) => table.BillingModeSummary?.BillingMode === "PAY_PER_REQUEST";

/**
 * @param {Table} table
 * @param {Table|Index} of
 * @param {"Read"|"Write"} kind
 */
export function capacity(table, of, kind) {
  if (!isOnDemand(table)) return `${count(of.ProvisionedThroughput?.[`${kind}CapacityUnits`] ?? 0)} units/s`;
  const maximum = of.OnDemandThroughput?.[`Max${kind}RequestUnits`] ?? 0;
  return maximum > 0 ? `At most ${count(maximum)} units/s` : "No maximum";
}
