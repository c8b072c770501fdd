// The tags that configure a table, and what changing them risks. The server decides which values are valid.
import { config } from "../../lib/api.js";
import { count } from "../../lib/format.js";
import { remainingRegions } from "./change.js";

/**
 * A tag's value before and after a change, which is undefined where the table lacks the tag.
 * @typedef {{table: import("../../lib/types.js").TableDescription, tags: import("./tags.js").Tag[], key: string,
 *   before?: string, after?: string}} Change
 */

/**
 * @typedef {object} Setting
 * @property {string} title
 * @property {string} hint
 * @property {string} manual
 * @property {[string, string][]} [options] the values to choose from, with their labels
 * @property {boolean} [shared] whether all replicas share the tag
 * @property {boolean} [automatic] whether the region sets the tag, so that it is not offered
 * @property {(change: Change) => string[]} risks what the user must confirm
 */

export const resolutionTag = "roundtable:conflict-resolution";
export const countersTag = "roundtable:counters";
export const writeRegionsTag = "roundtable:write-regions";
export const strongExtensionsTag = "roundtable:strong-extensions";

/** @param {import("./tags.js").Tag[]} tags @param {string} key */
export const tagValue = (tags, key) => tags.find((tag) => tag.Key === key)?.Value;

/** @param {import("./tags.js").Tag[]} tags */
export const merges = (tags) => tagValue(tags, resolutionTag) === "attribute";

/** Splits a value that is a list. @param {string} [value] */
export const words = (value = "") => [...new Set(value.split(/\s+/).filter(Boolean))];

/** @param {string[]} all @param {string[]} others */
const without = (all, others) => all.filter((one) => !others.includes(one));

/** Returns the sentences whose condition holds. @param {[unknown, string][]} cases */
const applicable = (...cases) => cases.filter(([applies]) => applies).map(([, sentence]) => sentence);

const boundRisk = "A condition is checked only in its own region, so a counter can pass a bound.";

/** @param {Change} change */
function resolutionRisks({ tags, before, after }) {
  const on = after === "attribute" && before !== "attribute";
  const off = before === "attribute" && after !== "attribute";
  const counters = words(tagValue(tags, countersTag)).join(", ");
  return applicable(
    [on, "Concurrent updates of different attributes all survive. A put still replaces the whole item."],
    [on && counters, `The increments of ${counters} are summed. ${boundRisk}`],
    [off, "The later of two concurrent writes replaces the whole item, and the other one is lost."],
    [off && counters, `The increments of ${counters} are no longer summed.`],
  );
}

/** @param {Change} change */
function counterRisks({ tags, before, after }) {
  if (!merges(tags)) return [];
  const added = without(words(after), words(before)).join(", ");
  const removed = without(words(before), words(after)).join(", ");
  return applicable(
    [added, `The increments of ${added} are summed. ${boundRisk}`],
    [removed, `The increments of ${removed} are no longer summed, so concurrent ones can be lost.`],
  );
}

/** @param {Change} change */
function writeRegionRisks({ table, before, after }) {
  const replicas = [config.region, ...remainingRegions(table)];
  /** @param {string} [value] */
  const writers = (value) => replicas.filter((region) => value === undefined || words(value).includes(region));
  const stopping = without(writers(before), writers(after)).join(" and ");
  const starting = without(writers(after), writers(before)).join(" and ");
  return applicable(
    [stopping, `Clients can no longer write to the table in ${stopping}.`],
    [starting, `Clients can write to the table in ${starting}, and writes in different regions can conflict.`],
    [stopping && starting, `To move the writer without conflicts, first evacuate the table in ${stopping}.`],
  );
}

/** Returns a retention in hours, or NaN. @param {string} [value] */
function hours(value = "1d") {
  const [, number, unit] = /^(\d+)([dh])$/.exec(value) ?? [];
  return Number(number) * (unit === "d" ? 24 : 1);
}

/** @param {string} records @returns {Setting["risks"]} */
const retentionRisks =
  (records) =>
  ({ before, after }) =>
    applicable([
      hours(after) >= 24 && hours(after) < hours(before),
      `${records} older than ${hours(after)} hours are deleted. This cannot be undone.`,
    ]);

/** @param {Change} change */
function conflictLimitRisks({ before = "10000", after = "10000" }) {
  return applicable([
    Number(after) >= 100 && Number(after) < Number(before),
    `Each partition deletes all but its newest ${count(Number(after))} conflict records. This cannot be undone.`,
  ]);
}

const retentionHint = "From 1d to 7d, in days or hours, such as 36h. Longer periods need more disk space.";
const staleIndexes = "a read of a global index can miss the latest writes.";

/** @type {[string, Setting][]} */
const all = [
  [
    resolutionTag,
    {
      title: "Conflict resolution",
      hint: "What happens when two regions change an item at the same time",
      manual: "regions/attribute-merge.md",
      options: [
        ["attribute", "attribute: merge the updates"],
        ["item", "item: the last writer wins"],
      ],
      shared: true,
      risks: resolutionRisks,
    },
  ],
  [
    countersTag,
    {
      title: "Counters",
      hint: "Top-level attributes whose increments are summed across regions, separated by spaces",
      manual: "regions/attribute-merge.md#counters",
      shared: true,
      risks: counterRisks,
    },
  ],
  [
    writeRegionsTag,
    {
      title: "Write regions",
      hint: "The other replicas are read-only.",
      manual: "regions/global-tables.md#read-only-replicas",
      shared: true,
      risks: writeRegionRisks,
    },
  ],
  [
    "roundtable:stream-retention",
    {
      title: "Stream retention",
      hint: retentionHint,
      manual: "develop/streams.md#retention",
      risks: retentionRisks("Stream records"),
    },
  ],
  [
    "roundtable:conflict-retention",
    {
      title: "Conflict log retention",
      hint: retentionHint,
      manual: "regions/conflicts.md#list-lost-writes",
      risks: retentionRisks("Conflict records"),
    },
  ],
  [
    "roundtable:conflict-limit",
    {
      title: "Conflict log limit",
      hint: "How many records each partition keeps, from 100 to 1000000",
      manual: "regions/conflicts.md#list-lost-writes",
      risks: conflictLimitRisks,
    },
  ],
  [
    "roundtable:throttling",
    {
      title: "Throttling",
      hint: "What happens to requests beyond the table's capacity",
      manual: "operate/throttling.md",
      options: [
        ["observe", "observe: serve and count them"],
        ["enforce", "enforce: reject them"],
        ["off", "off: serve them"],
      ],
      risks: ({ after }) =>
        applicable(
          [after === "enforce", "Requests beyond the table's capacity are rejected."],
          [after === undefined, "The table returns to the mode that it was created with, which may reject requests."],
        ),
    },
  ],
  [
    "roundtable:partitioned-indexes",
    {
      title: "Partitioned indexes",
      hint: "Whether the global indexes of a large table get partitions of their own",
      manual: "operate/partitioned-indexes.md#turn-them-on",
      options: [
        ["on", "on"],
        ["off", "off"],
      ],
      risks: ({ after }) =>
        applicable(
          [after === "on", `Once the table has more than eight partitions, ${staleIndexes}`],
          [after === undefined, `The table follows the region's setting. If that is on, ${staleIndexes}`],
        ),
    },
  ],
  [
    strongExtensionsTag,
    {
      title: "Strong table extensions",
      hint: "Allows transactions and TTL on a strong table, which DynamoDB does not",
      manual: "regions/strong-tables.md#transactions-and-ttl",
      options: [["enabled", "enabled"]],
      risks: ({ after }) => applicable([after === undefined, "A strong table rejects transactions without this tag."]),
    },
  ],
  [
    "roundtable:diverged-from",
    {
      title: "Diverged tables",
      hint: "The regions whose table no longer replicates with this one",
      manual: "recover/diverged-table.md",
      automatic: true,
      risks: () => [
        "This tag reports that the table has stopped replicating. Changing it does not reconnect the table.",
      ],
    },
  ],
  [
    "roundtable:drill",
    {
      title: "Restore drills",
      hint: "The table whose backup a drill has restored into this one",
      manual: "operate/backups.md",
      automatic: true,
      risks: () => ["The region needs this tag to recognize and delete the temporary table of a restore drill."],
    },
  ],
];

export const settings = new Map(all);

/** Returns what the user must confirm before a change. @param {Change} change */
export function risksOf(change) {
  const { key, before, after } = change;
  if (before === after) return [];
  return (
    settings.get(key)?.risks(change) ??
    applicable([
      before !== undefined,
      "Policies with a condition on this tag may then allow or deny other users, including you.",
    ])
  );
}
