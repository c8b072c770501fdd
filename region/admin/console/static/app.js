// The console's shell: navigation, routing and the session.

import { callerIdentity, config, loadConfig, rejectsCredentials } from "./lib/api.js";
import { useLoad } from "./lib/load.js";
import { Page } from "./lib/page.js";
import { html, render, useLayoutEffect, useMemo, useRef, useState } from "./lib/preact.js";
import { RegionSwitcher } from "./lib/region-switcher.js";
import { parseRoute } from "./lib/route.js";
import { expireSession, onSessionChange, session, signOut } from "./lib/session.js";
import { SignIn } from "./lib/sign-in.js";
import { TableFrame, tabs } from "./lib/table-frame.js";
import { cancelConfirmations, ErrorBoundary, ErrorNotice, ManualLink, Notice } from "./lib/ui.js";

/** @typedef {import("./lib/session.js").Session} Session */
/** @typedef {{section?: string, title: string, content: import("./lib/preact.js").VNode}} View */

const sections = [
  { path: "", page: "overview", title: "Overview" },
  { path: "tables", page: "tables", title: "Tables" },
  { path: "partiql", page: "partiql", title: "PartiQL" },
  { path: "users", page: "users", title: "Users" },
  { path: "usage", page: "usage", title: "Usage" },
  { path: "nodes", page: "nodes", title: "Nodes" },
  { path: "events", page: "events", title: "Events" },
  { path: "slow", page: "slow", title: "Slow requests" },
];

/**
 * @param {import("./lib/route.js").Route} route
 * @returns {View}
 */
function viewOf({ path, query }) {
  const [first = "", name, tab = "details"] = path;
  const section = sections.find((candidate) => candidate.path === first);
  if (section && name === undefined) {
    const content = html`<h1>${section.title}</h1><${Page} name=${section.page} props=${{ query }} />`;
    return { section: first, title: section.title, content };
  }
  if (first === "tables" && tabs.has(tab) && path.length <= 3) {
    const content = html`<${TableFrame} key=${name} name=${name} tab=${tab} query=${query} />`;
    return { section: first, title: `${tabs.get(tab)} · ${name}`, content };
  }
  if (first === "users" && path.length === 2) {
    const content = html`<${Page} key=${name} name="users" props=${{ name }} />`;
    return { section: first, title: `${name} · Users`, content };
  }
  return { title: "Page not found", content: html`<h1>Page not found</h1><p><a href="#/">Go to the overview</a>.</p>` };
}

function useRoute() {
  const [hash, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return useMemo(() => parseRoute(hash), [hash]);
}

/** @param {{user: Session}} props */
function User({ user }) {
  // A session that was restored from storage may have ended, and public pages would not notice.
  const { error } = useLoad((signal) => callerIdentity(user.credentials, signal), [user]);
  useLayoutEffect(() => {
    if (rejectsCredentials(error)) {
      expireSession();
    }
  }, [error]);
  return html`
    <span class="user" title=${user.arn}>Signed in as <strong>${user.arn.replace(/^.*?:(user\/|assumed-role\/|(?=root$))/, "")}</strong></span>
    <button type="button" onClick=${signOut}>Sign out</button>
  `;
}

/** @param {{section?: string, navigation: boolean, user?: Session}} props */
function Header({ section, navigation, user }) {
  return html`<header class="masthead">
    <a class="brand" href="#/"><img src="favicon.svg" alt="" width="22" height="22" />Roundtable</a>
    <${RegionSwitcher} />
    <nav class="sections" aria-label="Main">
      ${navigation && sections.map(({ path, title }) => html`<a href="#/${path}" aria-current=${path === section ? "page" : undefined}>${title}</a>`)}
      <${ManualLink} page="operate/console.md">Manual<//>
    </nav>
    ${user && html`<div class="row account"><${User} user=${user} /></div>`}
  </header>`;
}

function App() {
  const route = useRoute();
  const [{ reason }, setChange] = useState({ reason: "" });
  useLayoutEffect(() => onSessionChange((why) => setChange({ reason: why })), []);
  const user = config.signIn && !config.apiRefusal && isSecureContext ? session() : undefined;
  const signedOut = config.signIn && !user;
  /** @type {View} */
  const view = signedOut ? { title: "Sign in", content: html`<${SignIn} reason=${reason} />` } : viewOf(route);

  const main = useRef(/** @type {HTMLElement | null} */ (null));
  const started = useRef(false);
  useLayoutEffect(() => {
    document.title = `${view.title} · ${config.region} · Roundtable`;
    cancelConfirmations();
    // The first page keeps the focus at the top, where the skip link is.
    if (started.current) {
      main.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    }
    started.current = true;
  }, [view.title]);

  /** @param {Event} event */
  const skip = (event) => {
    event.preventDefault(); // the fragment is the route
    main.current?.focus();
  };
  return html`
    <a class="skip-link" href="#main" onClick=${skip}>Skip to content</a>
    <${Header} section=${view.section} navigation=${!signedOut} user=${user} />
    <main id="main" tabindex="-1" ref=${main}>
      ${
        !signedOut &&
        config.apiRefusal &&
        html`<${Notice} tone="warn">
          <strong>Tables and items are not available at this address.</strong> ${config.apiRefusal}${" "}
          <${ManualLink} page="operate/console.md">About the console<//>
        <//>`
      }
      <${ErrorBoundary} key=${view.section}>${view.content}<//>
    </main>
  `;
}

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
try {
  await loadConfig();
  render(html`<${App} />`, root);
} catch (error) {
  render(
    html`<main>
      <h1>The console could not start</h1>
      <${ErrorNotice} error=${error} />
      <p><button type="button" onClick=${() => location.reload()}>Reload</button></p>
    </main>`,
    root,
  );
}
