// The items tab of a table: find, create, edit and delete items.

import { config } from "../../lib/api.js";
import { keyOf } from "../../lib/item.js";
import { useKept } from "../../lib/kept.js";
import { html, useMemo, useRef, useState } from "../../lib/preact.js";
import { Notice, Panel } from "../../lib/ui.js";
import { confirmDeletion, DeleteDialog } from "./delete.js";
import { describeKey, Editor, ItemDialog } from "./editor.js";
import { blankKeys, buildRequest, indexesOf, sourceOf } from "./request.js";
import { PagedItems, usePages } from "./results.js";
import { Choice, SearchForm } from "./search.js";
import { unsavedEdit } from "./unsaved.js";
import { messageOf } from "./validate.js";

/** @import { Item, TableDescription, TableProps } from "../../lib/types.js" */
/** @import { Request, Search } from "./request.js" */

/** @typedef {{region: string | null, search: Search, request: Request}} View the form, and the request that it last ran */

/**
 * Returns the regions in which this node can reach the table, its own first.
 * @param {TableDescription} table
 */
function regionsOf(table) {
  const replicas = config.routing ? (table.Replicas ?? []).map((replica) => replica.RegionName) : [];
  return [...new Set([config.region, ...replicas.filter((name) => config.regions.includes(name))])];
}

/**
 * Returns the view that the user left, unless it needs an index that has been deleted since.
 * @param {TableDescription} table
 * @param {View | undefined} kept
 * @returns {View}
 */
function firstView(table, kept) {
  const indexes = indexesOf(table).map((index) => index.IndexName);
  /** @param {unknown} name */
  const exists = (name) => !name || indexes.includes(String(name));
  if (kept && exists(kept.search.index) && exists(kept.request.input.IndexName)) return kept;
  const keys = blankKeys(table, "");
  const search = {
    operation: "Scan",
    index: "",
    keys,
    filters: [],
    descending: false,
    consistent: false,
    pageSize: 25,
  };
  return { region: null, search, request: buildRequest(table, search) };
}

/** @param {TableProps} props */
function ItemBrowser({ table, query }) {
  const regions = regionsOf(table);
  const kept = useMemo(() => unsavedEdit(table), []);
  const [interrupted, setInterrupted] = useState(kept.get);
  const [view, setView] = useKept(`items ${table.TableId}`, (/** @type {View | undefined} */ left) => {
    const first = firstView(table, left);
    return { ...first, region: interrupted?.region ?? query.get("region") ?? first.region };
  });
  const { search, request } = view;
  const region = regions.find((name) => name === view.region) ?? config.region;
  /** @param {string} region */
  const setRegion = (region) => setView({ ...view, region });
  /** @param {Search} search */
  const setSearch = (search) => setView({ ...view, search });
  const [deletion, setDeletion] = useState(/** @type {import("./delete.js").Deletion | null} */ (null));
  const [problem, setProblem] = useState("");
  // An open editor stays in its region, even if that replica is removed.
  const [opened, setOpened] = useState(/** @type {{key: Item | null, region: string} | null} */ (null));
  // After a write, an eventually consistent read could show the user the item as it was before.
  const written = useRef(false);
  const source = useMemo(() => sourceOf(request, region, () => written.current), [request, region]);
  const pages = usePages(source, request.pageSize);
  const run = () => {
    try {
      setView({ ...view, request: buildRequest(table, search) });
      setProblem("");
    } catch (error) {
      setProblem(messageOf(error));
    }
  };
  /** @param {boolean} changed */
  const close = (changed) => {
    setOpened(null);
    setDeletion(null);
    setInterrupted(undefined);
    kept.set(undefined);
    if (!changed) return;
    written.current = true;
    pages.reload();
  };
  /** @param {Item[]} items */
  const remove = async (items) => {
    if (await confirmDeletion({ table, region, items }))
      setDeletion({ table, region, items, projected: request.projected });
  };
  const statement = new URLSearchParams({ statement: `SELECT * FROM "${table.TableName}"`, region });
  const narrowed = request.operation === "Query" || "FilterExpression" in request.input || "IndexName" in request.input;
  const empty = narrowed
    ? "No items match. Change the search and run it again."
    : "The table is empty. Create an item.";
  const actions = html`
    <button type="button" onClick=${pages.reload}>Refresh</button>
    <button type="button" class="primary" onClick=${() => setOpened({ key: null, region })}>Create item</button>`;
  return html`<div class="stack">
    <${Panel} title="Scan or query" actions=${html`<a href=${`#/partiql?${statement}`}>Open in PartiQL</a>`}>
      <div class="stack">
        <${SearchForm} table=${table} search=${search} onChange=${setSearch} onRun=${run}>
          ${
            regions.length > 1 &&
            html`<${Choice} label="Region" value=${region} options=${regions.map((name) => [name, name])} onChange=${setRegion} />`
          }
        <//>
        ${problem && html`<${Notice} tone="bad">${problem}<//>`}
      </div>
    <//>
    <${Panel} title=${regions.length > 1 ? `Items in ${region}` : "Items"} actions=${actions}>
      <${PagedItems} pages=${pages} empty=${empty} onDelete=${remove}
        describe=${(/** @type {Item} */ item) => describeKey(table, item)}
        onOpen=${(/** @type {Item} */ item) => setOpened({ key: keyOf(table, item), region })} />
    <//>
    ${deletion && html`<${DeleteDialog} ...${deletion} onClose=${() => close(true)} />`}
    ${opened && html`<${ItemDialog} table=${table} region=${opened.region} itemKey=${opened.key} kept=${kept} onClose=${close} />`}
    ${
      interrupted &&
      html`<${Editor} table=${table} region=${interrupted.region} item=${interrupted.before} resumed=${interrupted.draft}
        kept=${kept} onClose=${close} />`
    }
  </div>`;
}

/** @param {TableProps} props */
export default function Items(props) {
  return html`<${ItemBrowser} key=${props.table.TableName} ...${props} />`;
}
