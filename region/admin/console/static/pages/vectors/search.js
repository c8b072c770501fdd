// The search form of a vector index, and its results.
import { count } from "../../lib/format.js";
import { showInvisible } from "../../lib/invisible.js";
import { attributeOf, keyNames } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { Field, Panel } from "../../lib/ui.js";
import { describeKey } from "../items/editor.js";
import { onValue } from "../items/form.js";
import { ItemTable } from "../items/results.js";
import { Input, Select } from "../tables/controls.js";
import { searchVectors } from "./request.js";

/** @import { Item, TableDescription, VectorIndexDescription as Index } from "../../lib/types.js" */
/** @import { Query, Result } from "./request.js" */

const sources = Object.entries({ vector: "A vector", item: "An item's vector" });
const scoreFormat = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 6 });

/** @type {Query} */
const blank = { source: "vector", vector: "", key: new Map(), equal: new Map(), topK: "10" };

/** @param {{table: TableDescription, index: Index, query: Query, onSimilar: (item: Item) => void}} props */
function Results({ table, index, query, onSimilar }) {
  const load = useLoad((signal) => searchVectors(table, index, query, signal), [query]);
  /** @param {Result[]} results */
  const show = (results) => {
    const scores = new Map(results.map((result) => [result.Item, result.Score]));
    /** @type {import("../../lib/ui.js").Column<Item>[]} */
    const leading = [
      { title: "Score", cell: (item) => scoreFormat.format(scores.get(item) ?? Number.NaN), numeric: true },
      {
        title: "Actions",
        cell: (item) => html`<button type="button" aria-label="Find similar to ${describeKey(table, item)}"
          onClick=${() => onSimilar(item)}>Find similar</button>`,
      },
    ];
    return html`<${ItemTable} items=${[...scores.keys()]} keys=${keyNames(table)} leading=${leading}
      empty="No indexed item matches." />`;
  };
  const order = `A ${index.DistanceFunction === "DOT_PRODUCT" ? "higher" : "lower"} score is more similar.`;
  return html`<${Panel} title="Results" actions=${html`<span class="muted">${order}</span>`} load=${load}>${show}<//>`;
}

/** @param {{table: TableDescription, index: Index, names: string[], onIndex: (name: string) => void}} props */
export function Search({ table, index, names, onIndex }) {
  const [query, setQuery] = useState(blank);
  const [submitted, submit] = useState(/** @type {Query | undefined} */ (undefined));
  /** @param {Partial<Query>} change */
  const set = (change) => setQuery((old) => ({ ...old, ...change }));
  /** @param {Event} event */
  const onSubmit = (event) => {
    event.preventDefault();
    submit({ ...query });
  };
  /** @param {Item} item */
  const findSimilar = (item) => {
    const key = new Map(keyNames(table).map((name) => [name, String(Object.values(attributeOf(item, name) ?? {})[0])]));
    const similar = { ...query, source: "item", key };
    setQuery(similar);
    submit(similar);
  };
  /** @param {"key" | "equal"} part @param {string} name @param {string} kind */
  const attribute = (part, name, kind) =>
    html`<${Input} key="${part} ${name}" label="${showInvisible(name)} (${kind})" required=${kind !== "filter"}
      placeholder=${kind === "filter" ? "Any" : undefined} value=${query[part].get(name) ?? ""}
      onValue=${(/** @type {string} */ text) => set({ [part]: new Map(query[part]).set(name, text) })} />`;
  const hint = `${count(index.Dimensions)} numbers, separated by commas or spaces, or as a list in DynamoDB JSON`;
  return html`<${Panel} title="Search">
      <form class="stack tables-form" onSubmit=${onSubmit}>
        <div class="vectors-fields">
          <${Select} label="Index" options=${names.map((name) => [name, name])} value=${index.IndexName} onValue=${onIndex} />
          <${Select} label="Search by" options=${sources} value=${query.source}
            onValue=${(/** @type {string} */ source) => set({ source })} />
          <${Input} label="Results (TopK)" type="number" min="1" max="100" required value=${query.topK}
            onValue=${(/** @type {string} */ topK) => set({ topK })} />
          ${index.SearchSchema?.map((e) => attribute("equal", e.AttributeName, e.SearchSchemaElementType === "HASH" ? "HASH" : "filter"))}
        </div>
        ${
          query.source === "item"
            ? html`<div class="vectors-fields">${keyNames(table).map((name) => attribute("key", name, "item's key"))}</div>`
            : html`<${Field} label="Vector" hint=${hint}>
                <textarea class="mono" rows="3" required spellcheck=${false} value=${query.vector}
                  onInput=${onValue((vector) => set({ vector }))} />
              <//>`
        }
        <div class="row"><button type="submit" class="primary">Search</button></div>
      </form>
    <//>
    ${submitted && html`<${Results} table=${table} index=${index} query=${submitted} onSimilar=${findSimilar} />`}`;
}
