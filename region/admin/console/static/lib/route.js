// Routes are in the URL's fragment, so they never reach the server.

/**
 * @param {string} name
 * @param {string} [tab]
 * @param {URLSearchParams | Record<string, string>} [query]
 */
export function tableHref(name, tab = "details", query = {}) {
  const search = new URLSearchParams(query).toString();
  return `#/tables/${encodeURIComponent(name)}/${tab}${search && `?${search}`}`;
}

/** @param {string} name */
export function userHref(name) {
  return `#/users/${encodeURIComponent(name)}`;
}

/** @param {string} href such as "#/tables" */
export function navigate(href) {
  location.hash = href;
}

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** @typedef {{path: string[], query: URLSearchParams}} Route */

/**
 * @param {string} hash
 * @returns {Route}
 */
export function parseRoute(hash) {
  const [path = "", ...query] = hash.slice(1).split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query.join("?")) };
}
