// The components that pages share.

import { ApiError } from "./api.js";
import { count, percent, time } from "./format.js";
import { asError } from "./load.js";
import {
  html,
  printable,
  render,
  useCallback,
  useErrorBoundary,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from "./preact.js";

/** @typedef {import("./preact.js").Children} Children */
/** @typedef {"ok" | "warn" | "bad" | "neutral"} Tone */

let lastId = 0;

/** Returns an element ID that is unique in the document, also across render roots. */
function useId() {
  return useMemo(() => `ui-${++lastId}`, []);
}

/**
 * Shows a rendering error in place of its children, so that the rest of the page survives.
 * @param {{children: Children}} props
 */
export function ErrorBoundary({ children }) {
  const [error, reset] = useErrorBoundary((thrown) => reportError(thrown));
  if (!error) {
    return children;
  }
  return html`<${Notice} tone="bad">
    <p>The console failed to show this: ${asError(error).message}</p>
    <button type="button" onClick=${reset}>Try again</button>
  <//>`;
}

/**
 * Marks data whose refresh has failed, and shows nothing while it is current.
 * @param {{load: {error: unknown, updated?: number}}} props
 */
export function OutOfDate({ load: { error, updated } }) {
  if (!error || updated === undefined) return null;
  return html`<span><${Badge} tone="warn">Out of date<//> <span class="muted">Last updated at ${time(updated)}.</span></span>`;
}

/**
 * @template T
 * @param {{load: import("./load.js").Load<T>, children: (data: T) => Children}} props
 */
function Loaded({ load, children }) {
  return html`
    <${ErrorNotice} error=${load.error} />
    <${OutOfDate} load=${load} />
    ${load.data !== undefined ? children(load.data) : load.loading && html`<p class="muted loading">Loading…</p>`}
  `;
}

/**
 * With load, children is a function of the loaded data.
 * @template T
 * @param {{title: Children, actions?: Children, load?: import("./load.js").Load<T>, children: Children | ((data: T) => Children)}} props
 */
export function Panel({ title, actions, load, children }) {
  const id = useId();
  return html`<section class="panel" aria-labelledby=${id} aria-busy=${load?.loading}>
    <div class="panel-head">
      <h2 id=${id}>${title}</h2>
      ${actions && html`<div class="row">${actions}</div>`}
    </div>
    <div class="panel-body">
      <${ErrorBoundary}>${load ? html`<${Loaded} load=${load}>${children}<//>` : children}<//>
    </div>
  </section>`;
}

/**
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Children, numeric?: boolean}} Column
 */

/**
 * A table that refreshes and has controls needs rowKey, the property that identifies a row. Without it,
 * a button that has the focus would act on another row once the rows move.
 * @template Row
 * @param {{label: string, columns: Column<Row>[], rows: Row[], rowKey?: keyof Row, empty: Children,
 *   pageSize?: number}} props
 */
export function DataTable({ label, columns, rows, rowKey, empty, pageSize = Number.MAX_SAFE_INTEGER }) {
  const [wanted, setPage] = useState(0);
  if (rows.length === 0) {
    return html`<div class="empty">${empty}</div>`;
  }
  const pages = Math.ceil(rows.length / pageSize);
  const page = Math.min(wanted, pages - 1);
  const first = page * pageSize;
  const shown = rows.slice(first, first + pageSize);
  const align = (/** @type {Column<Row>} */ column) => (column.numeric ? "numeric" : undefined);
  // The pager uses aria-disabled because a disabled button would drop the keyboard's focus.
  return html`<div class="data-table">
    <div class="table-scroll" tabindex="0">
      <table aria-label=${label}>
        <thead>
          <tr>${columns.map((column) => html`<th scope="col" class=${align(column)}>${column.title}</th>`)}</tr>
        </thead>
        <tbody>
          ${shown.map((row) => html`<tr key=${rowKey && row[rowKey]}>${columns.map((column) => html`<td class=${align(column)}>${column.cell(row)}</td>`)}</tr>`)}
        </tbody>
      </table>
    </div>
    ${
      pages > 1 &&
      html`<div class="row pager">
        <span class="muted" aria-live="polite">${count(first + 1)}–${count(first + shown.length)} of ${count(rows.length)}</span>
        <button type="button" aria-disabled=${page === 0} onClick=${() => setPage(Math.max(page - 1, 0))}>Previous</button>
        <button type="button" aria-disabled=${page === pages - 1} onClick=${() => setPage(Math.min(page + 1, pages - 1))}>Next</button>
      </div>`
    }
  </div>`;
}

/** @param {{rows: [Children, Children][]}} props */
export function Facts({ rows }) {
  return html`<dl class="facts">${rows.map(([label, value]) => html`<dt>${label}</dt><dd>${value}</dd>`)}</dl>`;
}

/** @param {{tone?: Tone, children: Children}} props */
export function Badge({ tone = "neutral", children }) {
  return html`<span class="badge ${tone}">${children}</span>`;
}

/** @param {{tone?: Tone, children: Children}} props */
export function Notice({ tone = "neutral", children }) {
  return html`<div class="notice ${tone}" role=${tone === "bad" ? "alert" : "status"}>${children}</div>`;
}

/**
 * Shows nothing without an error.
 * @param {{error: unknown}} props
 */
export function ErrorNotice({ error }) {
  if (!error) {
    return null;
  }
  if (error instanceof ApiError && error.denied) {
    return html`<div class="notice warn" role="alert">
      <strong>Access denied.</strong> ${error.message.replace(/\.?$/, ".")}${" "}
      <${ManualLink} page="operate/access-control.md#users-and-policies">About permissions<//>
    </div>`;
  }
  const { message } = asError(error);
  const code = error instanceof ApiError && error.status > 0 && error.code !== message && error.code;
  return html`<${Notice} tone="bad">${message} ${code && html`<span class="error-code mono">${code}</span>`}<//>`;
}

/** @param {{value: number, label: string}} props value is from 0 to 1 */
export function Progress({ value, label }) {
  const fraction = Math.min(Math.max(value || 0, 0), 1);
  return html`<span class="progress">
    <progress value=${fraction} max="1" aria-label=${label}></progress>
    <span>${percent(fraction)}</span>
  </span>`;
}

/**
 * Labels the first control among its children.
 * @param {{label: Children, hint?: Children, children: Children}} props
 */
export function Field({ label, hint, children }) {
  const id = useId();
  const field = useRef(/** @type {HTMLElement | null} */ (null));
  // A label around the control would add a select's options and the hint to its name.
  useLayoutEffect(() => {
    const control = field.current?.querySelector("input, select, textarea");
    if (control) {
      control.id ||= id;
      field.current?.querySelector("label")?.setAttribute("for", control.id);
      if (hint) {
        control.setAttribute("aria-describedby", `${id}-hint`);
      }
    }
  });
  return html`<div class="field" ref=${field}>
    <label>${label}</label>
    ${children}
    ${hint && html`<small class="muted" id="${id}-hint">${hint}</small>`}
  </div>`;
}

/** @param {{page: string, children: Children}} props page is as in "operate/monitoring.md#metrics" */
export function ManualLink({ page, children }) {
  return html`<a href="/console/manual/${page}" target="_blank" rel="noopener">${children}</a>`;
}

/** @typedef {{title: string, body: Children, action: string, danger?: boolean}} Question */

/** @type {Question} */
export const discardQuestion = {
  title: "Discard your changes?",
  body: "Your changes have not been saved.",
  action: "Discard",
  danger: true,
};

/**
 * A modal dialog, which is open for as long as it is rendered. Focus starts at the element with
 * autofocus, or else at the first control, and returns to the opener.
 *
 * Escape and the × button ask before they discard a form element that the user has edited. For other
 * content that closing would lose, closeQuestion is what they ask.
 * @param {{title: Children, onClose: () => void, closeQuestion?: Question, wide?: boolean, children: Children}} props
 */
export function Dialog({ title, onClose, closeQuestion, wide, children }) {
  const id = useId();
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const edited = useRef(/** @type {HTMLFormElement | null} */ (null));
  const asking = useRef(false);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => {
      // The form was saved while the question was open.
      if (asking.current) cancelConfirmations();
      dialog?.close();
    };
  }, []);
  /** @param {{target: HTMLInputElement}} event */
  const input = (event) => {
    edited.current = event.target.form ?? edited.current;
  };
  const dismiss = async () => {
    const question = closeQuestion ?? (edited.current?.isConnected && discardQuestion);
    if (!question) return onClose();
    asking.current = true;
    const confirmed = await confirm(question);
    asking.current = false;
    if (confirmed) onClose();
  };
  /** @param {Event} event */
  const cancel = (event) => {
    // A file input's cancel event bubbles up to here.
    if (event.target === ref.current && event.cancelable) {
      event.preventDefault();
      dismiss();
    }
  };
  // Browsers close a dialog on a repeated request whatever the page says, but it may have to stay
  // open to protect unsaved work. So Escape is handled here, and other requests are undone first.
  /** @param {KeyboardEvent} event */
  const keyDown = (event) => {
    if (event.key === "Escape" && !event.defaultPrevented && !event.isComposing) {
      event.preventDefault();
      dismiss();
    }
  };
  const reopen = () => {
    if (!ref.current?.isConnected) return;
    ref.current.showModal();
    dismiss();
  };
  return html`<dialog ref=${ref} class=${wide ? "wide" : undefined} aria-labelledby=${id}
    onInputCapture=${input} onKeyDown=${keyDown} onCancel=${cancel} onClose=${reopen}>
    <h2 id=${id} class="dialog-title">${title}</h2>
    <div class="dialog-body"><${ErrorBoundary}>${children}<//></div>
    <button type="button" class="dialog-close" aria-label="Dismiss" onClick=${dismiss}>×</button>
  </dialog>`;
}

/** @type {Set<(confirmed: boolean) => void>} */
const confirmations = new Set();

/**
 * Asks before an action. Focus starts on Cancel, so a repeated Enter confirms nothing. Nor does the
 * second half of a double click, which can land on the button when the dialog opens under the pointer.
 * @param {Question} question
 * @returns {Promise<boolean>}
 */
export function confirm({ title, body, action, danger }) {
  return new Promise((resolve) => {
    const root = document.body.appendChild(document.createElement("div"));
    /** @param {boolean} confirmed */
    const answer = (confirmed) => {
      confirmations.delete(answer);
      render(null, root);
      root.remove();
      resolve(confirmed);
    };
    const accept = (/** @type {MouseEvent} */ event) => event.detail > 1 || answer(true);
    confirmations.add(answer);
    render(
      html`<${Dialog} title=${title} onClose=${() => answer(false)}>
        <div>${body}</div>
        <div class="row dialog-actions">
          <button type="button" autofocus onClick=${() => answer(false)}>Cancel</button>
          <button type="button" class=${danger ? "danger" : "primary"} onClick=${accept}>${action}</button>
        </div>
      <//>`,
      root,
    );
  });
}

/** Declines the open confirmations, because the page that asked is gone. */
export function cancelConfirmations() {
  for (const answer of confirmations) {
    answer(false);
  }
}

/**
 * Reports an outcome for a while.
 * @param {string} text
 * @param {number} [ms]
 */
export function toast(text, ms = 6000) {
  const element = document.createElement("div");
  element.textContent = printable(text);
  document.getElementById("toasts")?.append(element);
  setTimeout(() => element.remove(), ms);
}

/**
 * Tracks an action that the user starts. run never rejects, and does nothing while the action is
 * running, so a double click writes once.
 * @template {unknown[]} Args
 * @template Result
 * @param {(...args: Args) => Promise<Result>} action
 * @returns {{run: (...args: Args) => Promise<Result | undefined>, busy: boolean, error: Error | undefined}}
 */
export function useAction(action) {
  const [state, setState] = useState({ busy: false, error: /** @type {Error | undefined} */ (undefined) });
  const latest = useRef(action);
  latest.current = action;
  const running = useRef(false);
  const run = useCallback(async (/** @type {Args} */ ...args) => {
    if (running.current) {
      // A form that is submitted again must not fall back to the browser's own submission.
      if (args[0] instanceof SubmitEvent) {
        args[0].preventDefault();
      }
      return undefined;
    }
    running.current = true;
    setState({ busy: true, error: undefined });
    let error;
    try {
      return await latest.current(...args);
    } catch (thrown) {
      error = asError(thrown);
      return undefined;
    } finally {
      running.current = false;
      setState({ busy: false, error });
    }
  }, []);
  return { run, ...state };
}
