const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const fractional = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });
const small = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 2 });

/** @param {number} n */
export function count(n) {
  const size = Math.abs(n);
  return (size < 1 ? small : size < 100 ? fractional : whole).format(n);
}

/**
 * @param {number} n
 * @param {string} noun in the singular, with a regular plural
 */
export function plural(n, noun) {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/** @param {number} n */
export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  return `${count(n / 1024 ** power)} ${units[power]}`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 999.5) {
    return `${count(ms)} ms`;
  }
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) {
    return `${count(ms / 1000)} s`;
  }
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  const [major, rest, unit] =
    hours >= 24
      ? [`${Math.floor(hours / 24)} d`, hours % 24, "h"]
      : hours >= 1
        ? [`${hours} h`, minutes % 60, "min"]
        : [`${minutes} min`, seconds % 60, "s"];
  return rest ? `${major} ${rest} ${unit}` : major;
}

/**
 * Formats a moment in the browser's time zone, as in "2025-03-01 14:05:09 UTC+01:00". The offset
 * is left out if it is zero. Backups are listed and restored in UTC, so any other zone is named.
 * @param {Date | string | number} value a number is milliseconds since the epoch
 */
export function time(value) {
  const date = new Date(value);
  if (Number.isNaN(date.getTime())) {
    return "–";
  }
  const offset = -date.getTimezoneOffset() * 60_000;
  const local = new Date(date.getTime() + offset).toISOString().slice(0, 19).replace("T", " ");
  const zone = `UTC${offset > 0 ? "+" : "-"}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}`;
  return offset === 0 ? local : `${local} ${zone}`;
}

/** @param {number} fraction from 0 to 1 */
export function percent(fraction) {
  // Only what is complete is called 100%.
  const value = fraction < 1 ? Math.min(fraction * 100, 99) : fraction * 100;
  return `${(value < 10 ? fractional : whole).format(value)}%`;
}
