// Labelled form controls that report their value.
import { invisibleWarning, removeInvisible } from "../../lib/invisible.js";
import { html, useEffect, useRef } from "../../lib/preact.js";
import { ErrorNotice, Field, Notice } from "../../lib/ui.js";

/**
 * An input that warns of invisible characters, unless it has a type. In a list, spaces around the
 * entries mean nothing. Further properties become attributes of the input element.
 * @param {{label: string, hint?: string, list?: boolean, type?: string, value: string, onValue: (value: string) => void}} props
 */
export function Input({ label, hint, list, onValue, ...attributes }) {
  const { type, value } = attributes;
  const input = useRef(/** @type {HTMLInputElement | null} */ (null));
  const onInput = (/** @type {{currentTarget: HTMLInputElement}} */ e) => onValue(e.currentTarget.value);
  const warning = !type && invisibleWarning(list ? value.replace(/^ +| +$/g, "") : value);
  const clean = () => {
    onValue(removeInvisible(value));
    input.current?.focus();
  };
  return html`<${Field} label=${label} hint=${hint}>
    <input ref=${input} type="text" autocomplete="off" autocapitalize="off" spellcheck=${false} onInput=${onInput} ...${attributes} />
    ${
      warning &&
      html`<${Notice} tone="warn">
        <p>${warning}</p>
        <button type="button" onClick=${clean}>Remove invisible characters</button>
      <//>`
    }
  <//>`;
}

/**
 * An input for the name of a table, index or backup, which share their rules.
 * @param {{label: string, value: string, onValue: (value: string) => void}} props
 */
export function NameInput(props) {
  const hint = "3 to 255 letters, digits, underscores, hyphens or dots";
  return html`<${Input} required pattern=${"[A-Za-z0-9_.\\-]{3,255}"} title=${hint} hint=${hint} ...${props} />`;
}

/** @param {{label: string, hint?: string, value: string, options: [string, string][], onValue: (value: string) => void}} props */
export function Select({ label, hint, value, options, onValue }) {
  const onChange = (/** @type {{currentTarget: HTMLSelectElement}} */ e) => onValue(e.currentTarget.value);
  return html`<${Field} label=${label} hint=${hint}>
    <select value=${value} onChange=${onChange}>${options.map(([option, text]) => html`<option value=${option}>${text}</option>`)}</select>
  <//>`;
}

/**
 * The form of a dialog. submit is a result of useAction.
 * @param {{action: string, danger?: boolean, submit: {run: () => unknown, busy: boolean, error?: Error}, onCancel: () => void,
 *   children: unknown}} props
 */
export function Form({ action, danger, submit, onCancel, children }) {
  const buttons = useRef(/** @type {HTMLElement | null} */ (null));
  // The error is above the buttons, which a long form has scrolled out of view.
  useEffect(() => {
    if (submit.error) buttons.current?.scrollIntoView({ block: "nearest" });
  }, [submit.error]);
  /** @param {Event} event */
  const onSubmit = (event) => {
    event.preventDefault();
    submit.run();
  };
  return html`<form class="stack tables-form" onSubmit=${onSubmit}>
    ${children}
    <${ErrorNotice} error=${submit.error} />
    <div class="row dialog-actions" ref=${buttons}>
      <button type="button" onClick=${onCancel}>Cancel</button>
      <button type="submit" class=${danger ? "danger" : "primary"} aria-disabled=${submit.busy}>${action}</button>
    </div>
  </form>`;
}
