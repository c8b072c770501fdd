// Warns users before they take away their own access.
import { html } from "../../lib/preact.js";
import { session } from "../../lib/session.js";
import { confirm, Notice } from "../../lib/ui.js";
import { ownName } from "./iam.js";

/** IAM ignores the case of a name. @param {string} user */
export const isSignedInAs = (user) => user.toLowerCase() === ownName()?.toLowerCase();

/** @param {string} text */
const warning = (text) => html`<${Notice} tone="warn"><strong>${text}</strong><//>`;

/** Returns a warning if the session may depend on a key. @param {string} id */
export function ownKeyWarning(id) {
  const credentials = session()?.credentials;
  if (id === credentials?.accessKeyId) return warning("You are signed in with this key, and will be signed out.");
  return (
    credentials?.sessionToken &&
    warning("You are signed in with temporary credentials. If they were issued to this key, you will be signed out.")
  );
}

/** Returns a warning if the policies of user are those of the session. @param {string} user */
export const ownPolicyWarning = (user) =>
  isSignedInAs(user) &&
  warning("You are signed in as this user. You may lose access at once, including the permission to undo this.");

/**
 * Asks before the signed-in user gets a policy that may allow less or deny more. For other users it returns true.
 * @param {string} user
 * @param {"Attach" | "Save"} action
 */
export async function confirmOwnPolicy(user, action) {
  const body = ownPolicyWarning(user);
  return !body || confirm({ title: "Change your own access?", body, action, danger: true });
}
