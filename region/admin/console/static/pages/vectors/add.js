// The dialog that adds a vector index.
import { html, useState } from "../../lib/preact.js";
import { Dialog, toast, useAction } from "../../lib/ui.js";
import { changeTable, otherRegionsNote } from "../details/change.js";
import { Form, Input, Select } from "../tables/controls.js";
import { projectionInput } from "../tables/definition.js";
import { keyTypes, NameAndProjection } from "../tables/fields.js";

/** @import { TableDescription } from "../../lib/types.js" */

/**
 * @typedef {{id: number, name: string, type: string, role: string}} Element of the search schema
 * @typedef {{name: string, attribute: string, dimensions: string, distance: string, projection: string,
 *   included: string, schema: Element[]}} Draft
 */

export const distances = new Map([
  ["COSINE", "Cosine"],
  ["EUCLIDEAN", "Euclidean"],
  ["DOT_PRODUCT", "Dot product"],
]);
const roles = Object.entries({ INLINE_FILTER: "Optional filter", HASH: "HASH: required in every search" });

/** @type {Draft} */
const blank = {
  name: "",
  attribute: "",
  dimensions: "",
  distance: "COSINE",
  projection: "ALL",
  included: "",
  schema: [],
};

/**
 * Returns the members of UpdateTable that add the index.
 * @param {Draft} draft
 */
function createInput(draft) {
  const schema = draft.schema.length > 0 ? draft.schema : undefined;
  const Create = {
    IndexName: draft.name,
    VectorAttribute: { AttributeName: draft.attribute },
    Dimensions: Number(draft.dimensions),
    DistanceFunction: draft.distance,
    Projection: projectionInput(draft),
    SearchSchema: schema?.map((e) => ({ AttributeName: e.name, SearchSchemaElementType: e.role })),
  };
  const AttributeDefinitions = schema?.map((e) => ({ AttributeName: e.name, AttributeType: e.type }));
  return { AttributeDefinitions, VectorIndexUpdates: [{ Create }] };
}

/** @param {{table: TableDescription, schema: Element[], onChange: (schema: Element[]) => void}} props */
function SchemaFields({ table, schema, onChange }) {
  const add = () =>
    onChange([...schema, { id: (schema.at(-1)?.id ?? 0) + 1, name: "", type: "S", role: "INLINE_FILTER" }]);
  /** @param {Element} element @param {number} i */
  const fields = (element, i) => {
    /** @param {Partial<Element>} change */
    const set = (change) => onChange(schema.map((e) => (e === element ? { ...e, ...change } : e)));
    /** @param {string} name */
    const rename = (name) => {
      const known = table.AttributeDefinitions.find((a) => a.AttributeName === name);
      set({ name, type: known?.AttributeType ?? element.type });
    };
    return html`<fieldset key=${element.id}>
      <legend>Search attribute ${i + 1}</legend>
      <div class="tables-pair">
        <${Input} label="Name" required value=${element.name} onValue=${rename} />
        <${Select} label="Type" options=${keyTypes} value=${element.type} onValue=${(/** @type {string} */ type) => set({ type })} />
        <${Select} label="Use" options=${roles} value=${element.role} onValue=${(/** @type {string} */ role) => set({ role })} />
        <button type="button" class="vectors-remove" aria-label="Remove search attribute ${i + 1}"
          onClick=${() => onChange(schema.filter((e) => e !== element))}>Remove</button>
      </div>
    </fieldset>`;
  };
  return html`${schema.map(fields)}
    <div class="row"><button type="button" onClick=${add}>Add search attribute</button></div>`;
}

/** @param {{table: TableDescription, reload: () => void, onClose: () => void}} props */
export function AddDialog({ table, reload, onClose }) {
  const [draft, setDraft] = useState(blank);
  /** @param {Partial<Draft>} change */
  const set = (change) => setDraft((old) => ({ ...old, ...change }));
  const add = useAction(async () => {
    await changeTable(table, "UpdateTable", createInput(draft));
    toast(`Adding vector index ${draft.name}.`);
    reload();
    onClose();
  });
  return html`<${Dialog} title="Add a vector index" onClose=${onClose}>
    <${Form} action="Add" submit=${add} onCancel=${onClose}>
      <${NameAndProjection} index=${draft} set=${set} />
      <div class="tables-pair">
        <${Input} label="Vector attribute" hint="A list of numbers" required value=${draft.attribute}
          onValue=${(/** @type {string} */ attribute) => set({ attribute })} />
        <${Input} label="Dimensions" type="number" min="1" max="4096" required value=${draft.dimensions}
          onValue=${(/** @type {string} */ dimensions) => set({ dimensions })} />
        <${Select} label="Distance function" options=${[...distances]} value=${draft.distance}
          onValue=${(/** @type {string} */ distance) => set({ distance })} />
      </div>
      <${SchemaFields} table=${table} schema=${draft.schema} onChange=${(/** @type {Element[]} */ schema) => set({ schema })} />
      <p class="muted">
        Searches can be restricted only by search attributes, which cannot be changed later.
        The table stays available while its items are indexed. ${otherRegionsNote(table)}
      </p>
    <//>
  <//>`;
}
