// Pages of items, as Scan, Query and PartiQL return them.

import { count, plural } from "../../lib/format.js";
import { attributeOf, isVector, nameText, truncate, valueText } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { DataTable, ErrorNotice } from "../../lib/ui.js";

/** @import { Item } from "../../lib/types.js" */

/**
 * @template Token
 * @typedef {{items: Item[], next: Token | undefined}} Page
 */

/**
 * @typedef {{items: Item[] | undefined, number: number, error: unknown, loading: boolean, reload: () => void,
 *   previous: (() => void) | undefined, next: (() => void) | undefined}} Pages
 */

const maxColumns = 30;
const maxCellLength = 60;

/**
 * Reads one page at a time, and starts again when `read` changes. The API pages forward only,
 * so the start of every earlier page is kept.
 * @template Token
 * @param {(start: Token | undefined, signal: AbortSignal) => Promise<Page<Token>>} read
 * @returns {Pages}
 */
export function usePages(read) {
  const [position, setPosition] = useState({ read, starts: /** @type {Token[]} */ ([]) });
  const starts = position.read === read ? position.starts : [];
  const start = starts.at(-1);
  const load = useLoad((signal) => read(start, signal), [read, start]);
  const page = load.data;
  const next = page?.next;
  return {
    items: page?.items,
    number: starts.length + 1,
    error: load.error,
    loading: load.loading,
    reload: load.reload,
    previous: starts.length > 0 ? () => setPosition({ read, starts: starts.slice(0, -1) }) : undefined,
    next: next === undefined ? undefined : () => setPosition({ read, starts: [...starts, next] }),
  };
}

/**
 * Shows items with their key attributes first. With onOpen, the first cell of a row opens the item.
 * The leading columns stand before the attributes.
 * @param {{items: Item[], keys: string[], empty: string, onOpen?: (item: Item) => void,
 *   describe?: (item: Item) => string, leading?: import("../../lib/ui.js").Column<Item>[]}} props
 */
export function ItemTable({ items, keys, empty, onOpen, describe, leading = [] }) {
  const present = new Set(items.flatMap((item) => Object.keys(item)));
  const names = [...new Set([...keys.filter((name) => present.has(name)), ...[...present].sort()])];
  const columns = names.slice(0, maxColumns).map((name, i) => ({
    title: truncate(nameText(name), 40),
    /** @param {Item} item */
    cell: (item) => {
      const value = attributeOf(item, name);
      const text = isVector(value) ? `[${plural(value.L.length, "number")}]` : valueText(value, maxCellLength);
      if (i > 0 || !onOpen) return html`<span class="mono">${text}</span>`;
      return html`<button type="button" class="item-open mono" aria-label=${`Open ${describe?.(item)}`}
        onClick=${() => onOpen(item)}>${text}</button>`;
    },
  }));
  return html`<div class="item-results">
    <${DataTable} label="Items" columns=${[...leading, ...columns]} rows=${items} empty=${empty} />
    ${names.length > maxColumns && html`<p class="muted">Showing ${maxColumns} of ${count(names.length)} attributes.</p>`}
  </div>`;
}

/**
 * Shows the current page and the buttons that turn it.
 * @param {{pages: Pages, keys: string[], empty: string, onOpen?: (item: Item) => void,
 *   describe?: (item: Item) => string}} props
 */
export function PagedItems({ pages, empty, ...table }) {
  const { items, number, error, previous, next } = pages;
  let emptyText = number > 1 ? "There are no more items. Go back to the previous page." : empty;
  if (next) emptyText = "Nothing matches on this page, but there is more to read. Go to the next page.";
  const size = items && plural(items.length, "item");
  // A disabled button would lose the keyboard focus while the page loads.
  return html`<div class="stack" aria-busy=${pages.loading}>
    <nav class="row item-pager" aria-label="Pages">
      <span class="muted" role="status">Page ${number}: ${size ?? (error ? "failed" : "loading…")}</span>
      <button type="button" aria-disabled=${!previous} aria-label="Previous page" onClick=${previous}>Previous</button>
      <button type="button" aria-disabled=${!next} aria-label="Next page" onClick=${next}>Next</button>
    </nav>
    <${ErrorNotice} error=${error} />
    ${items && html`<${ItemTable} items=${items} empty=${emptyText} ...${table} />`}
  </div>`;
}
