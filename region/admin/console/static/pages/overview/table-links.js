import { count } from "../../lib/format.js";
import { html, useState } from "../../lib/preact.js";
import { tableHref } from "../../lib/route.js";

const limit = 5;

/**
 * Links to the first few tables, and to the others on request.
 * @param {{names: string[], tab?: string}} props
 */
export function TableLinks({ names, tab }) {
  const [all, setAll] = useState(false);
  // A name with "$" is that of an internal or a deleted table, which has no page.
  // TABLE/index/INDEX is a partitioned index, which is shown on its table's page.
  const link = (/** @type {string} */ name) =>
    name.includes("$") ? name : html`<a href=${tableHref(name.split("/")[0], tab)}>${name}</a>`;
  return html`<span class="overview-tables">
    ${(all ? names : names.slice(0, limit)).map((name, i) => html`${i > 0 && ", "}${link(name)}`)}${" "}
    ${
      names.length > limit &&
      html`<button type="button" aria-expanded=${all} onClick=${() => setAll(!all)}>
        ${all ? "Show fewer" : `Show ${count(names.length - limit)} more`}
      </button>`
    }
  </span>`;
}
