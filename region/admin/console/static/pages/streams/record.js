// Shows one stream record.
import { bytes, time } from "../../lib/format.js";
import { attributeOf, differingNames, nameText, truncate, ValueView, valueText } from "../../lib/item.js";
import { html, useMemo } from "../../lib/preact.js";
import { Badge, DataTable, Dialog, Facts } from "../../lib/ui.js";

/** @import { Entry, StreamRecord } from "./follower.js" */

const tones = { INSERT: "ok", MODIFY: "neutral", REMOVE: "bad" };
const summaryLength = 3;

/** What a view type leaves out. */
const omissions = new Map([
  ["KEYS_ONLY", "This stream records only keys."],
  ["NEW_IMAGE", "This stream records no old images."],
  ["OLD_IMAGE", "This stream records no new images."],
]);

/** @param {StreamRecord} record */
export const recordTime = (record) => time(record.dynamodb.ApproximateCreationDateTime * 1000);

/** @param {StreamRecord} record */
export const eventBadge = ({ eventName, userIdentity }) =>
  html`<${Badge} tone=${tones[eventName]}>${eventName}${userIdentity && " by TTL"}<//>`;

/** @param {string} name */
const shortName = (name) => truncate(nameText(name), 40);

/** @param {StreamRecord} record */
export const keyText = ({ dynamodb: { Keys } }) =>
  Object.entries(Keys)
    .map(([name, value]) => `${shortName(name)}: ${valueText(value, 60)}`)
    .join(", ");

/**
 * Lists the attributes of a record's images, those that changed first. A modification with one image does not tell
 * what changed.
 * @param {StreamRecord} record
 */
function attributesOf({ eventName, dynamodb: { Keys, OldImage, NewImage } }) {
  const comparable = eventName !== "MODIFY" || Boolean(OldImage && NewImage);
  const differing = new Set(comparable ? differingNames(OldImage, NewImage) : []);
  const names = [...new Set([...Object.keys(OldImage ?? {}), ...Object.keys(NewImage ?? {})])].sort();
  const rows = names.map((name) => {
    const [before, after] = [attributeOf(OldImage, name), attributeOf(NewImage, name)];
    const change = !differing.has(name) ? "" : !before ? "Added" : !after ? "Removed" : "Changed";
    return { name, before, after, change, isKey: Object.hasOwn(Keys, name) };
  });
  return { comparable, rows: rows.sort((a, b) => Number(!a.change) - Number(!b.change)) };
}

/** @typedef {ReturnType<typeof attributesOf>["rows"][number]} Attribute */

/** @param {StreamRecord} record */
function summarize(record) {
  const { OldImage, NewImage } = record.dynamodb;
  if (!OldImage && !NewImage) return { label: "No image", parts: [] };
  const { comparable, rows } = attributesOf(record);
  const listed = rows.filter((row) => !row.isKey && (row.change || !comparable));
  /** @param {Attribute} row */
  const text = ({ name, before, after }) => {
    const values = OldImage && NewImage ? [before, after] : [before ?? after];
    return `${shortName(name)}: ${values.map((value) => (value ? valueText(value, 40) : "not set")).join(" → ")}`;
  };
  const parts = listed.slice(0, summaryLength).map(text);
  if (listed.length > summaryLength) parts.push(`and ${listed.length - summaryLength} more`);
  if (!comparable) return { label: NewImage ? "New image" : "Old image", parts };
  return { label: parts.length > 0 ? "" : OldImage && NewImage ? "No attribute changed" : "Only the key", parts };
}

/** @param {{record: StreamRecord}} props */
export function Summary({ record }) {
  const { label, parts } = useMemo(() => summarize(record), [record]);
  return html`<div class="streams-summary">
    ${label && html`<div class="muted">${label}</div>`}${parts.map((part) => html`<div class="mono">${part}</div>`)}
  </div>`;
}

/** @param {{entry: Entry, onClose: () => void}} props */
export function RecordDialog({ entry: { record, shard }, onClose }) {
  const { Keys, OldImage, NewImage, SequenceNumber, SizeBytes, StreamViewType } = record.dynamodb;
  const { comparable, rows } = useMemo(() => attributesOf(record), [record]);
  /** @type {(title: string, side: "before" | "after") => import("../../lib/ui.js").Column<Attribute>} */
  const image = (title, side) => ({ title, cell: (row) => html`<${ValueView} value=${row[side]} />` });
  /** @param {Attribute} row */
  const change = (row) =>
    row.change ? html`<${Badge} tone="warn">${row.change}<//>` : html`<span class="muted">Unchanged</span>`;
  /** @param {string} text */
  const mono = (text) => html`<span class="mono streams-text">${text}</span>`;
  const columns = [
    { title: "Attribute", cell: (/** @type {Attribute} */ row) => mono(nameText(row.name)) },
    ...(comparable ? [{ title: "Change", cell: change }] : []),
    ...(OldImage ? [image("Old image", "before")] : []),
    ...(NewImage ? [image("New image", "after")] : []),
  ];
  const key = Object.entries(Keys).map(
    ([name, value]) => html`<div>${mono(nameText(name))}: <${ValueView} value=${value} /></div>`,
  );
  return html`<${Dialog} title="Stream record" wide onClose=${onClose}>
    <${Facts} rows=${[
      ["Event", eventBadge(record)],
      ["Time", recordTime(record)],
      ["Key", key],
      ["Size", bytes(SizeBytes)],
      ["Shard", mono(shard)],
      ["Sequence number", mono(SequenceNumber)],
      ["Event ID", mono(record.eventID)],
    ]} />
    ${omissions.has(StreamViewType) && html`<p class="muted">${omissions.get(StreamViewType)}</p>`}
    ${rows.length > 0 && html`<${DataTable} label="Attributes" columns=${columns} rows=${rows} rowKey="name" pageSize=${50} />`}
  <//>`;
}
