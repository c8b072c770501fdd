import { html } from "../../lib/preact.js";

/**
 * A number beside a bar. The bar adds no information, so screen readers skip it.
 * @param {{fraction: number, text: string}} props
 */
export function Bar({ fraction, text }) {
  return html`<span class="load-bar">
    <span>${text}</span><span class="load-bar-track" aria-hidden="true"><span style=${{ width: `${100 * fraction}%` }}></span></span>
  </span>`;
}
