// The form that describes a Scan or a Query.

import { invisibleWarning } from "../../lib/invisible.js";
import { nameText } from "../../lib/item.js";
import { html } from "../../lib/preact.js";
import { Field, Notice } from "../../lib/ui.js";
import { examples, onEnter, onValue } from "./form.js";
import { describePath, isAmbiguous, notAPath, pathOf } from "./path.js";
import { blankKeys, indexesOf, schemaOf, usableKeys } from "./request.js";
import { typeNames } from "./validate.js";

/** @import { TableDescription } from "../../lib/types.js" */
/** @import { Condition, Search } from "./request.js" */

/** @type {Record<string, string>} */
const operatorNames = {
  "": "any value",
  "<>": "≠",
  "<=": "≤",
  ">=": "≥",
  BETWEEN: "between",
  begins_with: "begins with",
  attribute_exists: "exists",
  attribute_not_exists: "does not exist",
};
const ranges = ["<", "<=", ">", ">=", "BETWEEN"];
const existence = ["attribute_exists", "attribute_not_exists"];

/** @param {string} type */
const sortOperators = (type) => ["", "=", ...ranges, ...(type === "N" ? [] : ["begins_with"])];

/** @param {string} type */
function filterOperators(type) {
  if (type === "BOOL" || type === "NULL") return ["=", "<>", ...existence];
  return ["=", "<>", ...ranges, ...(type === "N" ? [] : ["begins_with"]), "contains", ...existence];
}

/**
 * Returns the operands that a condition has, with their labels.
 * @param {Condition} condition
 * @returns {["text" | "high", string][]}
 */
function operandsOf({ type, operator }) {
  if (operator === "" || existence.includes(operator) || type === "NULL") return [];
  return operator === "BETWEEN"
    ? [
        ["text", "Value"],
        ["high", "Upper bound"],
      ]
    : [["text", "Value"]];
}

/**
 * Says which attribute a condition means, and warns of what cannot be seen in it.
 * @param {{condition: Condition, filter?: boolean}} props the user types the name of a filter
 */
function Remarks({ condition, filter }) {
  const path = pathOf(condition);
  const names = filter ? (path ?? []).filter((step) => typeof step === "string") : [];
  const values = condition.type === "S" ? operandsOf(condition) : [];
  const texts = [
    ...names.map((name) => ["Attribute", name]),
    ...values.map(([field, label]) => [label, condition[field]]),
  ];
  return html`
    ${filter && isAmbiguous(condition.name) && html`<small class="muted">${path ? `Tests ${describePath(path)}.` : notAPath(condition.name)}</small>`}
    ${texts.map(([label, text]) => invisibleWarning(text) && html`<${Notice} tone="warn">${label}: ${invisibleWarning(text)}<//>`)}`;
}

/**
 * The operator and the operands of a condition.
 * @param {{condition: Condition, subject: string, operators: string[], onChange: (change: Partial<Condition>) => void}} props
 */
function Comparison({ condition, subject, operators, onChange }) {
  const { type, operator } = condition;
  // A text input would silently change a pasted line feed, and could not find a key that has one.
  /** @param {["text" | "high", string]} operand */
  const operand = ([field, label]) =>
    html`<textarea class="mono" rows="1" aria-label=${`${label} of ${subject}`} spellcheck=${false} autocapitalize="off"
      onKeyDown=${onEnter((control) => control.form?.requestSubmit())}
      placeholder=${type === "BOOL" ? "true or false" : (examples[type] ?? "value")} value=${condition[field]}
      onInput=${onValue((text) => onChange({ [field]: text }))} />`;
  return html`
    <select aria-label=${`Condition on ${subject}`} disabled=${operators.length === 1} value=${operator}
      onChange=${onValue((operator) => onChange({ operator }))}>
      ${operators.map((value) => html`<option value=${value}>${operatorNames[value] ?? value}</option>`)}
    </select>
    ${operandsOf(condition).map(operand)}`;
}

/**
 * @param {Condition[]} conditions
 * @param {number} position
 * @param {Partial<Condition>} change
 */
const changed = (conditions, position, change) => conditions.map((c, i) => (i === position ? { ...c, ...change } : c));

/**
 * @param {{keys: Condition[], partition: string[], onChange: (keys: Condition[]) => void}} props
 */
function KeyConditions({ keys, partition, onChange }) {
  return usableKeys(keys).map((key, i) => {
    const fixed = partition.includes(key.name);
    return html`<div class="item-condition" key=${key.name}>
      <span class="item-condition-name">
        <span class="mono">${nameText(key.name)}</span>
        <small class="muted">${fixed ? "Partition key" : "Sort key"}, ${typeNames[key.type]?.toLowerCase()}</small>
      </span>
      <${Comparison} condition=${key} subject=${`key ${key.name}`} operators=${fixed ? ["="] : sortOperators(key.type)}
        onChange=${(/** @type {Partial<Condition>} */ change) => onChange(changed(keys, i, change))} />
      <${Remarks} condition=${key} />
    </div>`;
  });
}

/**
 * @param {{filters: Condition[], onChange: (filters: Condition[]) => void}} props
 */
function Filters({ filters, onChange }) {
  return filters.map((filter, i) => {
    const subject = `filter ${i + 1}`;
    /** @param {Partial<Condition>} change */
    const update = (change) => onChange(changed(filters, i, change));
    /** @param {string} type */
    const setType = (type) =>
      update({ type, operator: filterOperators(type).includes(filter.operator) ? filter.operator : "=" });
    return html`<div class="item-condition">
      <span class="item-condition-name muted">${i === 0 ? "Filter" : "and"}</span>
      <input class="mono" aria-label=${`Attribute of ${subject}`} placeholder="attribute or path" spellcheck=${false}
        autocapitalize="off" value=${filter.name} onInput=${onValue((name) => update({ name }))} />
      ${
        isAmbiguous(filter.name) &&
        html`<select aria-label=${`Meaning of ${subject}`} value=${filter.literal ? "name" : "path"}
          onChange=${onValue((meaning) => update({ literal: meaning === "name" }))}>
          <option value="path">Nested path</option><option value="name">Exact name</option>
        </select>`
      }
      <select aria-label=${`Type of ${subject}`} value=${filter.type} onChange=${onValue(setType)}>
        ${["S", "N", "B", "BOOL", "NULL"].map((type) => html`<option value=${type}>${typeNames[type]}</option>`)}
      </select>
      <${Comparison} condition=${filter} subject=${subject} operators=${filterOperators(filter.type)} onChange=${update} />
      <button type="button" aria-label=${`Remove ${subject}`} onClick=${() => onChange(filters.toSpliced(i, 1))}>Remove</button>
      <${Remarks} condition=${filter} filter />
    </div>`;
  });
}

/**
 * @param {{label: string, value: string, options: [string, string][], onChange: (value: string) => void}} props
 */
export function Choice({ label, value, options, onChange }) {
  return html`<${Field} label=${label}>
    <select value=${value} onChange=${onValue(onChange)}>
      ${options.map(([option, title]) => html`<option value=${option}>${title}</option>`)}
    </select>
  <//>`;
}

/**
 * @param {{table: TableDescription, search: Search, onChange: (search: Search) => void, onRun: () => void,
 *   children?: unknown}} props children are further fields
 */
export function SearchForm({ table, search, onChange, onRun, children }) {
  /** @param {Partial<Search>} change */
  const update = (change) => onChange({ ...search, ...change });
  const schema = schemaOf(table, search.index);
  const query = search.operation === "Query";
  const sources = [["", "Table"], ...indexesOf(table).map(({ IndexName }) => [IndexName, `Index ${IndexName}`])];
  /** @param {string[]} values */
  const plain = (...values) => values.map((value) => [value, value]);
  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    onRun();
  };
  const blankFilter = { name: "", type: "S", operator: "=", text: "", high: "" };
  return html`<form class="stack" onSubmit=${submit}>
    <div class="row">
      ${children}
      <${Choice} label="Operation" value=${search.operation} options=${plain("Scan", "Query")}
        onChange=${(/** @type {string} */ operation) => update({ operation })} />
      <${Choice} label="Source" value=${search.index} options=${sources}
        onChange=${(/** @type {string} */ index) => update({ index, keys: blankKeys(table, index) })} />
      ${
        query &&
        html`<${Choice} label="Order" value=${search.descending ? "Descending" : "Ascending"}
          options=${plain("Ascending", "Descending")}
          onChange=${(/** @type {string} */ order) => update({ descending: order === "Descending" })} />`
      }
      <${Choice} label="Page size" value=${String(search.pageSize)} options=${plain("10", "25", "50", "100")}
        onChange=${(/** @type {string} */ size) => update({ pageSize: Number(size) })} />
      <label class="item-check" title=${schema.global ? "A global secondary index is eventually consistent." : undefined}>
        <input type="checkbox" disabled=${schema.global} checked=${search.consistent && !schema.global}
          onChange=${() => update({ consistent: !search.consistent })} /> Consistent read
      </label>
    </div>
    ${
      query &&
      html`<${KeyConditions} keys=${search.keys} partition=${schema.partition}
        onChange=${(/** @type {Condition[]} */ keys) => update({ keys })} />`
    }
    <${Filters} filters=${search.filters} onChange=${(/** @type {Condition[]} */ filters) => update({ filters })} />
    <div class="row">
      <button type="submit" class="primary">Run</button>
      <button type="button" onClick=${() => update({ filters: [...search.filters, blankFilter] })}>Add filter</button>
    </div>
  </form>`;
}
