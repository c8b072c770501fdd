// The panel that shows and follows a stream's records.
import { bytes, count, plural, time } from "../../lib/format.js";
import { html, useLayoutEffect, useState } from "../../lib/preact.js";
import { DataTable, ErrorNotice, Notice, Panel } from "../../lib/ui.js";
import { Follower, maxBytes, maxRecords } from "./follower.js";
import { eventBadge, keyText, RecordDialog, recordTime, Summary } from "./record.js";

/** @import { Entry } from "./follower.js" */

const capacity = `${plural(maxRecords, "record")} or ${bytes(maxBytes)}`;

/** @param {Follower} follower */
function activity(follower) {
  const { shards, failing, behind, error } = follower.progress();
  switch (follower.state) {
    case "paused":
      return "Paused.";
    case "failed":
      return "Stopped by an error.";
    case "ended":
      return "The stream is off, and has no further records.";
    case "full":
      return `The list is full at ${capacity}. “Read on” replaces it with the next records, whose times can overlap with these.`;
  }
  if (error)
    return `Retrying${failing > 0 ? ` ${count(failing)} of ${plural(shards, "shard")}` : ""}. Records may be missing until then.`;
  if (shards === 0) return "Listing the shards…";
  if (behind === undefined) return `Following ${plural(shards, "shard")}.`;
  return `Reading ${plural(shards, "shard")}${behind > 0 ? `, complete up to ${time(behind)}.` : "…"}`;
}

/** Says which records are not in the list. @param {{follower: Follower}} props */
function Omissions({ follower: { live, dropped, skipped, trimmed } }) {
  return html`
    ${
      dropped > 0 &&
      html`<p class="muted">
        ${plural(dropped, "earlier record")} ${live ? `dropped: the list keeps the newest ${capacity}.` : "left behind."}
      </p>`
    }
    ${
      skipped &&
      html`<${Notice} tone="warn">
        The page fell behind, and skipped records of ${plural(skipped.shards.size, "shard")} between ${time(skipped.from)} and${" "}
        ${time(skipped.to)}. They are still in the stream.
      <//>`
    }
    ${
      trimmed.size > 0 &&
      html`<${Notice} tone="warn">Records of ${plural(trimmed.size, "shard")} expired or were purged before the page read them.<//>`
    }`;
}

/** @param {{follower: Follower}} props */
function RecordList({ follower }) {
  const [selected, setSelected] = useState(/** @type {Entry | undefined} */ (undefined));
  const { live, entries, started, state } = follower;
  /** @type {import("../../lib/ui.js").Column<Entry>[]} */
  const columns = [
    { title: "Time", cell: ({ record }) => html`<span class="streams-id">${recordTime(record)}</span>` },
    { title: "Event", cell: ({ record }) => eventBadge(record) },
    { title: "Key", cell: ({ record }) => html`<div class="mono streams-key">${keyText(record)}</div>` },
    { title: "Changes", cell: ({ record }) => html`<${Summary} record=${record} />` },
    {
      title: "Actions",
      cell: (entry) => html`<button type="button" onClick=${() => setSelected(entry)}>Details</button>`,
    },
  ];
  const origin = live ? `${started ? ` since ${time(started)}` : ""}, the newest first` : ", the oldest first";
  return html`
    <p>${plural(entries.length, "record")}${origin}. <span class="muted">${activity(follower)}</span></p>
    <${ErrorNotice} error=${follower.progress().error} />
    <${Omissions} follower=${follower} />
    <${DataTable} key=${live || follower.dropped} label="Records" columns=${columns} rows=${live ? entries.toReversed() : entries}
      rowKey="id" pageSize=${20} empty=${state === "reading" ? "No records yet." : "No records."} />
    ${selected && html`<${RecordDialog} entry=${selected} onClose=${() => setSelected(undefined)} />`}`;
}

const toggles = new Map([
  ["reading", "Pause"],
  ["paused", "Resume"],
  ["full", "Read on"],
  ["failed", "Try again"],
]);

/** @param {{arn: string}} props */
export function Records({ arn }) {
  const [follower, setFollower] = useState(/** @type {Follower | undefined} */ (undefined));
  const [, setChanges] = useState(0);
  /** @param {boolean} live */
  const start = (live) => setFollower(new Follower(arn, live, () => setChanges((n) => n + 1)));
  useLayoutEffect(() => {
    follower?.resume();
    return () => follower?.stop();
  }, [follower]);
  const toggle = follower && toggles.get(follower.state);
  const actions = html`
    ${toggle && html`<button type="button" onClick=${() => (follower.state === "reading" ? follower.stop() : follower.resume())}>${toggle}</button>`}
    <button type="button" onClick=${() => start(true)}>Follow from now</button>
    <button type="button" onClick=${() => start(false)}>Read from the oldest</button>`;
  return html`<${Panel} title="Records" actions=${actions}>
    ${
      follower
        ? html`<${RecordList} key=${follower} follower=${follower} />`
        : html`<p class="muted">Shows the changes in all shards. Reading them here does not affect the stream's readers, or their metrics and alerts.</p>`
    }
  <//>`;
}
