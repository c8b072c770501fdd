// The responses of GET /status and GET /jobs (process.Status and job.Job in Go).

/** @typedef {{group: number, leader?: string, peers: string[], items: number, bytes: number, behind?: number}} Partition */

/** @typedef {{intervalSeconds?: number, completed?: string, due?: string, running?: boolean, incomplete?: string}} Check */

/** @typedef {{time: string, kind: string, state: string, node?: string, file?: string, group?: number, detail: string, remedy?: string}} Damage */

/**
 * @typedef {object} DiskEstimate
 * @property {number} itemBytes
 * @property {number} indexBytes
 * @property {number} streamBytes
 * @property {number} journalBytes
 * @property {number} snapshotBytes
 * @property {number} garbageBytes
 * @property {number} unclassifiedBytes
 */
/** @typedef {{totalBytes: number, walBytes: number, otherBytes: number, estimated: DiskEstimate}} DiskUsage */

/**
 * @typedef {object} Node
 * @property {string} id
 * @property {string} [zone]
 * @property {string} address
 * @property {string} [version]
 * @property {number} [maxClusterVersion]
 * @property {boolean} reachable
 * @property {string} [leaving]
 * @property {number} assigned
 * @property {{max: number, used: number, reached?: boolean}} [peerLimit]
 * @property {{known: boolean, offNanos: number}} [clock]
 * @property {{freeBytes: number, totalBytes: number, room?: string, slow?: boolean, syncMillis?: number, usage?: DiskUsage}} disk
 * @property {{scrub?: Check, comparison?: Check, findings?: Damage[]}} [integrity]
 * @property {{group: number, leads?: boolean}[]} [peers]
 */

/**
 * @typedef {object} Table
 * @property {string} name
 * @property {string} status
 * @property {string} [conversionError]
 * @property {{percent?: number, stalled?: string}} [move]
 * @property {Record<string, string>} [replicas] the status of each other region's replica
 * @property {Partition[]} partitions
 */

/**
 * @typedef {object} Remote
 * @property {string} region
 * @property {number} linked
 * @property {number} pending
 * @property {number} lagNanos
 * @property {string} [foundedAnew]
 * @property {Record<string, number>} [copied]
 * @property {string[]} [paused]
 * @property {number} [bandwidthBytesPerSecond]
 * @property {number} [repaired]
 */

/** @typedef {{table: string, source: string, state: string, completeThrough?: string, staleness?: number, stored?: boolean, refilling?: string, unknownFor?: number, reason?: string}} Watermark */

/**
 * @typedef {object} Problem
 * @property {string} code
 * @property {string} severity
 * @property {{remoteRegion?: string, kind?: string}} subject
 * @property {string[]} [tables]
 * @property {string} message
 * @property {string} [detail]
 * @property {string} remedy
 * @property {string} manual
 * @property {{message: string, detail?: string}[]} [effects]
 */

/**
 * @typedef {object} Status
 * @property {string} region
 * @property {string} node
 * @property {number} [clusterVersion]
 * @property {boolean} [versionHeld]
 * @property {Problem[]} problems
 * @property {string} [waiting]
 * @property {boolean} [restricted] only the tables that the user may describe are listed
 * @property {Node[] | null} nodes
 * @property {Record<string, string>} [notReady]
 * @property {Record<string, string[]>} [exhausted]
 * @property {{regions: string[], clusterVersion?: number, nodes: Node[] | null}[]} [strongClusters]
 * @property {Table[]} tables
 * @property {Partition[]} [system]
 * @property {{table: string, index: string, phase: string, percent?: number, lagNanos: number, damage?: string, partitions: Partition[] | null}[]} [partitionedIndexes]
 * @property {{table: string, group: number, reason: string, began: string}[]} [splits]
 * @property {{table: string}[]} [hotKeys]
 * @property {{table: string, group: number, waiting?: string}[]} [oversized]
 * @property {Record<string, {state: string, error?: string}>} [objectStore]
 * @property {{table: string, lagNanos: number, gaps?: {from: string, to?: string, reason: string}[], error?: string}[]} [pitr]
 * @property {{kind: string, name: string, table: string, lag: number, failing?: boolean}[]} [destinations]
 * @property {Record<string, {active: number, retrying?: number}>} [jobs]
 * @property {Remote[]} replication
 * @property {Watermark[]} [watermarks]
 * @property {{table?: string, since: string}[]} [evacuations] those that have begun, finished or not
 * @property {Assignment[]} [clients] the regions whose clients of the global endpoint are not served at home
 */

/** @typedef {{region: string, servedBy: string, movingTo?: string, takenFrom?: string, since: string}} Assignment */

/**
 * @typedef {object} Job
 * @property {string} kind
 * @property {string} [subject]
 * @property {string} state
 * @property {string} created
 * @property {string} [ended]
 * @property {number} tasks
 * @property {number} tasksDone
 * @property {{done?: number, total?: number, items?: number}} progress
 * @property {string} [error]
 * @property {string} [retrying]
 * @property {string} [waiting]
 */

/** @param {number} nanos */
export function millis(nanos) {
  return nanos / 1e6;
}

/**
 * @template T
 * @param {T[]} list
 * @param {(element: T) => number} value
 */
export function sum(list, value) {
  return list.reduce((total, element) => total + value(element), 0);
}

/**
 * Returns the progress of the index backfill in a table's partitions, if their leaders report one.
 * @param {Partition[]} partitions
 */
export function indexBackfill(partitions) {
  const left = sum(partitions, (partition) => partition.behind ?? 0);
  const items = sum(partitions, (partition) => partition.items);
  return left > 0 ? { left, fraction: 1 - left / Math.max(items, left) } : undefined;
}

/**
 * Tells a disk that refuses writes ("bad") from one that soon will ("warn").
 * @param {Node["disk"]} disk
 */
export function diskTone({ room }) {
  return room === "tight" || room === "full" ? "bad" : room === "low" ? "warn" : undefined;
}

/**
 * Lists the region's nodes, followed by those of its strong tables.
 * @param {Status} status
 */
export function allNodes({ nodes, strongClusters = [] }) {
  return [...(nodes ?? []), ...strongClusters.flatMap((cluster) => cluster.nodes ?? [])];
}
