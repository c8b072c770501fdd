// The fields that "Create table" and "Add index" share.
import { html } from "../../lib/preact.js";
import { Input, NameInput, Select } from "./controls.js";

/**
 * @typedef {import("./definition.js").Index} Index
 * @typedef {import("./definition.js").Key} Key
 * @typedef {import("./definition.js").Units} Units
 */

export const keyTypes = Object.entries({ S: "String", N: "Number", B: "Binary" });
const projections = Object.entries({
  ALL: "All attributes",
  KEYS_ONLY: "Keys only",
  INCLUDE: "Listed attributes",
});

/** @param {{partition: Key, sort: Key, set: (change: {partition?: Key, sort?: Key}) => void}} props */
export function Keys({ partition, sort, set }) {
  return html`<div class="tables-pair">
    <${Input} label="Partition key" required value=${partition.name}
      onValue=${(/** @type {string} */ name) => set({ partition: { ...partition, name } })} />
    <${Select} label="Partition key type" options=${keyTypes} value=${partition.type}
      onValue=${(/** @type {string} */ type) => set({ partition: { ...partition, type } })} />
    <${Input} label="Sort key" placeholder="Optional" value=${sort.name}
      onValue=${(/** @type {string} */ name) => set({ sort: { ...sort, name } })} />
    <${Select} label="Sort key type" options=${keyTypes} value=${sort.type}
      onValue=${(/** @type {string} */ type) => set({ sort: { ...sort, type } })} />
  </div>`;
}

/** @param {{index: Pick<Index, "name" | "projection" | "included">, set: (change: Partial<Index>) => void}} props */
export function NameAndProjection({ index, set }) {
  return html`<div class="tables-pair">
      <${NameInput} label="Index name" value=${index.name} onValue=${(/** @type {string} */ name) => set({ name })} />
      <${Select} label="Projection" options=${projections} value=${index.projection}
        onValue=${(/** @type {string} */ projection) => set({ projection })} />
    </div>
    ${
      index.projection === "INCLUDE" &&
      html`<${Input} label="Projected attributes" hint="Separated by commas. The keys are always projected." list required value=${index.included}
        onValue=${(/** @type {string} */ included) => set({ included })} />`
    }`;
}

/** @param {{index: Index, set: (change: Partial<Index>) => void}} props */
export function IndexFields({ index, set }) {
  return html`<${NameAndProjection} index=${index} set=${set} />
    <${Keys} partition=${index.partition} sort=${index.sort} set=${set} />`;
}

/** @param {{units: Units, hint?: string, set: (change: Partial<Units>) => void}} props */
export function Capacity({ units, hint, set }) {
  return html`<${Input} label="Read capacity units" hint=${hint} type="number" min="1" required value=${units.readUnits}
      onValue=${(/** @type {string} */ readUnits) => set({ readUnits })} />
    <${Input} label="Write capacity units" hint=${hint} type="number" min="1" required value=${units.writeUnits}
      onValue=${(/** @type {string} */ writeUnits) => set({ writeUnits })} />`;
}
