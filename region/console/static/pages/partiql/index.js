// Runs PartiQL statements.

import { config, dynamodb } from "../../lib/api.js";
import { keyNames, outcomeUnknown, writeDeadline } from "../../lib/item.js";
import { useLoad } from "../../lib/load.js";
import { html, useCallback, useLayoutEffect, useState } from "../../lib/preact.js";
import { confirm, ErrorNotice, Field, ManualLink, Notice, Panel } from "../../lib/ui.js";
import { onValue } from "../items/form.js";
import { ItemTable, PagedItems, usePages } from "../items/results.js";
import { Choice } from "../items/search.js";

/** @import { Item, TableDescription } from "../../lib/types.js" */

/**
 * @typedef {{statement: string, region: string}} Run
 * @typedef {{Items?: Item[], NextToken?: string}} Output
 * @typedef {{select?: Run, busy?: boolean, written?: Item[], error?: unknown}} Result
 */

/** Items that one request reads, before the WHERE clause filters them. */
const pageLimit = 100;

/**
 * Returns the key attributes of the table that a SELECT reads. They only order the columns,
 * so a statement that is not understood here, or a denied DescribeTable, gives none.
 * @param {Run} run
 * @param {AbortSignal} signal
 * @returns {Promise<string[]>}
 */
async function keyColumns({ statement, region }, signal) {
  const TableName = /\bfrom\s+(?:"([^"]+)"|(\w+))/i.exec(statement)?.slice(1).join("");
  if (!TableName) return [];
  try {
    /** @type {{Table: TableDescription}} */
    const output = await dynamodb("DescribeTable", { TableName }, { region, signal });
    return keyNames(output.Table);
  } catch {
    return [];
  }
}

/** @param {{run: Run}} props */
function Selection({ run }) {
  const read = useCallback(
    async (/** @type {string | undefined} */ NextToken, /** @type {AbortSignal} */ signal) => {
      const input = { Statement: run.statement, Limit: pageLimit, NextToken };
      /** @type {Output} */
      const output = await dynamodb("ExecuteStatement", input, { region: run.region, signal });
      return { items: output.Items ?? [], next: output.NextToken };
    },
    [run],
  );
  const pages = usePages(read);
  const keys = useLoad((signal) => keyColumns(run, signal), [run]);
  return html`<${PagedItems} pages=${pages} keys=${keys.data ?? []} empty="No items match. Change the statement and run it again." />`;
}

/** @param {Result} result */
function ResultView({ select, busy, written, error }) {
  if (select) return html`<${Selection} run=${select} />`;
  if (busy) return html`<p class="muted" role="status">Running…</p>`;
  if (written) {
    return html`<div class="stack">
      <${Notice} tone="ok">The statement succeeded.<//>
      ${written.length > 0 && html`<${ItemTable} items=${written} keys=${[]} empty="" />`}
    </div>`;
  }
  if (!error) return html`<p class="muted">Write a statement and run it. The results appear here.</p>`;
  return html`<div class="stack">
    ${
      outcomeUnknown(error) &&
      html`<${Notice} tone="warn">The outcome of the statement is unknown. Check the item before you run it again.<//>`
    }
    <${ErrorNotice} error=${error} />
  </div>`;
}

/** @param {{query: URLSearchParams}} props */
export default function PartiQL({ query }) {
  const regions = config.routing ? config.regions : [config.region];
  const linkedStatement = query.get("statement") ?? "";
  const linkedRegion = regions.find((name) => name === query.get("region")) ?? config.region;
  const [statement, setStatement] = useState(linkedStatement);
  const [region, setRegion] = useState(linkedRegion);
  const [result, setResult] = useState(/** @type {Result} */ ({}));
  // Anyone can send a link, so it only fills in the form.
  useLayoutEffect(() => {
    setStatement(linkedStatement);
    setRegion(linkedRegion);
  }, [linkedStatement, linkedRegion]);
  const runnable = statement.trim() !== "" && !result.busy;
  const run = async () => {
    if (!runnable) return;
    if (/^\s*select\b/i.test(statement)) return setResult({ select: { statement, region } });
    const body = html`<p>It may change or delete an item in ${region}.</p>
      <pre class="partiql-preview">${statement}</pre>`;
    if (!(await confirm({ title: "Run this statement?", body, action: "Run statement", danger: true }))) return;
    setResult({ busy: true });
    try {
      /** @type {Output} */
      const output = await dynamodb("ExecuteStatement", { Statement: statement }, { region, signal: writeDeadline() });
      setResult({ written: output.Items ?? [] });
    } catch (error) {
      setResult({ error });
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
            placeholder=${`SELECT * FROM "orders" WHERE customer = 'ann'`} onInput=${onValue(setStatement)} onKeyDown=${onKeyDown} />
        <//>
        <div class="row">
          ${
            regions.length > 1 &&
            html`<${Choice} label="Region" value=${region} options=${regions.map((name) => [name, name])} onChange=${setRegion} />`
          }
          <button type="button" class="primary" aria-disabled=${!runnable} onClick=${run}>Run</button>
        </div>
      </div>
    <//>
    <${Panel} title="Results"><${ResultView} ...${result} /><//>
  </div>`;
}
