// The panel that creates a conflict, or shows the commands that do.

import { config } from "../../lib/api.js";
import { differingNames } from "../../lib/item.js";
import { asError } from "../../lib/load.js";
import { html, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../../lib/preact.js";
import { confirm, ErrorNotice, Field, Notice, Panel, toast, useAction } from "../../lib/ui.js";
import { newSample, writeConcurrently } from "./sample.js";

/** @typedef {import("../../lib/types.js").Item} Item */
/** @typedef {import("../../lib/types.js").TableDescription} TableDescription */
/** @typedef {import("./log.js").Conflict} Conflict */
/** @typedef {{text: string, state: "running" | "done" | "failed"}} Step */
/**
 * @typedef {object} CreateProps
 * @property {TableDescription} table
 * @property {Conflict[]} conflicts
 * @property {(conflict: Conflict) => void} onOpen
 * @property {() => void} onChange called when replication may have been paused or resumed
 */

const slowAfter = 15_000;
const marks = { running: "…", done: "✓", failed: "✕" };

/** @param {{steps: Step[]}} props */
function Steps({ steps }) {
  return html`<ol class="conflict-steps" aria-label="Steps" aria-live="polite">
    ${steps.map(
      ({ text, state }) =>
        html`<li class=${state}><span role="img" aria-label=${state}>${marks[state]}</span>${text}</li>`,
    )}
  </ol>`;
}

/**
 * Closing the page between the pause and the resume would leave replication paused.
 * @param {Event} event
 */
function warnBeforeUnload(event) {
  event.preventDefault();
}

/** Returns a function that reports an error if the user has left the panel that would show it. */
function useLateErrors() {
  const left = useRef(false);
  useLayoutEffect(
    () => () => {
      left.current = true;
    },
    [],
  );
  return (/** @type {unknown} */ error) =>
    left.current && toast(`Creating a conflict failed. ${asError(error).message}`, 60_000);
}

/**
 * The last step: waits for the sample's conflict, and opens it.
 * @param {{sampleKey: Item, conflicts: Conflict[], onFound: (conflict: Conflict) => void}} props
 */
function AwaitConflict({ sampleKey, conflicts, onFound }) {
  const [slow, setSlow] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setSlow(true), slowAfter);
    return () => clearTimeout(timer);
  }, []);
  useEffect(() => {
    const found = conflicts.find((conflict) => differingNames(conflict.key, sampleKey).length === 0);
    if (found) onFound(found);
  }, [conflicts, sampleKey]);
  return (
    slow &&
    html`<${Notice} tone="warn">
      The conflict is not listed yet. Check that neither region has paused replication, and that the list below is complete.
    <//>`
  );
}

/** @param {CreateProps & {remote: string}} props */
function Guided({ table, remote, conflicts, onOpen, onChange }) {
  const [steps, setSteps] = useState(/** @type {Step[]} */ ([]));
  const [written, setWritten] = useState(
    /** @type {{key: Item, stillPaused?: string, found?: boolean} | null} */ (null),
  );
  /** @type {import("./sample.js").RunStep} */
  const step = async (text, work) => {
    /** @param {Step["state"]} state */
    const show = (state) => setSteps((old) => [...old.filter((s) => s.text !== text), { text, state }]);
    show("running");
    try {
      const result = await work();
      show("done");
      return result;
    } catch (error) {
      show("failed");
      throw error;
    }
  };
  const reportLate = useLateErrors();
  const action = useAction(async () => {
    const confirmed = await confirm({
      title: "Create a conflict?",
      body: `This briefly pauses the replication of ${table.TableName} with ${remote}, and adds one sample item with a new key. The item stays in the table, and streams and triggers see it. Other writes during the pause can conflict too.`,
      action: "Pause and write",
    });
    if (!confirmed) return;
    setSteps([]);
    setWritten(null);
    addEventListener("beforeunload", warnBeforeUnload);
    try {
      const sample = newSample(table, remote);
      const wasPaused = await writeConcurrently(table, remote, sample, step);
      setWritten({ key: sample.key, stillPaused: wasPaused ? remote : undefined });
    } catch (error) {
      reportLate(error);
      throw error;
    } finally {
      removeEventListener("beforeunload", warnBeforeUnload);
      onChange();
    }
  });
  /** @param {Conflict} conflict */
  const onFound = (conflict) => {
    setWritten((old) => old && { ...old, found: true });
    onOpen(conflict);
  };
  const last = written ? [{ text: "Find the conflict in the log", state: written.found ? "done" : "running" }] : [];
  return html`<div><button type="button" class="primary" aria-disabled=${action.busy} onClick=${() => action.run()}>
      Create a conflict
    </button></div>
    <${Steps} steps=${[...steps, ...last]} />
    ${action.error && html`<${ErrorNotice} error=${action.error} />`}
    ${
      written?.stillPaused &&
      html`<p class="muted">
        Replication with ${written.stillPaused} was paused before, so it was not resumed.
        The conflict is recorded when a region has received both writes.
      </p>`
    }
    ${written && !written.found && html`<${AwaitConflict} sampleKey=${written.key} conflicts=${conflicts} onFound=${onFound} />`}`;
}

/** @param {{table: TableDescription, remote: string}} props */
function Commands({ table, remote }) {
  const name = table.TableName;
  const sample = useMemo(() => newSample(table, remote), [name, remote]);
  /** @type {(region: string, endpoint: string, item: Item) => string} */
  const put = (region, endpoint, item) =>
    `aws dynamodb put-item --region ${region} --endpoint-url "${endpoint}" --table-name ${name} \\\n` +
    `  --item '${JSON.stringify(item).replaceAll("'", "'\\''")}'`;
  const commands = [
    `roundtable replication pause ${name} ${remote} --endpoint ${location.origin}`,
    put(remote, "$REMOTE", sample.first),
    put(config.region, "$LOCAL", sample.second),
    `roundtable replication resume ${name} ${remote} --endpoint ${location.origin}`,
  ];
  return html`<p class="muted">
      This node has no global endpoint, so the console cannot write in ${remote}. Set <code>REMOTE</code> and${" "}
      <code>LOCAL</code> to the API endpoints of ${remote} and ${config.region}, and run the commands in order.
    </p>
    <details>
      <summary>Commands</summary>
      <pre class="conflict-commands mono">${commands.join("\n")}</pre>
    </details>`;
}

/** @param {CreateProps & {remotes: string[]}} props */
export function CreateConflict({ remotes, ...props }) {
  const [chosen, setChosen] = useState("");
  const remote = remotes.includes(chosen) ? chosen : remotes[0];
  const choose = (/** @type {Event & {currentTarget: HTMLSelectElement}} */ event) =>
    setChosen(event.currentTarget.value);
  return html`<${Panel} title="Create a conflict">
    <div class="stack">
      <p>Pause replication, write the same sample item in two regions, and resume.</p>
      ${
        remotes.length > 1 &&
        html`<${Field} label="Other region">
          <select value=${remote} onChange=${choose}>${remotes.map((region) => html`<option value=${region}>${region}</option>`)}</select>
        <//>`
      }
      ${config.routing ? html`<${Guided} remote=${remote} ...${props} />` : html`<${Commands} table=${props.table} remote=${remote} />`}
    </div>
  <//>`;
}
