// Reads the result of a Scan, a Query or a statement, over as many requests as it takes.

import { ApiError } from "../../lib/api.js";
import { count, plural } from "../../lib/format.js";

/** @import { Item } from "../../lib/types.js" */

/**
 * A place in a result. Only its source knows what it holds.
 * @typedef {object} Position
 */

/**
 * The items of one request. next is undefined at the end of the result.
 * @typedef {{items: Item[], next: Position | undefined, scanned?: number}} Batch
 */

/**
 * read makes at most one request, which evaluates up to limit items, and returns up to wanted matches.
 * The name is for files, and keys are the attributes to show first.
 * @typedef {object} Source
 * @property {string} name
 * @property {string[]} keys
 * @property {Position} start
 * @property {(from: Position, size: {limit: number, wanted: number}, signal: AbortSignal) => Promise<Batch>} read
 */

/** @typedef {{found: number, requests: number, scanned?: number, throttled?: boolean}} Progress */

/**
 * A page that was stopped, or that failed after its first request, has the items found until then.
 * @typedef {{items: Item[], next: Position | undefined, stopped?: boolean, error?: unknown}} Page
 */

/** More items than fit into the 1 MB that a request reads. */
const maxLimit = 1_000_000;
/** A page that has matches is shown after this many requests, even if it is not full. */
const pageRequests = 10;
const maxThrottled = 30;
const throttlingCodes = ["ProvisionedThroughputExceededException", "RequestLimitExceeded", "ThrottlingException"];

/**
 * Yields the batches from a position on, until wanted items are found. The first request evaluates one item
 * more than that, which shows whether more follow. Each further one evaluates ten times as many.
 * @param {Source} source
 * @param {Position} start
 * @param {number} wanted
 * @param {{signal: AbortSignal, onProgress: (progress: Progress) => void}} options
 * @returns {AsyncGenerator<Batch>}
 */
export async function* batches(source, start, wanted, { signal, onProgress }) {
  /** @type {Progress} */
  const progress = { found: 0, requests: 0 };
  /** @type {Position | undefined} */
  let from = start;
  let throttled = 0;
  while (from && progress.found < wanted) {
    signal.throwIfAborted();
    const limit = Math.min((wanted + 1) * 10 ** progress.requests, maxLimit);
    /** @type {Batch} */
    let batch;
    try {
      batch = await source.read(from, { limit, wanted: wanted - progress.found }, signal);
    } catch (error) {
      if (!(error instanceof ApiError && throttlingCodes.includes(error.code)) || ++throttled > maxThrottled)
        throw error;
      onProgress({ ...progress, throttled: true });
      await new Promise((resolve) => setTimeout(resolve, Math.min(100 * throttled, 1000)));
      continue;
    }
    throttled = 0;
    from = batch.next;
    progress.requests++;
    progress.found += batch.items.length;
    if (batch.scanned !== undefined) progress.scanned = (progress.scanned ?? 0) + batch.scanned;
    onProgress({ ...progress });
    yield batch;
  }
}

/**
 * Reads on until the page has matches, the result ends or the signal stops it.
 * @param {Source} source
 * @param {Position} start
 * @param {number} size
 * @param {Parameters<typeof batches>[3]} options
 * @returns {Promise<Page>}
 */
export async function readPage(source, start, size, options) {
  /** @type {Page} */
  const page = { items: [], next: start };
  let requests = 0;
  try {
    for await (const { items, next } of batches(source, start, size, options)) {
      page.items.push(...items);
      page.next = next;
      if (++requests >= pageRequests && page.items.length > 0) break;
    }
  } catch (error) {
    if (options.signal.aborted) return { ...page, stopped: true };
    if (requests === 0) throw error;
    return { ...page, error };
  }
  return page;
}

/** @param {Progress} progress */
export function progressText({ found, requests, scanned, throttled }) {
  const work = scanned === undefined ? `in ${plural(requests, "request")}` : `among ${count(scanned)} read`;
  return `${plural(found, "item")} found ${work}${throttled ? ", waiting for read capacity" : ""}`;
}
