import { callerIdentity, config, rejectsCredentials } from "./api.js";
import { html } from "./preact.js";
import { setSession } from "./session.js";
import { ErrorNotice, Field, ManualLink, Notice, useAction } from "./ui.js";

/** What STS's refusals of credentials mean to someone who typed them. */
const refusals = new Map([
  ["SignatureDoesNotMatch", "The secret access key is wrong."],
  ["InvalidClientTokenId", "The access key ID or the session token is not valid."],
  ["ExpiredTokenException", "The session token has expired."],
]);

/** @param {FormData} form */
async function signIn(form) {
  const field = (/** @type {string} */ name) => String(form.get(name)).trim();
  const credentials = { accessKeyId: field("key"), secretAccessKey: field("secret"), sessionToken: field("token") };
  // These two go into headers, where the browser would fail the request without saying why.
  if (!/^[!-~]+$/.test(credentials.accessKeyId + credentials.sessionToken)) {
    throw new Error(refusals.get("InvalidClientTokenId"));
  }
  try {
    setSession({ arn: await callerIdentity(credentials), credentials });
  } catch (error) {
    throw rejectsCredentials(error) ? new Error(refusals.get(error.code) ?? error.message) : error;
  }
}

/** @param {{reason: string}} props why the previous session ended, if it was not by choice */
export function SignIn({ reason }) {
  const { run, busy, error } = useAction(signIn);
  if (config.apiRefusal || !isSecureContext) {
    return html`<div class="panel sign-in stack">
      <h1>Sign in</h1>
      <${Notice} tone="bad">
        <strong>You cannot sign in at this address.</strong> ${config.apiRefusal || "Use HTTPS, or localhost as the host."}${" "}
        <${ManualLink} page="operate/encryption.md#tls">Set up TLS<//>
      <//>
    </div>`;
  }
  /** @param {SubmitEvent & {currentTarget: HTMLFormElement}} event */
  const submit = (event) => {
    event.preventDefault();
    run(new FormData(event.currentTarget));
  };
  // With method "dialog" the browser itself never submits the fields, whatever happens to the handler.
  return html`<form class="panel sign-in stack" method="dialog" onSubmit=${submit}>
    <h1>Sign in</h1>
    <p class="muted">Use an access key of ${config.region}. Your IAM policies decide what you can see and change.</p>
    ${reason && !error && html`<${Notice} tone="warn">${reason}<//>`}
    <${Field} label="Access key ID">
      <input name="key" required autocomplete="username" autocapitalize="off" spellcheck=${false} />
    <//>
    <${Field} label="Secret access key" hint="It stays in this browser tab. Only signatures are sent.">
      <input name="secret" type="password" required autocomplete="current-password" />
    <//>
    <${Field} label="Session token" hint="Only for temporary credentials.">
      <input name="token" type="password" autocomplete="off" />
    <//>
    <${ErrorNotice} error=${error} />
    <button type="submit" class="primary" aria-disabled=${busy}>Sign in</button>
  </form>`;
}
