// A table's point-in-time recovery and backups.
import { dynamodb } from "../../lib/api.js";
import { useLoad } from "../../lib/load.js";
import { html } from "../../lib/preact.js";
import { ManualLink, Notice } from "../../lib/ui.js";
import { TableBackups } from "./list.js";
import { Recovery } from "./pitr.js";
import { RestoreProgress, useRestores } from "./progress.js";

/** @param {import("../../lib/types.js").TableProps} props */
export default function Backups({ table }) {
  // A table that is being created or restored has no backup settings yet.
  if (table.TableStatus !== "CREATING") return html`<${ExistingTable} key=${table.TableId} table=${table} />`;
  if (table.RestoreSummary?.RestoreInProgress) return html`<${RestoreProgress} table=${table} />`;
  return html`<p class="muted">You can back up the table once it is active.</p>`;
}

/** @param {{table: import("../../lib/types.js").TableDescription}} props */
function ExistingTable({ table }) {
  const name = table.TableName;
  const continuous = useLoad(
    async (signal) => {
      /** @type {{ContinuousBackupsDescription: import("./pitr.js").ContinuousBackups}} */
      const output = await dynamodb("DescribeContinuousBackups", { TableName: name }, { signal });
      return output.ContinuousBackupsDescription;
    },
    [name],
    { refresh: 5000 },
  );
  const restores = useRestores();
  const noStore = continuous.data?.ContinuousBackupsStatus === "DISABLED";
  return html`<div class="stack">
    ${
      noStore &&
      html`<${Notice} tone="warn">
        This node has no object store, which backups and point-in-time recovery need. Start every node with <code>--object-store</code>.
        ${" "}<${ManualLink} page="operate/object-store.md">Set up an object store<//>
      <//>`
    }
    ${restores.view}
    <${Recovery} name=${name} load=${continuous} noStore=${noStore} onRestore=${restores.add} />
    <${TableBackups} table=${table} noStore=${noStore} onRestore=${restores.add} />
  </div>`;
}
