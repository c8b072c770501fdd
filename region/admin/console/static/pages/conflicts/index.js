// The Conflicts tab of a table.

import { config } from "../../lib/api.js";
import { useLoad } from "../../lib/load.js";
import { html, useCallback, useMemo, useRef, useState } from "../../lib/preact.js";
import { ManualLink, Panel } from "../../lib/ui.js";
import { Comparison } from "./compare.js";
import { CreateConflict } from "./create.js";
import { ConflictList } from "./list.js";
import { ConflictLog } from "./log.js";
import { Replication, readStatus } from "./replication.js";

/** @typedef {import("../../lib/types.js").TableDescription} TableDescription */
/** @typedef {import("./log.js").Conflict} Conflict */

const statusInterval = 2000;

/** @param {{table: TableDescription, remotes: string[]}} props */
function GlobalTable({ table, remotes }) {
  const name = table.TableName;
  const status = useLoad(readStatus, [], { refresh: statusInterval });
  const log = useMemo(() => new ConflictLog(), []);
  const [conflicts, setConflicts] = useState(log.conflicts);
  /** @type {import("./list.js").AddRecords} */
  const add = useCallback(
    (region, records) => {
      const size = log.add(region, records);
      setConflicts(log.conflicts);
      return size;
    },
    [log],
  );

  const [selected, setSelected] = useState(/** @type {Conflict | null} */ (null));
  // The open conflict stays open when newer ones push it out of the list.
  const open = selected && (conflicts.find(({ id }) => id === selected.id) ?? selected);
  const opener = useRef(/** @type {Element | null} */ (null));
  /** @param {Conflict} conflict */
  const onOpen = (conflict) => {
    opener.current = document.activeElement;
    setSelected(conflict);
  };
  const onClose = () => {
    setSelected(null);
    if (opener.current instanceof HTMLElement) opener.current.focus();
  };

  return html`<div class="stack">
    <div class="conflict-controls">
      <${Replication} table=${name} remotes=${remotes} load=${status} />
      <${CreateConflict} ...${{ table, remotes, conflicts, onOpen }} onChange=${status.reload} />
    </div>
    ${open && html`<${Comparison} key=${open.id} table=${table} conflict=${open} onClose=${onClose} />`}
    <${ConflictList} key="list" table=${name} openID=${open?.id} ...${{ remotes, log, add, onOpen }} />
  </div>`;
}

/** @param {import("../../lib/types.js").TableProps} props */
export default function Conflicts({ table }) {
  if (table.MultiRegionConsistency === "STRONG") {
    return html`<${Panel} title="No conflicts">
      <p>
        This table is strongly consistent. Its regions agree on the order of writes before they acknowledge them, so no
        write is lost to a conflict and replication cannot be paused. See <${ManualLink} page="regions/strong-tables.md">Strong tables<//>.
      </p>
    <//>`;
  }
  const remotes = (table.Replicas ?? [])
    .map((replica) => replica.RegionName)
    .filter((region) => region !== config.region);
  if (remotes.length === 0) {
    return html`<${Panel} title="No conflicts">
      <p>
        This table exists only in ${config.region}. Conflicts occur when two regions write the same item.
        To make it a global table, <${ManualLink} page="regions/global-tables.md#add-a-replica">add a replica<//>.
        To try conflicts on your machine, run <code>roundtable demo</code>.
      </p>
    <//>`;
  }
  return html`<${GlobalTable} key=${table.TableId ?? table.TableName} table=${table} remotes=${remotes} />`;
}
