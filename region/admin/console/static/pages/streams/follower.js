// Reads all shards of a stream into a bounded list, at a bounded rate.
import { ApiError, now, streams } from "../../lib/api.js";
import { asError, timeLimited } from "../../lib/load.js";
import { describeStream } from "./shards.js";

/** @import { Item } from "../../lib/types.js" */

/**
 * @typedef {object} StreamRecord
 * @property {string} eventID
 * @property {"INSERT" | "MODIFY" | "REMOVE"} eventName
 * @property {{PrincipalId: string}} [userIdentity] is set if TTL deleted the item
 * @property {{ApproximateCreationDateTime: number, Keys: Item, OldImage?: Item, NewImage?: Item, SequenceNumber: string,
 *   SizeBytes: number, StreamViewType: string}} dynamodb
 *
 * @typedef {{id: string, shard: string, order: number, record: StreamRecord}} Entry
 *
 * @typedef {object} Cursor The progress in one shard. Times are the node's, in milliseconds, unless they say otherwise.
 * @property {string} id
 * @property {Cursor} [parent]
 * @property {object} position from which to get an iterator
 * @property {string} [iterator]
 * @property {number} last the time of its newest record that was read, or of its parent's
 * @property {number} through the time up to which it has been read
 * @property {number} due when to ask again, by performance.now()
 * @property {number} empty consecutive empty pages
 * @property {number} late consecutive pages that were older than maxLag
 * @property {boolean} caughtUp
 * @property {boolean} busy
 * @property {boolean} done
 * @property {Error} [error] of the latest request, which is being retried
 */

export const maxRecords = 1000;
export const maxBytes = 8 * 2 ** 20;
/** At most one request starts in each tick. */
const tickMs = 100;
/** Browsers have six connections to a host, and the other panels need some. */
const maxRequests = 3;
const bytesPerMs = 2000;
const pageSize = 100;
const requestTimeout = 30_000;
const retryMs = 2000;
const relistMs = 30_000;
/** A shard is skipped ahead after maxLatePages in a row that are older than this. */
const maxLag = 30_000;
const maxLatePages = 5;

const oldest = { ShardIteratorType: "TRIM_HORIZON" };
/** @param {number} ms */
const since = (ms) => ({ ShardIteratorType: "AT_TIMESTAMP", Timestamp: ms / 1000 });

/**
 * A live follower starts now, and gives up old records to stay current. Any other starts at the oldest record,
 * loses none, and waits when its list is full.
 */
export class Follower {
  /** @type {"reading" | "paused" | "full" | "ended" | "failed"} */
  state = "paused";
  /** @type {Entry[]} the oldest first */
  entries = [];
  /** How many records were read and are no longer in the list. */
  dropped = 0;
  /** @type {{shards: Set<string>, from: number, to: number} | undefined} where records were passed over unread */
  skipped;
  /** @type {Set<string>} the shards that deleted records before they were read */
  trimmed = new Set();
  /** @type {number | undefined} when the shards were first listed */
  started;

  /** @type {Map<string, Cursor>} */
  #cursors = new Map();
  #listing = { due: 0, busy: false, error: /** @type {Error | undefined} */ (undefined) };
  #bytes = 0;
  #requests = 0;
  #notBefore = 0;
  #running = new AbortController();
  /** @type {Error | undefined} */
  #failure;

  /**
   * @param {string} arn
   * @param {boolean} live
   * @param {() => void} onChange
   */
  constructor(arn, live, onChange) {
    this.arn = arn;
    this.live = live;
    this.onChange = onChange;
  }

  /** Starts reading, or continues where it stopped. A full list is emptied first. */
  resume() {
    if (!this.live && this.#isFull()) {
      this.dropped += this.entries.length;
      this.entries = [];
      this.#bytes = 0;
    }
    this.#running.abort();
    this.#running = new AbortController();
    const { signal } = this.#running;
    const timer = setInterval(() => this.#tick(signal), tickMs);
    signal.addEventListener("abort", () => clearInterval(timer));
    this.#failure = undefined;
    this.state = "reading";
    this.onChange();
  }

  /** Ends all requests. Their iterators stay valid, so nothing is lost. @param {Follower["state"]} state */
  stop(state = "paused") {
    this.#running.abort();
    this.state = state;
    this.onChange();
  }

  /** Describes the shards that have not ended. behind is the time that the slowest has reached, unless all are caught up. */
  progress() {
    const open = [...this.#cursors.values()].filter((c) => !c.done);
    const failing = open.filter((c) => c.error);
    const slow = open.filter((c) => !c.caughtUp && (c.parent?.done ?? true));
    return {
      shards: open.length,
      failing: failing.length,
      behind: slow.length > 0 ? Math.min(...slow.map((c) => c.through)) : undefined,
      error: this.#failure ?? this.#listing.error ?? failing[0]?.error,
    };
  }

  #isFull() {
    return this.entries.length >= maxRecords || this.#bytes >= maxBytes;
  }

  /** @param {AbortSignal} signal */
  #tick(signal) {
    const at = performance.now();
    if (document.hidden || this.#requests >= maxRequests || at < this.#notBefore) return;
    if (!this.#listing.busy && this.#listing.due <= at) {
      this.#run(this.#listing, signal, (limited) => this.#list(limited));
      return;
    }
    // A parent has the earlier changes of its children's items. Reading the slowest shard first keeps all shards
    // at about the same time.
    const [next] = [...this.#cursors.values()]
      .filter((c) => !c.done && !c.busy && c.due <= at && (c.parent?.done ?? true))
      .sort((a, b) => a.through - b.through || Number(!!a.iterator) - Number(!!b.iterator));
    if (next) this.#run(next, signal, (limited) => this.#advance(next, limited));
  }

  /**
   * @param {{due: number, busy: boolean, error?: Error}} task
   * @param {AbortSignal} signal
   * @param {(signal: AbortSignal) => Promise<void>} request
   */
  async #run(task, signal, request) {
    task.busy = true;
    this.#requests++;
    try {
      await request(timeLimited(signal, requestTimeout));
      task.error = undefined;
    } catch (thrown) {
      if (signal.aborted) return;
      if (isTransient(thrown)) {
        task.error = asError(thrown);
        task.due = performance.now() + retryMs;
      } else {
        this.#failure = asError(thrown);
        this.stop("failed");
      }
    } finally {
      task.busy = false;
      this.#requests--;
    }
    if (!signal.aborted) this.onChange();
  }

  /** @param {AbortSignal} signal */
  async #list(signal) {
    // A shard that ends during the request sets this back, because its children may not be in the response.
    this.#listing.due = performance.now() + relistMs;
    const { shards, enabled } = await describeStream(this.arn, signal).catch((error) => {
      this.#listing.due = 0;
      throw error;
    });
    const fromNow = this.live && this.started === undefined;
    const started = this.started ?? now();
    this.started = started;
    for (const { ShardId: id, ParentShardId, SequenceNumberRange } of shards) {
      if (this.#cursors.has(id)) continue;
      this.#cursors.set(id, {
        id,
        parent: this.#cursors.get(ParentShardId ?? ""),
        position: fromNow ? since(started) : oldest,
        done: fromNow && SequenceNumberRange.EndingSequenceNumber !== undefined,
        ...{ last: 0, through: 0, due: 0, empty: 0, late: 0, caughtUp: false, busy: false },
      });
    }
    if (this.#listing.due > 0 && this.progress().shards === 0) {
      if (enabled) this.#listing.due = performance.now() + retryMs;
      else this.stop("ended");
    }
  }

  /**
   * Makes the next request for a shard.
   * @param {Cursor} cursor
   * @param {AbortSignal} signal
   */
  async #advance(cursor, signal) {
    try {
      if (cursor.iterator) {
        await this.#read(cursor, signal);
      } else {
        const input = { StreamArn: this.arn, ShardId: cursor.id, ...cursor.position };
        cursor.iterator = (await streams("GetShardIterator", input, { signal })).ShardIterator;
      }
    } catch (error) {
      switch (error instanceof ApiError && error.code) {
        case "ExpiredIteratorException":
          cursor.iterator = undefined;
          break;
        case "TrimmedDataAccessException":
          this.trimmed.add(cursor.id);
          Object.assign(cursor, { iterator: undefined, position: oldest });
          break;
        case "ResourceNotFoundException": // a closed shard has expired
          this.trimmed.add(cursor.id);
          this.#finish(cursor);
          break;
        default:
          throw error;
      }
    }
  }

  /** @param {Cursor} cursor */
  #finish(cursor) {
    cursor.done = true;
    this.#listing.due = 0;
  }

  /**
   * @param {Cursor} cursor
   * @param {AbortSignal} signal
   */
  async #read(cursor, signal) {
    // A list of the oldest records must have room for a page of every shard.
    const share = Math.ceil(maxRecords / 2 / this.progress().shards);
    const Limit = this.live ? pageSize : Math.min(pageSize, share, Math.max(maxRecords - this.entries.length, 1));
    const asked = now();
    /** @type {{Records: StreamRecord[], NextShardIterator?: string}} */
    const page = await streams("GetRecords", { ShardIterator: cursor.iterator, Limit }, { signal });
    const records = page.Records;
    const size = this.#add(cursor, records);
    cursor.iterator = page.NextShardIterator;
    // A page also ends at 1 MB, which one more large record may have exceeded.
    cursor.caughtUp = records.length < Limit && size < 200_000;
    cursor.through = cursor.caughtUp ? asked : cursor.last;
    cursor.empty = records.length > 0 ? 0 : cursor.empty + 1;
    cursor.late = asked - cursor.through > maxLag ? cursor.late + 1 : 0;
    cursor.due = performance.now() + (cursor.caughtUp ? Math.min(500 + 250 * cursor.empty, 3000) : 0);
    this.#notBefore = Math.max(this.#notBefore, performance.now()) + size / bytesPerMs;
    if (!cursor.iterator) this.#finish(cursor);
    else if (this.live && cursor.late >= maxLatePages) this.#skip(cursor, asked);
    if (!this.live && this.#isFull()) this.stop("full");
  }

  /**
   * Adds a page to the list, and returns its size.
   * @param {Cursor} cursor
   * @param {StreamRecord[]} records
   */
  #add(cursor, records) {
    let size = 0;
    for (const record of records) {
      const { ApproximateCreationDateTime, SequenceNumber, SizeBytes } = record.dynamodb;
      // The sort is stable, so this keeps an item's changes in order whatever the clocks say.
      cursor.last = Math.max(cursor.last, cursor.parent?.last ?? 0, ApproximateCreationDateTime * 1000);
      cursor.position = { ShardIteratorType: "AFTER_SEQUENCE_NUMBER", SequenceNumber };
      this.entries.push({ id: `${cursor.id} ${SequenceNumber}`, shard: cursor.id, order: cursor.last, record });
      size += SizeBytes;
    }
    this.#bytes += size;
    this.entries.sort((a, b) => a.order - b.order);
    while (this.live && (this.entries.length > maxRecords || this.#bytes > maxBytes)) {
      this.#bytes -= this.entries.shift()?.record.dynamodb.SizeBytes ?? 0;
      this.dropped++;
    }
    return size;
  }

  /**
   * @param {Cursor} cursor
   * @param {number} to
   */
  #skip(cursor, to) {
    const { shards = new Set(), from = cursor.last } = this.skipped ?? {};
    this.skipped = { shards: shards.add(cursor.id), from: Math.min(from, cursor.last), to };
    Object.assign(cursor, { iterator: undefined, position: since(to), through: to, late: 0 });
  }
}

/** @param {unknown} error */
function isTransient(error) {
  return (
    error instanceof ApiError &&
    (error.status === 0 || error.status >= 500 || /^(Throttling|LimitExceeded)Exception$/.test(error.code))
  );
}
