// The typed form for the top-level attributes of an item.

import { nameText } from "../../lib/item.js";
import { html, useLayoutEffect, useRef, useState } from "../../lib/preact.js";
import { newRow } from "./draft.js";
import { typeNames } from "./validate.js";

/** @import { Row } from "./draft.js" */

/** Rows rendered at first. An item can have tens of thousands of attributes. */
const rowsPerStep = 50;

/** @type {Record<string, string>} */
export const examples = {
  N: "0",
  B: "base64",
  SS: '["a", "b"]',
  NS: '["1", "2"]',
  BS: '["AQ==", "Ag=="]',
  L: '[{"S": "a"}, {"N": "1"}]',
  M: '{"name": {"S": "a"}}',
};

/**
 * Adapts a function of a control's value to an event handler.
 * @param {(value: string) => void} use
 * @returns {(event: {currentTarget: {value: string}}) => void}
 */
export const onValue = (use) => (event) => use(event.currentTarget.value);

/**
 * Returns a handler of keydown with which Enter inserts no line feed into a text area.
 * @param {(control: HTMLTextAreaElement) => void} [instead]
 * @returns {(event: KeyboardEvent & {currentTarget: HTMLTextAreaElement}) => void}
 */
export const onEnter = (instead) => (event) => {
  if (event.key !== "Enter" || event.isComposing) return;
  event.preventDefault();
  instead?.(event.currentTarget);
};

/**
 * @param {{row: Row, label: string, oneLine: boolean, onChange: (text: string) => void}} props
 */
function ValueInput({ row, label, oneLine, onChange }) {
  if (row.type === "NULL") return html`<span class="muted mono">null</span>`;
  if (row.type === "BOOL") {
    return html`<select aria-label=${label} value=${row.text} onChange=${onValue(onChange)}>
      <option>true</option><option>false</option>
    </select>`;
  }
  const lines = row.text.split("\n", 8).reduce((sum, line) => sum + Math.max(Math.ceil(line.length / 60), 1), 0);
  return html`<textarea class="mono" aria-label=${label} rows=${Math.min(lines, 8)} spellcheck=${false}
      autocapitalize="off" placeholder=${examples[row.type]} value=${row.text} onInput=${onValue(onChange)}
      onKeyDown=${oneLine ? onEnter() : undefined} />
    ${row.escaped && html`<small class="muted">Shown as a JSON string, because it has control characters.</small>`}`;
}

/**
 * @param {{row: Row, oneLine: boolean, onChange: (change: Partial<Row>) => void, onRemove: () => void}} props
 */
function AttributeRow({ row, oneLine, onChange, onRemove }) {
  const nameInput = useRef(/** @type {HTMLInputElement | null} */ (null));
  useLayoutEffect(() => {
    if (row.added) nameInput.current?.focus();
  }, [row.added]);
  const name = row.name === "" ? "the new attribute" : nameText(row.name);
  // A text input drops line breaks, so such a name can be changed only in the JSON view.
  const multiline = /[\r\n]/.test(row.name);
  /** @param {string} type */
  const setType = (type) => {
    const text = type === "BOOL" && row.text !== "false" ? "true" : row.text;
    onChange({ type, text });
  };
  return html`<div class="item-attribute">
    <input ref=${nameInput} class="mono" aria-label=${`Name of ${name}`} placeholder="name" spellcheck=${false}
      autocapitalize="off" readonly=${row.key || multiline} value=${multiline ? name : row.name}
      onInput=${onValue((name) => onChange({ name }))} />
    <select aria-label=${`Type of ${name}`} disabled=${row.key} value=${row.type} onChange=${onValue(setType)}>
      ${Object.entries(typeNames).map(([type, title]) => html`<option value=${type}>${title}</option>`)}
    </select>
    <div class="item-attribute-value">
      <${ValueInput} row=${{ ...row, escaped: row.escaped && row.type === "S" }} label=${`Value of ${name}`} oneLine=${oneLine}
        onChange=${(/** @type {string} */ text) => onChange({ text })} />
    </div>
    ${
      row.key
        ? html`<span class="muted item-key-mark">Key</span>`
        : html`<button type="button" aria-label=${`Remove ${name}`} onClick=${onRemove}>Remove</button>`
    }
  </div>`;
}

/**
 * @param {{rows: Row[], keys: string[], onChange: (rows: Row[]) => void}} props keys are those of the table and its indexes
 */
export function AttributeForm({ rows, keys, onChange }) {
  const [limit, setLimit] = useState(rowsPerStep);
  // The matches are fixed when the search changes, so that renaming a row does not hide it.
  const [search, setSearch] = useState(/** @type {{text: string, ids: Set<number>} | null} */ (null));
  const addButton = useRef(/** @type {HTMLButtonElement | null} */ (null));
  /** @param {string} text */
  const find = (text) => {
    const ids = new Set(rows.filter((row) => row.name.includes(text)).map((row) => row.id));
    setSearch(text === "" ? null : { text, ids });
  };
  const matches = rows.filter((row) => !row.added && (!search || search.ids.has(row.id)));
  const visible = [...matches.slice(0, limit), ...rows.filter((row) => row.added)];
  /** @param {Row} row */
  const renderRow = (row) => {
    /** @param {Partial<Row>} change */
    const update = (change) => onChange(rows.map((other) => (other === row ? { ...row, ...change } : other)));
    const remove = () => {
      onChange(rows.filter((other) => other !== row));
      addButton.current?.focus({ preventScroll: true });
    };
    return html`<${AttributeRow} key=${row.id} row=${row} oneLine=${keys.includes(row.name)} onChange=${update} onRemove=${remove} />`;
  };
  return html`<div class="item-attributes">
    ${
      (rows.length > rowsPerStep || search) &&
      html`<input type="search" aria-label="Find an attribute" placeholder="Find an attribute"
        value=${search?.text ?? ""} onInput=${onValue(find)} />`
    }
    ${visible.map(renderRow)}
    <div class="row">
      <button type="button" ref=${addButton} onClick=${() => onChange([...rows, newRow()])}>Add attribute</button>
      ${
        matches.length > limit &&
        html`<button type="button" onClick=${() => setLimit(limit + rowsPerStep)}>Show more</button>
          <span class="muted">${limit} of ${matches.length} attributes shown</span>`
      }
    </div>
  </div>`;
}
