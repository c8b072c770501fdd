// The dialog that saves a page or a whole result as a file.

import { plural } from "../../lib/format.js";
import { html, useState } from "../../lib/preact.js";
import { Dialog, ErrorNotice, Notice, useAction } from "../../lib/ui.js";
import { fileBound, ItemFile } from "./files.js";
import { Choice } from "./search.js";
import { batches, progressText } from "./source.js";
import { useStop } from "./stop.js";

/** @import { Item } from "../../lib/types.js" */
/** @import { Progress, Source } from "./source.js" */

/** @type {Record<string, string>} */
const formatNotes = {
  json: 'Every value is exact. The file has one item on each line, and "roundtable import" reads it.',
  csv: "For spreadsheets, which round long numbers. Types are lost, and text that could run as a formula gets an apostrophe.",
};

/**
 * @param {Blob} blob
 * @param {string} name
 */
function saveFile(blob, name) {
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * A whole result is saved only once it has been read to its end.
 * @param {{source: Source, items: Item[], number: number, onClose: () => void}} props items are those of page number
 */
export function DownloadDialog({ source, items, number, onClose }) {
  const [scope, setScope] = useState("page");
  const [format, setFormat] = useState("json");
  const [progress, setProgress] = useState(/** @type {Progress | undefined} */ (undefined));
  const [outcome, setOutcome] = useState("");
  const { begin, stop } = useStop();
  const whole = scope === "all";
  const { run, busy, error } = useAction(async () => {
    const signal = begin();
    const file = new ItemFile();
    setProgress(undefined);
    setOutcome("");
    try {
      const parts = whole ? batches(source, source.start, Infinity, { signal, onProgress: setProgress }) : [{ items }];
      for await (const part of parts) file.add(part.items);
      signal.throwIfAborted();
    } catch (thrown) {
      if (signal.aborted) return setOutcome("Stopped. No file was saved.");
      throw thrown;
    }
    if (file.length === 0) return setOutcome("There are no items. No file was saved.");
    // File systems allow 255 bytes, and so does the name of a table.
    const name = `${source.name.slice(0, 200)}-${whole ? "all" : `page-${number}`}.${format}`;
    saveFile(format === "csv" ? file.csv(source.keys) : file.json(), name);
    setOutcome(
      `Downloaded ${whole ? "the whole result" : `page ${number}`}, ${plural(file.length, "item")}, as ${name}.`,
    );
  });
  const scopes = [
    ["page", `This page (${plural(items.length, "item")})`],
    ["all", "The whole result"],
  ];
  const formats = [
    ["json", "DynamoDB JSON"],
    ["csv", "CSV"],
  ];
  return html`<${Dialog} title="Download items" onClose=${onClose}>
    <fieldset class="row" disabled=${busy}>
      <${Choice} label="Items" value=${scope} options=${scopes} onChange=${setScope} />
      <${Choice} label="Format" value=${format} options=${formats} onChange=${setFormat} />
    </fieldset>
    <p class="muted">${formatNotes[format]}</p>
    ${whole && html`<p class="muted">A download holds at most ${fileBound}. It is not a snapshot: it may miss concurrent writes.</p>`}
    ${busy && html`<${Notice}>Reading${progress ? `: ${progressText(progress)}` : ""}…<//>`}
    ${outcome && html`<${Notice}>${outcome}<//>`}
    ${error && html`<${Notice} tone="warn">No file was saved.<//><${ErrorNotice} error=${error} />`}
    <div class="row dialog-actions">
      <button type="button" onClick=${busy ? stop : onClose}>${busy ? "Stop" : "Close"}</button>
      <button type="button" class="primary" aria-disabled=${busy} onClick=${() => run()}>Download</button>
    </div>
  <//>`;
}
