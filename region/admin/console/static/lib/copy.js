// Copies text to the clipboard.

import { html, useEffect, useState } from "./preact.js";

/**
 * Browsers withhold navigator.clipboard on plain HTTP, where the older copy command still works.
 * @param {string} text
 * @returns {Promise<boolean>} whether the text was copied
 */
async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    let copied = false;
    /** @param {ClipboardEvent} event */
    const fill = (event) => {
      event.preventDefault();
      event.clipboardData?.setData("text/plain", text);
      copied = !!event.clipboardData;
    };
    document.addEventListener("copy", fill);
    const allowed = document.execCommand("copy");
    document.removeEventListener("copy", fill);
    return allowed && copied;
  }
}

/**
 * Reports the outcome beside the button, because a dialog would cover a toast.
 * @param {{text: () => string, label?: string, onCopied?: () => void, children: import("./preact.js").Children}} props
 */
export function CopyButton({ text, label, onCopied, children }) {
  const [outcome, setOutcome] = useState(/** @type {{copied: boolean} | undefined} */ (undefined));
  useEffect(() => {
    if (!outcome?.copied) return;
    const timer = setTimeout(() => setOutcome(undefined), 3000);
    return () => clearTimeout(timer);
  }, [outcome]);
  const copy = async () => {
    const copied = await copyText(text());
    setOutcome({ copied });
    if (copied) onCopied?.();
  };
  const message = outcome?.copied ? "Copied." : "The browser does not allow copying. Select the text instead.";
  return html`<button type="button" aria-label=${label} onClick=${copy}>${children}</button>${" "}
    <span class="muted" role="status">${outcome && message}</span>`;
}
