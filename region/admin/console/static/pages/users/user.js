// One user, and its deletion.
import { iam } from "../../lib/api.js";
import { plural, time } from "../../lib/format.js";
import { showInvisible } from "../../lib/invisible.js";
import { asError, useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { navigate } from "../../lib/route.js";
import {
  Badge,
  confirm,
  DataTable,
  ErrorNotice,
  Facts,
  ManualLink,
  Notice,
  Panel,
  toast,
  useAction,
} from "../../lib/ui.js";
import { getUser, hasCode, listAttached, listInline, listKeys, refreshed } from "./iam.js";
import { Keys } from "./keys.js";
import { isSignedInAs } from "./own-access.js";
import { AttachedPolicies, InlinePolicies } from "./policies.js";

/** @typedef {import("./iam.js").Tag} Tag */

/** @param {{error: Error}} props */
export function TurnedOff({ error }) {
  return html`<${Notice}>
    <p>${error.message}</p>
    <p>Until then, only the users in the credentials file have access.${" "}
      <${ManualLink} page="operate/iam.md#turn-it-on-in-an-existing-deployment">About the IAM API<//></p>
  <//>`;
}

/**
 * Deletes a user with all that IAM requires to be removed first. Returns false if that is declined.
 * @param {string} UserName
 */
async function deleteUser(UserName) {
  if (isSignedInAs(UserName)) {
    throw new Error(
      "You are signed in as this user, so the deletion would stop once your key is gone. Sign in as another user.",
    );
  }
  const [keys, attached, inline] = await Promise.all([
    listKeys(UserName),
    listAttached(UserName),
    listInline(UserName),
  ]);
  const body = html`<p class="users-text">This deletes <strong>${UserName}</strong> with its ${plural(keys.length, "access key")} and
    ${" "}its inline policies, and detaches its managed policies. Applications that use its keys lose access. This cannot be undone.</p>`;
  if (!(await confirm({ title: "Delete the user?", body, action: "Delete", danger: true }))) return false;
  // The keys go first, because removing a policy with a Deny would give them more access.
  const steps = [
    ...keys.map((key) => () => iam("DeleteAccessKey", { UserName, AccessKeyId: key.id })),
    ...attached.map((policy) => () => iam("DetachUserPolicy", { UserName, PolicyArn: policy.arn })),
    ...inline.map((PolicyName) => () => iam("DeleteUserPolicy", { UserName, PolicyName })),
    () => iam("DeleteUser", { UserName }),
  ];
  for (const [i, step] of steps.entries()) {
    try {
      await step();
    } catch (error) {
      if (hasCode(error, "NoSuchEntity")) continue;
      if (i === 0) throw error;
      throw new Error(`The deletion stopped after it had removed keys or policies. ${asError(error).message}`);
    }
  }
  return true;
}

/** @type {import("../../lib/ui.js").Column<Tag>[]} */
const tagColumns = [
  { title: "Key", cell: (tag) => html`<span class="users-text">${showInvisible(tag.key)}</span>` },
  { title: "Value", cell: (tag) => html`<span class="users-text">${showInvisible(tag.value)}</span>` },
];

/** @param {import("./iam.js").User} user */
function facts({ arn, created, inFile }) {
  const rows = [
    ["ARN", html`<span class="mono users-text">${arn}</span>`],
    ...(inFile ? [] : [["Created", time(created)]]),
  ];
  return html`<${Facts} rows=${rows} />`;
}

/** @param {{name: string}} props */
function Panels({ name }) {
  const user = useLoad((signal) => getUser(name, signal), [name], refreshed);
  // A deletion that fails may have changed every list.
  const [failures, setFailures] = useState(0);
  const deletion = useAction(async () => {
    try {
      if (!(await deleteUser(user.data?.name ?? name))) return;
    } catch (error) {
      // An earlier attempt has deleted the user, and its response was lost.
      if (!hasCode(error, "NoSuchEntity")) {
        setFailures((n) => n + 1);
        throw error;
      }
    }
    toast(`Deleted the user ${name}.`);
    navigate("#/users");
  });
  if (hasCode(user.error, "InvalidAction")) return html`<${TurnedOff} error=${user.error} />`;
  if (hasCode(user.error, "NoSuchEntity")) {
    return html`<${Notice} tone="warn">This user does not exist. <a href="#/users">Choose another user</a>.<//>`;
  }
  if (user.loading) return html`<p class="muted loading" aria-busy="true">Loading…</p>`;
  // Without GetUser the other panels still work, and the API refuses changes of a user in the file.
  const readOnly = user.data?.inFile ?? false;
  const remove =
    !readOnly &&
    html`<button type="button" class="danger" aria-disabled=${deletion.busy} onClick=${() => deletion.run()}>Delete user</button>`;
  const props = { user: name, readOnly };
  return html`
    ${
      readOnly &&
      html`<${Notice}><${Badge}>Read-only<//> This user is defined in the nodes' credentials file. Change it there, or${" "}
        <${ManualLink} page="operate/iam.md#turn-it-on-in-an-existing-deployment">import it<//> and remove it from the file.<//>`
    }
    <${ErrorNotice} error=${deletion.error} />
    <${Panel} title="Summary" actions=${remove} load=${user}>${facts}<//>
    <div class="stack" key=${failures}>
      <${Keys} ...${props} />
      <div class="grid"><${AttachedPolicies} ...${props} /><${InlinePolicies} ...${props} /></div>
    </div>
    ${
      user.data &&
      html`<${Panel} title="Tags">
        <${DataTable} label="Tags" columns=${tagColumns} rows=${user.data.tags} empty="No tags." />
      <//>`
    }`;
}

/** @param {{name: string}} props */
export function UserPage({ name }) {
  return html`<div class="page-head">
      <a href="#/users" class="breadcrumb">All users</a>
      <h1 class="users-text">${name}</h1>
    </div>
    <${Panels} name=${name} />`;
}
