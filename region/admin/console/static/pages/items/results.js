// Pages of items, as Scan, Query and PartiQL return them.

import { count, plural } from "../../lib/format.js";
import { attributeOf, isVector, nameText, truncate, valueText } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { DataTable, ErrorNotice, Notice, OutOfDate } from "../../lib/ui.js";
import { DownloadDialog } from "./download.js";
import { columnsOf } from "./files.js";
import { progressText, readPage } from "./source.js";
import { useStop } from "./stop.js";
import { ItemViewer } from "./viewer.js";

/** @import { Item } from "../../lib/types.js" */
/** @import { Position, Progress, Source } from "./source.js" */
/** @typedef {ReturnType<typeof usePages>} Pages */

const maxColumns = 30;
const maxCellLength = 60;

/**
 * Reads one page at a time, and starts again when the source changes. The API pages forward only,
 * so the start of every earlier page is kept.
 * @param {Source} source
 * @param {number} size
 */
export function usePages(source, size) {
  const [position, setPosition] = useState({ source, starts: /** @type {Position[]} */ ([]) });
  const [progress, setProgress] = useState(/** @type {Progress | undefined} */ (undefined));
  const { begin, stop } = useStop();
  const starts = position.source === source ? position.starts : [];
  const start = starts.at(-1) ?? source.start;
  const load = useLoad(() => {
    const signal = begin();
    setProgress(undefined);
    return readPage(source, start, size, { signal, onProgress: (now) => signal.aborted || setProgress(now) });
  }, [source, start, starts.length]);
  const page = load.data;
  const next = page?.next;
  return {
    source,
    page,
    number: starts.length + 1,
    error: load.error ?? page?.error,
    load,
    loading: load.loading,
    progress,
    stop,
    reload: load.reload,
    previous: starts.length > 0 ? () => setPosition({ source, starts: starts.slice(0, -1) }) : undefined,
    next: next && (() => setPosition({ source, starts: [...starts, next] })),
  };
}

/**
 * Shows items with their key attributes first. With onOpen, the first cell of a row opens the item.
 * The leading columns stand before the attributes.
 * @param {{items: Item[], keys: string[], empty: string, onOpen?: (item: Item) => void,
 *   describe?: (item: Item) => string, leading?: import("../../lib/ui.js").Column<Item>[]}} props
 */
export function ItemTable({ items, keys, empty, onOpen, describe, leading = [] }) {
  const names = columnsOf(
    items.flatMap((item) => Object.keys(item)),
    keys,
  );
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

/** @param {Pages} pages */
function statusOf({ page, error, loading, progress }) {
  if (loading && progress) return `${progressText(progress)}…`;
  if (!page) return error ? "failed" : "loading…";
  return `${plural(page.items.length, "item")}${page.next ? ", more to read" : ""}`;
}

/**
 * Holds the items that the user has selected. Each read of a page begins with none.
 * @param {Item[]} items
 */
function useSelection(items) {
  const [chosen, setChosen] = useState(/** @type {Item[]} */ ([]));
  const selected = items.filter((item) => chosen.includes(item));
  const all = selected.length > 0 && selected.length === items.length;
  return {
    selected,
    all,
    toggleAll: () => setChosen(all ? [] : items),
    /** @param {Item} item */
    toggle: (item) =>
      setChosen(selected.includes(item) ? selected.filter((other) => other !== item) : [...selected, item]),
  };
}

/**
 * Shows the current page, the buttons that turn it, and the ways to take its items out. With onDelete, items can be selected.
 * @param {{pages: Pages, empty: string, onOpen?: (item: Item) => void, onDelete?: (items: Item[]) => void,
 *   describe?: (item: Item) => string}} props
 */
export function PagedItems({ pages, empty, onDelete, ...table }) {
  const { source, page, number, error, loading, previous, next } = pages;
  const items = page?.items ?? [];
  const { selected, all, toggle, toggleAll } = useSelection(items);
  const [viewed, setViewed] = useState(/** @type {Item | undefined} */ (undefined));
  const [download, setDownload] = useState(/** @type {object | undefined} */ (undefined));
  let emptyText = number > 1 ? "There are no more items. Go back to the previous page." : empty;
  if (next) emptyText = "Nothing has matched so far. The next page reads on.";
  /** @param {Item} item */
  const controls = (item) => html`<span class="item-controls">
    ${
      onDelete &&
      html`<input type="checkbox" aria-label=${`Select ${table.describe?.(item)}`} checked=${selected.includes(item)}
        onChange=${() => toggle(item)} />`
    }
    <button type="button" aria-label=${`View item ${items.indexOf(item) + 1}`} onClick=${() => setViewed(item)}>View</button>
  </span>`;
  // A disabled button would lose the keyboard focus while the page loads.
  return html`<div class="stack" aria-busy=${loading}>
    <nav class="row item-pager" aria-label="Pages">
      <span class="muted" role="status">Page ${number}: ${statusOf(pages)}</span>
      <button type="button" aria-disabled=${!loading} aria-label="Stop reading" onClick=${pages.stop}>Stop</button>
      <button type="button" aria-disabled=${!previous} aria-label="Previous page" onClick=${previous}>Previous</button>
      <button type="button" aria-disabled=${!next} aria-label="Next page" onClick=${next}>Next</button>
      <button type="button" aria-disabled=${!page} onClick=${() => page && setDownload({ source, items, number })}>Download</button>
    </nav>
    <${ErrorNotice} error=${error} />
    <${OutOfDate} load=${pages.load} />
    ${page?.stopped && html`<${Notice} tone="warn">Stopped before the end of the result.<//>`}
    ${
      onDelete &&
      items.length > 0 &&
      html`<div class="row">
        <label class="item-check">
          <input type="checkbox" checked=${all} indeterminate=${!all && selected.length > 0} onChange=${toggleAll} /> Select this page
        </label>
        ${
          selected.length > 0 &&
          html`<button type="button" class="danger" onClick=${() => onDelete(selected)}>Delete ${plural(selected.length, "item")}</button>`
        }
      </div>`
    }
    ${page && html`<${ItemTable} items=${items} keys=${source.keys} empty=${emptyText} leading=${[{ title: "Item", cell: controls }]} ...${table} />`}
    ${viewed && html`<${ItemViewer} item=${viewed} keys=${source.keys} onClose=${() => setViewed(undefined)} />`}
    ${download && html`<${DownloadDialog} ...${download} onClose=${() => setDownload(undefined)} />`}
  </div>`;
}
