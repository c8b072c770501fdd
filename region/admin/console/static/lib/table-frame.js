import { ApiError, config, dynamodb } from "./api.js";
import { bytes, plural } from "./format.js";
import { useLoad } from "./load.js";
import { Page } from "./page.js";
import { html, useLayoutEffect, useRef } from "./preact.js";
import { tableHref } from "./route.js";
import { Badge, cancelConfirmations, ErrorNotice, Notice, OutOfDate } from "./ui.js";

/** @typedef {import("./types.js").TableDescription} TableDescription */

/** The titles of a table's tabs, by page. */
export const tabs = new Map([
  ["details", "Details"],
  ["items", "Items"],
  ["vectors", "Vectors"],
  ["metrics", "Metrics"],
  ["load", "Load"],
  ["conflicts", "Conflicts"],
  ["streams", "Streams"],
  ["backups", "Backups"],
]);

/** @param {{table: TableDescription}} props */
function Summary({ table }) {
  const regions = new Set([config.region, ...(table.Replicas ?? []).map((replica) => replica.RegionName)]);
  const kind = table.MultiRegionConsistency === "STRONG" ? "Strongly consistent" : "Global";
  return html`
    <${Badge} tone=${table.TableStatus === "ACTIVE" ? "ok" : "warn"}>${table.TableStatus}<//>
    ${regions.size > 1 && html`<${Badge}>${kind}, ${plural(regions.size, "region")}<//>`}
    <span class="muted">${plural(table.ItemCount ?? 0, "item")} · ${bytes(table.TableSizeBytes ?? 0)}</span>
  `;
}

/** @param {{name: string, tab: string}} props */
function Tabs({ name, tab }) {
  return html`<nav class="tabs" aria-label="Table">
    ${[...tabs].map(([page, title]) => html`<a href=${tableHref(name, page)} aria-current=${page === tab ? "page" : undefined}>${title}</a>`)}
  </nav>`;
}

/** @param {{table: TableDescription}} props */
function Transition({ table }) {
  if (table.TableStatus === "CREATING") {
    const verb = table.RestoreSummary?.RestoreInProgress ? "restored" : "created";
    return html`<${Notice}>This table is being ${verb}. It accepts reads and writes once it is active.<//>`;
  }
  return table.TableStatus === "DELETING" && html`<${Notice} tone="warn">This table is being deleted.<//>`;
}

/**
 * Describes a table and shows one of its tabs.
 * @param {{name: string, tab: string, query: URLSearchParams}} props
 */
export function TableFrame({ name, tab, query }) {
  const settled = useRef(true);
  const existed = useRef(false);
  const load = useLoad(
    async (signal) => {
      try {
        /** @type {{Table: TableDescription}} */
        const { Table } = await dynamodb("DescribeTable", { TableName: name }, { signal });
        settled.current = Table.TableStatus === "ACTIVE" && !Table.VectorIndexes?.some((x) => x.Backfilling);
        existed.current = true;
        return Table;
      } catch (thrown) {
        if (thrown instanceof ApiError && thrown.code === "ResourceNotFoundException") {
          settled.current = true;
          return null;
        }
        throw thrown;
      }
    },
    [name],
    { refresh: settled.current ? 5000 : 500 },
  );
  const { data, error, reload } = load;
  const denied = error instanceof ApiError && error.denied;
  const table = denied ? undefined : data;
  // An answer about a deleted table must not reach a new one of the same name.
  useLayoutEffect(cancelConfirmations, [table?.TableId]);
  // A table that is being created serves only its description and the progress of its restore.
  // The page starts afresh once it is active.
  const creating = table?.TableStatus === "CREATING";
  return html`
    <div class="page-head">
      <a href="#/tables" class="breadcrumb">All tables</a>
      <div class="row"><h1>${name}</h1>${table && html`<${Summary} table=${table} /><${OutOfDate} load=${load} />`}</div>
    </div>
    ${table && html`<${Tabs} name=${name} tab=${tab} />`}
    <${ErrorNotice} error=${error} />
    ${
      denied &&
      html`<p>
        The pages of a table need the permission <code>dynamodb:DescribeTable</code>. You can still run the statements that your
        policies allow in the <a href="#/partiql">PartiQL editor</a>.
      </p>`
    }
    ${data === undefined && !error && html`<p class="muted loading" aria-busy="true">Loading…</p>`}
    ${
      table === null &&
      html`<${Notice} tone="warn">
        This table ${existed.current ? "was deleted" : `does not exist in ${config.region}`}. <a href="#/tables">Choose another table</a>.
      <//>`
    }
    ${table && html`<${Transition} table=${table} />`}
    ${
      table &&
      (!creating || tab === "details" || tab === "backups") &&
      html`<${Page} key="${table.TableId} ${creating}" name=${tab} props=${{ table, reload, query }} />`
    }
  `;
}
