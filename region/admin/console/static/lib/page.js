import { useLoad } from "./load.js";
import { html } from "./preact.js";
import { ErrorBoundary, Notice } from "./ui.js";

/**
 * Renders the component of pages/NAME. It is imported on first use, so a page that fails to load
 * does not affect the others.
 * @param {{name: string, props: object}} props
 */
export function Page({ name, props }) {
  const { data: module, error } = useLoad(() => import(`../pages/${name}/index.js`), [name]);
  if (error) {
    // Browsers remember a failed import until the document is reloaded.
    return html`<${Notice} tone="bad">
      <p>This page could not be loaded: ${error.message}</p>
      <button type="button" onClick=${() => location.reload()}>Reload</button>
    <//>`;
  }
  if (!module) {
    return html`<p class="muted loading" aria-busy="true">Loading…</p>`;
  }
  return html`<${ErrorBoundary} key=${name}><${module.default} ...${props} /><//>`;
}
