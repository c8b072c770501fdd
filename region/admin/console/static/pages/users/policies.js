// A user's managed and inline policies.
import { iam } from "../../lib/api.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { repeatable } from "../../lib/repeat.js";
import { confirm, DataTable, Dialog, ErrorNotice, Field, ManualLink, Panel, toast, useAction } from "../../lib/ui.js";
import { Form, Input, Select } from "../tables/controls.js";
import { getInline, listAttached, listInline, listPolicies, refreshed, removeEntity } from "./iam.js";
import { confirmOwnPolicy, ownPolicyWarning } from "./own-access.js";

/**
 * @typedef {import("./iam.js").Policy} Policy
 * @typedef {{name: string, document: string}} Inline
 */

const example = JSON.stringify(
  {
    Version: "2012-10-17",
    Statement: [
      { Effect: "Allow", Action: ["dynamodb:GetItem", "dynamodb:Query"], Resource: "arn:aws:dynamodb:*:*:table/TABLE" },
    ],
  },
  null,
  2,
);

/** These policies deny nothing. @param {string} arn */
const isAWSManaged = (arn) => arn.includes(":iam::aws:");

/** @param {string} user @param {string} policy @param {"Detach" | "Delete"} action */
function confirmRemoval(user, policy, action) {
  const body = html`<div class="stack">
    <p class="users-text">What <strong>${policy}</strong> allows and denies will no longer apply to ${user}.</p>
    ${ownPolicyWarning(user)}
  </div>`;
  return confirm({ title: `${action} the policy?`, body, action, danger: true });
}

/** @param {{user: string, attached: Policy[], reload: () => void, onClose: () => void}} props */
function AttachDialog({ user, attached, reload, onClose }) {
  const policies = useLoad(listPolicies, []);
  const [arn, setArn] = useState("");
  const attach = useAction(async () => {
    if (!arn) throw new Error("Choose a policy.");
    if (!isAWSManaged(arn) && !(await confirmOwnPolicy(user, "Attach"))) return;
    await iam("AttachUserPolicy", { UserName: user, PolicyArn: arn }).finally(reload);
    toast("Attached the policy.");
    onClose();
  });
  // A policy of this account may have the name of one of AWS's.
  const options = (policies.data ?? [])
    .filter((policy) => policy.arn === arn || !attached.some((other) => other.arn === policy.arn))
    .map((policy) => [policy.arn, isAWSManaged(policy.arn) ? `${policy.name} (AWS managed)` : policy.name]);
  const first = ["", policies.loading ? "Loading…" : "Choose a policy"];
  return html`<${Dialog} title="Attach a managed policy" onClose=${onClose}>
    <${Form} action="Attach" submit=${attach} onCancel=${onClose}>
      <${ErrorNotice} error=${policies.error} />
      ${
        policies.error
          ? html`<${Input} label="Policy ARN" required value=${arn} onValue=${setArn} />`
          : html`<${Select} label="Policy" options=${[first, ...options]} value=${arn} onValue=${setArn} />`
      }
    <//>
  <//>`;
}

/** @param {{user: string, readOnly: boolean}} props */
export function AttachedPolicies({ user, readOnly }) {
  const load = useLoad((signal) => listAttached(user, signal), [user], refreshed);
  const [attaching, setAttaching] = useState(false);
  const detach = useAction(async (/** @type {Policy} */ policy) => {
    if (!(await confirmRemoval(user, policy.name, "Detach"))) return;
    await removeEntity("DetachUserPolicy", { UserName: user, PolicyArn: policy.arn }).finally(load.reload);
    toast(`Detached the policy ${policy.name}.`);
  });
  /** @type {import("../../lib/ui.js").Column<Policy>[]} */
  const columns = [
    {
      title: "Name",
      cell: (policy) =>
        html`<div class="users-text">${policy.name}</div><small class="muted users-text">${policy.arn}</small>`,
    },
  ];
  if (!readOnly) {
    columns.push({
      title: "Actions",
      cell: (policy) =>
        html`<button type="button" class="danger" aria-label="Detach the policy ${policy.name}" onClick=${() => detach.run(policy)}>Detach</button>`,
    });
  }
  /** @param {Policy[]} rows */
  const show = (
    rows,
  ) => html`<${DataTable} label="Managed policies" columns=${columns} rows=${rows} rowKey="arn" empty="No managed policies." />
    <${ErrorNotice} error=${detach.error} />`;
  const add = !readOnly && html`<button type="button" onClick=${() => setAttaching(true)}>Attach policy</button>`;
  return html`<${Panel} title="Managed policies" actions=${add} load=${load}>${show}<//>
    ${attaching && html`<${AttachDialog} user=${user} attached=${load.data ?? []} reload=${load.reload} onClose=${() => setAttaching(false)} />`}`;
}

/** @param {string} json */
const compact = (json) => JSON.stringify(JSON.parse(json));

/** @param {{user: string, policy?: Inline, reload: () => void, onClose: () => void}} props policy is the one to edit */
function InlineDialog({ user, policy, reload, onClose }) {
  const [name, setName] = useState(policy?.name ?? "");
  const [text, setText] = useState(policy?.document ?? example);
  const put = async () => {
    // PutUserPolicy would replace it without a word.
    if (!policy && (await listInline(user)).some((other) => other.toLowerCase() === name.toLowerCase())) {
      throw new Error("The user already has a policy of this name. Edit that one, or choose another name.");
    }
    await iam("PutUserPolicy", { UserName: user, PolicyName: name, PolicyDocument: text });
  };
  const save = useAction(async () => {
    if (!(await confirmOwnPolicy(user, "Save"))) return;
    const stored = async () => compact(await getInline(user, name)) === compact(text);
    await repeatable(["PutUserPolicy", user, name, text], put, stored).finally(reload);
    toast(`Saved the policy ${name}.`);
    onClose();
  });
  const hint = "Up to 128 letters, digits or characters of _+=,.@-";
  return html`<${Dialog} title=${policy ? "Edit an inline policy" : "Add an inline policy"} wide onClose=${onClose}>
    <${Form} action="Save" submit=${save} onCancel=${onClose}>
      <${Input} label="Name" required readonly=${policy !== undefined} pattern=${"[\\w+=,.@\\-]{1,128}"} title=${hint} hint=${hint}
        value=${name} onValue=${setName} />
      <${Field} label="Document" hint=${html`<${ManualLink} page="operate/access-control.md#users-and-policies">About policies<//>`}>
        <textarea class="mono" rows="16" required spellcheck=${false} value=${text}
          onInput=${(/** @type {{currentTarget: HTMLTextAreaElement}} */ e) => setText(e.currentTarget.value)}></textarea>
      <//>
    <//>
  <//>`;
}

/** @param {{user: string, readOnly: boolean}} props */
export function InlinePolicies({ user, readOnly }) {
  const load = useLoad(async (signal) => (await listInline(user, signal)).map((name) => ({ name })), [user], refreshed);
  const [opened, setOpened] = useState(/** @type {{policy?: Inline} | undefined} */ (undefined));
  const action = useAction((/** @type {() => Promise<void>} */ step) => step());
  /** @param {string} name */
  const open = async (name) => setOpened({ policy: { name, document: await getInline(user, name) } });
  /** @param {string} name */
  const remove = async (name) => {
    if (!(await confirmRemoval(user, name, "Delete"))) return;
    await removeEntity("DeleteUserPolicy", { UserName: user, PolicyName: name }).finally(load.reload);
    toast(`Deleted the policy ${name}.`);
  };
  const verb = readOnly ? "View" : "Edit";
  /** @type {import("../../lib/ui.js").Column<{name: string}>[]} */
  const columns = [
    { title: "Name", cell: ({ name }) => html`<span class="users-text">${name}</span>` },
    {
      title: "Actions",
      cell: ({ name }) => html`<div class="row">
        <button type="button" aria-label="${verb} the policy ${name}" onClick=${() => action.run(() => open(name))}>${verb}</button>
        ${
          !readOnly &&
          html`<button type="button" class="danger" aria-label="Delete the policy ${name}" onClick=${() => action.run(() => remove(name))}>Delete</button>`
        }
      </div>`,
    },
  ];
  /** @param {{name: string}[]} rows */
  const show = (
    rows,
  ) => html`<${DataTable} label="Inline policies" columns=${columns} rows=${rows} rowKey="name" empty="No inline policies." />
    <${ErrorNotice} error=${action.error} />`;
  const add = !readOnly && html`<button type="button" onClick=${() => setOpened({})}>Add inline policy</button>`;
  const close = () => setOpened(undefined);
  const dialog = readOnly
    ? html`<${Dialog} title="Inline policy" wide onClose=${close}><pre tabindex="0">${opened?.policy?.document}</pre><//>`
    : html`<${InlineDialog} user=${user} policy=${opened?.policy} reload=${load.reload} onClose=${close} />`;
  return html`<${Panel} title="Inline policies" actions=${add} load=${load}>${show}<//>${opened && dialog}`;
}
