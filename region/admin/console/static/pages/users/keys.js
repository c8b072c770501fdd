// Lists a user's access keys, and creates, deactivates, activates and deletes them.
import { iam, xmlField } from "../../lib/api.js";
import { CopyButton } from "../../lib/copy.js";
import { time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useLayoutEffect, useState } from "../../lib/preact.js";
import { outcomeUnknown } from "../../lib/repeat.js";
import {
  Badge,
  confirm,
  DataTable,
  Dialog,
  ErrorNotice,
  Facts,
  Notice,
  Panel,
  toast,
  useAction,
} from "../../lib/ui.js";
import { listKeys, refreshed, removeEntity } from "./iam.js";
import { ownKeyWarning } from "./own-access.js";

/**
 * @typedef {import("./iam.js").Key} Key
 * @typedef {{id: string, secret: string}} NewKey
 */

/** @param {Key} key @param {"Deactivate" | "Delete"} action */
function confirmRevocation(key, action) {
  const body = html`<div class="stack">
    <p>Requests with <span class="mono users-text">${key.id}</span> will be refused, and the role sessions that it has started end.${" "}
      ${action === "Delete" ? "This cannot be undone." : "You can activate the key again."}</p>
    ${ownKeyWarning(key.id)}
  </div>`;
  return confirm({ title: `${action} the access key?`, body, action, danger: true });
}

/** @param {string} UserName @param {Key} key */
async function toggleKey(UserName, key) {
  if (key.active && !(await confirmRevocation(key, "Deactivate"))) return;
  await iam("UpdateAccessKey", { UserName, AccessKeyId: key.id, Status: key.active ? "Inactive" : "Active" });
  toast(`${key.active ? "Deactivated" : "Activated"} the key ${key.id}.`);
}

/** @param {string} UserName @param {Key} key */
async function deleteKey(UserName, key) {
  if (!(await confirmRevocation(key, "Delete"))) return;
  await removeEntity("DeleteAccessKey", { UserName, AccessKeyId: key.id });
  toast(`Deleted the key ${key.id}.`);
}

const secretQuestion = {
  title: "Discard the secret?",
  body: "It cannot be shown again, and the key is useless without it.",
  action: "Discard",
  danger: true,
};

/** @param {{created: NewKey, onClose: () => void}} props */
function Secret({ created, onClose }) {
  // The Back button can revive a page with its memory.
  useLayoutEffect(() => {
    addEventListener("pagehide", onClose);
    return () => removeEventListener("pagehide", onClose);
  }, [onClose]);
  const [copied, setCopied] = useState(false);
  const rows = [
    ["Access key ID", html`<code class="users-secret">${created.id}</code>`],
    ["Secret access key", html`<code class="users-secret">${created.secret}</code>`],
  ];
  return html`<${Dialog} title="New access key" closeQuestion=${copied ? undefined : secretQuestion} onClose=${onClose}>
    <${Notice} tone="warn">Copy the secret now. It cannot be shown again.<//>
    <${Facts} rows=${rows} />
    <div class="row"><${CopyButton} text=${() => created.secret} onCopied=${() => setCopied(true)}>Copy secret<//></div>
    <div class="row dialog-actions">
      <button type="button" class="primary" onClick=${(/** @type {MouseEvent} */ event) => event.detail > 1 || onClose()}>Done</button>
    </div>
  <//>`;
}

/** @param {{user: string, readOnly: boolean}} props */
export function Keys({ user, readOnly }) {
  const keys = useLoad((signal) => listKeys(user, signal), [user], refreshed);
  // The only copy of the secret.
  const [created, setCreated] = useState(/** @type {NewKey | undefined} */ (undefined));
  const change = useAction((/** @type {() => Promise<void>} */ step) => step().finally(keys.reload));
  const create = async () => {
    const xml = await iam("CreateAccessKey", { UserName: user }).catch((error) => {
      if (!outcomeUnknown(error)) throw error;
      throw new Error(`${error.message} If a new key appears below, delete it: its secret cannot be shown.`);
    });
    setCreated({ id: xmlField(xml, "AccessKeyId"), secret: xmlField(xml, "SecretAccessKey") });
  };
  /** @param {Key} key */
  const buttons = (key) => {
    const toggle = key.active ? "Deactivate" : "Activate";
    return html`<div class="row">
      <button type="button" aria-label="${toggle} the key ${key.id}" onClick=${() => change.run(() => toggleKey(user, key))}>${toggle}</button>
      <button type="button" class="danger" aria-label="Delete the key ${key.id}" onClick=${() => change.run(() => deleteKey(user, key))}>Delete</button>
    </div>`;
  };
  /** @type {import("../../lib/ui.js").Column<Key>[]} */
  const columns = [
    { title: "Access key ID", cell: (key) => html`<span class="mono users-text">${key.id}</span>` },
    {
      title: "Status",
      cell: (key) => html`<${Badge} tone=${key.active ? "ok" : "warn"}>${key.active ? "Active" : "Inactive"}<//>`,
    },
  ];
  if (!readOnly)
    columns.push({ title: "Created", cell: (key) => time(key.created) }, { title: "Actions", cell: buttons });
  const add =
    !readOnly &&
    html`<button type="button" class="primary" aria-disabled=${change.busy} onClick=${() => change.run(create)}>Create access key</button>`;
  return html`<${ErrorNotice} error=${change.error} />
    <${Panel} title="Access keys" actions=${add} load=${keys}>
      ${(/** @type {Key[]} */ rows) => html`<${DataTable} label="Access keys" columns=${columns} rows=${rows} rowKey="id" empty="No access keys." />`}
    <//>
    ${created && html`<${Secret} created=${created} onClose=${() => setCreated(undefined)} />`}`;
}
