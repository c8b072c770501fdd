import { html } from "../../lib/preact.js";
import { Field } from "../../lib/ui.js";

/**
 * A labelled choice. Each option is a value and its text.
 * @param {{label: string, value: string, options: string[][], onChange: (value: string) => void}} props
 */
export function Select({ label, value, options, onChange }) {
  /** @param {Event & {currentTarget: HTMLSelectElement}} event */
  const change = (event) => onChange(event.currentTarget.value);
  return html`<${Field} label=${label}>
    <select value=${value} onChange=${change}>${options.map(([id, text]) => html`<option value=${id}>${text}</option>`)}</select>
  <//>`;
}
