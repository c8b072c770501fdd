// Runs PartiQL statements.

import { config } from "../../lib/api.js";
import { useKept } from "../../lib/kept.js";
import { html, useLayoutEffect, useMemo, useState } from "../../lib/preact.js";
import { outcomeUnknown } from "../../lib/repeat.js";
import { confirm, ErrorNotice, Field, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { onValue } from "../items/form.js";
import { PagedItems, usePages } from "../items/results.js";
import { Choice } from "../items/search.js";
import { findMistake, warningsOf } from "./mistakes.js";
import { execute, pageSize } from "./run.js";
import { is, tokenize } from "./tokens.js";

/** @import { Source } from "../items/source.js" */

/**
 * @typedef {{statement: string, region: string}} Form
 * @typedef {{statement: string, writes: boolean, busy?: boolean, source?: Source | null, error?: unknown}} Result
 */

const noMatch = "No items match. Change the statement and run it again.";

/** @param {{source: Source}} props */
function Items({ source }) {
  return html`<${PagedItems} pages=${usePages(source, pageSize)} empty=${noMatch} />`;
}

/**
 * Shows the cause of an error in its line of the statement.
 * @param {{statement: string, error: unknown}} props
 */
function Cause({ statement, error }) {
  const mistake = useMemo(() => findMistake(statement, error), [statement, error]);
  if (!mistake) return null;
  const lines = statement.slice(0, mistake.start).split("\n");
  const before = lines[lines.length - 1];
  const [line] = statement.slice(mistake.start).split("\n");
  const length = mistake.end - mistake.start;
  return html`<${Notice} tone="bad">
    <p>Line ${lines.length}, column ${[...before].length + 1}: ${mistake.message}</p>
    <pre>${before}<mark>${line.slice(0, length)}</mark>${line.slice(length)}</pre>
  <//>`;
}

/** @param {Result} result */
function ResultView({ statement, writes, busy, source, error }) {
  if (busy) return html`<p class="muted" role="status">Running…</p>`;
  if (error) {
    return html`
      ${
        writes &&
        outcomeUnknown(error) &&
        html`<${Notice} tone="warn">The outcome of the statement is unknown. Check the item before you run it again.<//>`
      }
      <${Cause} statement=${statement} error=${error} />
      <${ErrorNotice} error=${error} />`;
  }
  return html`
    ${writes && html`<${Notice} tone="ok">The statement succeeded.<//>`}
    ${source ? html`<${Items} source=${source} />` : !writes && html`<div class="empty">${noMatch}</div>`}`;
}

/**
 * Holds the statement and its region. Anyone can send a link, so it only fills in the form. It does so once: the
 * entry in the browser's history is marked, and going back to it finds what the user has typed since.
 * @param {URLSearchParams} query
 * @param {string[]} regions
 */
function useForm(query, regions) {
  const linked = {
    statement: query.get("statement") ?? "",
    region: regions.find((name) => name === query.get("region")) ?? config.region,
  };
  const [form, setForm] = useKept("partiql", (/** @type {Form | undefined} */ kept) => kept ?? linked);
  useLayoutEffect(() => {
    if (query.size === 0 || history.state?.filledIn) return;
    history.replaceState({ ...history.state, filledIn: true }, "");
    setForm(linked);
  }, [query]);
  return { ...form, update: (/** @type {Partial<Form>} */ change) => setForm({ ...form, ...change }) };
}

/** @param {{query: URLSearchParams}} props */
export default function PartiQL({ query }) {
  const regions = config.routing ? config.regions : [config.region];
  const { statement, region, update } = useForm(query, regions);
  const [result, setResult] = useState(/** @type {Result | undefined} */ (undefined));
  const warnings = useMemo(() => warningsOf(statement), [statement]);
  const runnable = statement.trim() !== "" && !result?.busy;
  const run = async () => {
    if (!runnable) return;
    const writes = !is(tokenize(statement)[0], "SELECT");
    const body = html`<p>It may change or delete an item in ${region}.</p>
      <pre class="partiql-preview">${statement}</pre>`;
    if (writes && !(await confirm({ title: "Run this statement?", body, action: "Run statement", danger: true })))
      return;
    setResult({ statement, writes, busy: true });
    try {
      setResult({ statement, writes, source: await execute(statement, region) });
    } catch (error) {
      setResult({ statement, writes, error });
    }
  };
  /** @param {KeyboardEvent} event */
  const onKeyDown = (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    if (!event.repeat) run();
  };
  return html`<div class="stack">
    <${Panel} title="Editor" actions=${html`<${ManualLink} page="reference/compatibility.md">Supported statements<//>`}>
      <div class="stack">
        <${Field} label="Statement" hint="Ctrl+Enter runs it. Put table names in double quotes and strings in single quotes.">
          <textarea class="mono" rows="6" spellcheck=${false} autocapitalize="off" value=${statement}
            placeholder=${`SELECT * FROM "orders" WHERE customer = 'ann'`}
            onInput=${onValue((statement) => update({ statement }))} onKeyDown=${onKeyDown} />
        <//>
        <div class="row">
          ${
            regions.length > 1 &&
            html`<${Choice} label="Region" value=${region} options=${regions.map((name) => [name, name])}
              onChange=${(/** @type {string} */ region) => update({ region })} />`
          }
          <button type="button" class="primary" aria-disabled=${!runnable} onClick=${run}>Run</button>
        </div>
        ${warnings.map((warning) => html`<${Notice} tone="warn">${warning}<//>`)}
      </div>
    <//>
    <${Panel} title="Results">
      ${result ? html`<${ResultView} ...${result} />` : html`<p class="muted">Write a statement and run it. The results appear here.</p>`}
    <//>
  </div>`;
}
