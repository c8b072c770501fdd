// Times of backups. Each is shown with its time zone, because a restore depends on it.

/** @typedef {"UTC" | "local"} Zone */

export const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * Returns the value of a datetime-local input, rounded down to a second.
 * @param {number} ms
 * @param {Zone} zone
 */
export function inputValue(ms, zone) {
  const offset = zone === "UTC" ? 0 : new Date(ms).getTimezoneOffset() * 60_000;
  return new Date(ms - offset).toISOString().slice(0, 19);
}

/**
 * Reads the value of a datetime-local input. It returns NaN for an incomplete one, and for a
 * local time that daylight saving skips.
 * @param {string} value
 * @param {Zone} zone
 */
export function parseInput(value, zone) {
  const ms = Date.parse(zone === "UTC" ? `${value}Z` : value);
  return Number.isFinite(ms) && inputValue(ms, zone).startsWith(value) ? ms : Number.NaN;
}

/** @param {number} ms */
export const utc = (ms) => `${inputValue(ms, "UTC").replace("T", " ")} UTC`;

/**
 * Like utc, but with the milliseconds if there are any.
 * @param {number} ms
 */
export const exactUTC = (ms) =>
  new Date(Math.round(ms))
    .toISOString()
    .replace("T", " ")
    .replace(/(\.000)?Z$/, " UTC");
