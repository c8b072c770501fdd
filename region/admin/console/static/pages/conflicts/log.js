// Merges the conflict logs of a table's regions into one bounded list.

import { operator } from "../../lib/api.js";

/** @typedef {import("../../lib/types.js").Item} Item */
/** @typedef {{region: string, at: string, version: string}} Write */
/**
 * item is the loser, null for a deletion. If attributes is set, only those were lost. counters are
 * the table's counters among what was lost.
 * @typedef {{key: Item, won: Write, lost: Write, item: Item | null, equal?: boolean, attributes?: string[],
 *   counters?: string[]}} ConflictRecord
 */
/** @typedef {{count: number, exact: boolean}} Dropped */
/** @typedef {{conflicts: ConflictRecord[], next: string, more: boolean, dropped?: Dropped}} Page */
/** @typedef {ConflictRecord & {id: string, size: number, recordedIn: string[]}} Conflict */
/** @typedef {"complete" | "reading" | "stopped"} ReadState */

const maxConflicts = 1000;
const maxSize = 16 << 20;

// A log can only be read from its oldest record. A reader that has not reached the end within
// these limits stops until the user asks for more.
const maxBacklogPages = 200;
const maxBacklogSize = 32 << 20;
const pagesPerRead = 20;
const pageTimeout = 10_000;

/**
 * Orders writes by their versions, which are "milliseconds.counter".
 * @param {Write} a
 * @param {Write} b
 */
function compareWrites(a, b) {
  const [x, y] = [a, b].map((write) => write.version.split(".").map(Number));
  return x[0] - y[0] || x[1] - y[1] || Number(a.region > b.region) - Number(a.region < b.region);
}

export class ConflictLog {
  /** @type {Conflict[]} newest first */
  conflicts = [];
  /** Whether older conflicts were dropped to stay within the limits. */
  truncated = false;

  /**
   * Adds a page of one region's log and returns its size.
   * @param {string} region
   * @param {ConflictRecord[]} records
   */
  add(region, records) {
    const byID = new Map(this.conflicts.map((conflict) => [conflict.id, conflict]));
    let total = 0;
    for (const record of records) {
      // One write can lose different attributes to different regions.
      const id = JSON.stringify([record.key, record.lost.region, record.lost.version, record.attributes]);
      const size = id.length + JSON.stringify(record.item).length;
      total += size;
      // One write can lose to writes of several regions. The latest of them is the winner.
      const known = byID.get(id);
      const order = known ? compareWrites(record.won, known.won) : 1;
      if (order > 0) {
        byID.set(id, { ...record, id, size, recordedIn: [region] });
      } else if (known && order === 0 && !known.recordedIn.includes(region)) {
        byID.set(id, { ...known, recordedIn: [...known.recordedIn, region] });
      }
    }
    const all = [...byID.values()].sort((a, b) => compareWrites(b.won, a.won) || compareWrites(b.lost, a.lost));
    let kept = 0;
    this.conflicts = all.filter((conflict, i) => {
      kept += conflict.size;
      return i < maxConflicts && kept <= maxSize;
    });
    this.truncated ||= this.conflicts.length < all.length;
    return total;
  }
}

/** Follows one region's log. */
export class LogReader {
  #cursor = "";
  #pages = 0;
  #size = 0;
  /** @type {Dropped | undefined} as of the last complete read; undefined if the region cannot tell */
  dropped;

  /**
   * @param {string} table
   * @param {string} region
   * @param {(records: ConflictRecord[]) => number} add takes a page and returns its size
   */
  constructor(table, region, add) {
    this.table = table;
    this.region = region;
    this.add = add;
  }

  /** Lets a stopped reader continue. */
  resetLimits() {
    this.#pages = 0;
    this.#size = 0;
  }

  /**
   * Reads the records that follow the cursor.
   * @param {AbortSignal} signal
   * @returns {Promise<ReadState>}
   */
  async read(signal) {
    for (let i = 0; i < pagesPerRead; i++) {
      if (this.#pages >= maxBacklogPages || this.#size >= maxBacklogSize) return "stopped";
      const page = await this.#fetch(signal);
      this.#cursor = page.next;
      if (page.conflicts.length > 0) this.#size += this.add(page.conflicts);
      this.#pages++;
      if (!page.more) {
        this.dropped = page.dropped;
        this.resetLimits();
        return "complete";
      }
    }
    return "reading";
  }

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<Page>}
   */
  async #fetch(signal) {
    const timeout = AbortSignal.timeout(pageTimeout);
    try {
      return await operator("GET", `/conflicts/${encodeURIComponent(this.table)}`, {
        query: { region: this.region, from: this.#cursor },
        signal: AbortSignal.any([signal, timeout]),
      });
    } catch (error) {
      // The region may come back with a new replica, for which the cursor is wrong.
      if (!signal.aborted) this.#cursor = "";
      throw timeout.aborted ? new Error(`no answer within ${pageTimeout / 1000} seconds`) : error;
    }
  }
}
