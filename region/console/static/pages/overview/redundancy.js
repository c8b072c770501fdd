// Findings about the redundancy of the region and of its strong tables.

import { count, plural } from "../../lib/format.js";

/** @typedef {import("./findings.js").Finding} Finding */
/** @typedef {import("./status.js").PartitionList} PartitionList */

const manual = "monitoring.md#redundancy";
const shown = 5;

/**
 * @param {string[]} names
 * @param {number} total
 */
function abridge(names, total) {
  const first = names.slice(0, shown);
  return first.join(", ") + (total > first.length ? `, and ${count(total - first.length)} more` : "");
}

/** @param {PartitionList} list */
function partitionNames({ count: total, first = [] }) {
  const names = first.map(({ group, table = "the catalog", reason }) => {
    return `g${group} of ${table}${reason ? ` (${reason})` : ""}`;
  });
  return abridge(names, total);
}

/**
 * @param {import("./status.js").Redundancy} redundancy
 * @param {string} subject
 * @param {string} zone what the cluster calls its zones
 * @returns {Generator<Finding>}
 */
function* ofCluster(redundancy, subject, zone) {
  const { unchecked, leaderless, unknown, underReplicated, misplaced, criticalNodes, criticalZones } = redundancy;
  for (const [kind, all = []] of Object.entries({ node: criticalNodes, [zone]: criticalZones })) {
    const critical = all.filter(({ unavoidable }) => !unavoidable);
    if (critical.length > 0) {
      const names = critical.map(({ name, partitions }) => `${name} (${plural(partitions.count, "partition")})`);
      const detail = `Partitions would have no quorum without ${kind} ${abridge(names, names.length)}.`;
      yield { tone: "warn", title: `${subject} would not survive the loss of one ${kind}`, detail, manual };
    }
  }
  for (const [adjective, list] of Object.entries({ "under-replicated": underReplicated, misplaced })) {
    if (list.count > 0) {
      const title = `${subject}: ${plural(list.count, `${adjective} partition`)}`;
      yield { tone: "warn", title, detail: partitionNames(list), manual };
    }
  }
  const total = leaderless.count + unknown.count;
  if (unchecked || total > 0) {
    const first = [...(leaderless.first ?? []), ...(unknown.first ?? [])];
    const detail = unchecked ?? partitionNames({ count: total, first });
    yield { tone: "warn", title: `${subject}: redundancy is unknown`, detail, manual };
  }
}

/**
 * @param {import("./status.js").Node[] | null} nodes
 * @param {string} subject
 * @returns {Generator<Finding>}
 */
function* waitingMoves(nodes, subject) {
  for (const { node, groups, reason } of (nodes ?? []).flatMap(({ moveWaits = [] }) => moveWaits)) {
    const partitions = plural(groups, "partition");
    const goal = node ? `move ${partitions} off node ${node}` : `restore the copies or zones of ${partitions}`;
    yield { tone: "warn", title: `${subject}: waiting to ${goal}`, detail: reason, manual };
  }
}

/**
 * @param {import("./status.js").Status} status
 * @returns {Generator<Finding>}
 */
export function* redundancyFindings({ region, nodes, redundancy, strongClusters = [] }) {
  if (redundancy) {
    yield* ofCluster(redundancy, `Region ${region}`, "zone");
  }
  yield* waitingMoves(nodes, `Region ${region}`);
  for (const cluster of strongClusters) {
    const subject = `Strong tables of ${cluster.regions.join(", ")}`;
    if (cluster.redundancy) {
      yield* ofCluster(cluster.redundancy, subject, "region");
    }
    yield* waitingMoves(cluster.nodes, subject);
  }
}
