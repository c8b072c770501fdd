// Links to the same page in the consoles of linked regions. Each is another origin with its own
// sign-in: nothing but the route goes there.

import { config, loadConfig } from "./api.js";
import { useLoad } from "./load.js";
import { html, useState } from "./preact.js";
import { Badge, Dialog, ErrorNotice, Field, ManualLink, useAction } from "./ui.js";

/** @param {string} region */
const storageKey = (region) => `roundtable.console-url.${region}`;

/**
 * Returns the origin of a console's address, or undefined if it is none.
 * @param {string} address
 */
function consoleOrigin(address) {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  const valid = url && /^https?:$/.test(url.protocol) && !url.username && !url.password && !url.search;
  return valid && /^\/(console\/?)?$/.test(url.pathname) ? url.origin : undefined;
}

/**
 * Returns the origin that the user has given for a region. It overrides the node's, because a
 * tunnel or a forwarded port is known only here.
 * @param {string} region
 */
function savedOrigin(region) {
  try {
    return consoleOrigin(localStorage.getItem(storageKey(region)) ?? "");
  } catch {
    return undefined; // storage is disabled
  }
}

/**
 * @param {string} region
 * @param {string} address empty to forget it
 */
function saveOrigin(region, address) {
  if (address === "") return localStorage.removeItem(storageKey(region));
  const origin = consoleOrigin(address);
  if (!origin) throw new Error("Enter http://host:port or https://host:port, without credentials, a path or a query.");
  if (origin === location.origin) throw new Error(`That is the address of ${config.region}.`);
  localStorage.setItem(storageKey(region), origin);
}

/** Returns the current route, without a choice of region, which would lead back from the other console. */
function currentRoute() {
  const [path, ...rest] = location.hash.split("?");
  const query = new URLSearchParams(rest.join("?"));
  query.delete("region");
  return query.size > 0 ? `${path}?${query}` : path;
}

/** @param {{region: string, onDone: () => void}} props */
function AddressDialog({ region, onDone }) {
  const save = useAction(async (/** @type {SubmitEvent & {currentTarget: HTMLFormElement}} */ event) => {
    event.preventDefault();
    saveOrigin(region, String(new FormData(event.currentTarget).get("address")).trim());
    onDone();
  });
  return html`<${Dialog} title="Address of ${region}" onClose=${onDone}>
    <form class="stack" method="dialog" onSubmit=${save.run}>
      <${Field} label="Console address" hint="The operations port of a node there. It is saved in this browser. Leave it empty to forget it.">
        <input name="address" defaultValue=${savedOrigin(region)} placeholder=${config.urls[region] ?? "https://host:8080"} autofocus
          inputmode="url" autocomplete="off" autocapitalize="off" spellcheck=${false} />
      <//>
      <p class="muted">
        To set it for all users, start the nodes of ${config.region} with <code>--console-url</code>.${" "}
        <${ManualLink} page="operate/console.md#switch-regions">About switching regions<//>
      </p>
      <${ErrorNotice} error=${save.error} />
      <div class="row dialog-actions">
        <button type="button" onClick=${onDone}>Cancel</button>
        <button type="submit" class="primary">Save</button>
      </div>
    </form>
  <//>`;
}

/** @param {{region: string, onEdit: () => void}} props */
function Region({ region, onEdit }) {
  if (region === config.region) {
    return html`<li aria-current="true"><strong>${region}</strong><${Badge}>This console<//></li>`;
  }
  const origin = savedOrigin(region) ?? consoleOrigin(config.urls[region] ?? "");
  const verb = origin ? "Change" : "Set";
  return html`<li>
    <div>
      ${origin ? html`<a href="${origin}/console/${currentRoute()}"><strong>${region}</strong></a>` : html`<strong>${region}</strong>`}
      <div class="muted">${origin ?? "This node does not know the address of its console."}</div>
    </div>
    <button type="button" aria-label="${verb} address of ${region}" onClick=${onEdit}>${verb} address</button>
  </li>`;
}

/** @param {{onClose: () => void}} props */
function RegionDialog({ onClose }) {
  // Links may have changed. If the node is down, the earlier list still leads to another region.
  useLoad(loadConfig, []);
  const [editing, setEditing] = useState("");
  return html`<${Dialog} title="Switch region" onClose=${onClose}>
      <ul class="region-list" aria-label="Regions">
        ${config.regions.map((region) => html`<${Region} key=${region} region=${region} onEdit=${() => setEditing(region)} />`)}
      </ul>
      ${
        config.regions.length === 1
          ? html`<p class="muted">No other region is linked. <${ManualLink} page="operate/machines.md#link-regions">Link regions<//></p>`
          : config.signIn && html`<p class="muted">You sign in to each region, and out of it, separately.</p>`
      }
    <//>
    ${editing && html`<${AddressDialog} region=${editing} onDone=${() => setEditing("")} />`}`;
}

export function RegionSwitcher() {
  const [open, setOpen] = useState(false);
  return html`<button type="button" class="region" aria-haspopup="dialog" aria-label="Switch region, now ${config.region}"
      title="Node ${config.node}, version ${config.version}" onClick=${() => setOpen(true)}>${config.region}</button>
    ${open && html`<${RegionDialog} onClose=${() => setOpen(false)} />`}`;
}
