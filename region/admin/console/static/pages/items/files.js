// Turns items into files.

import { bytes, count } from "../../lib/format.js";
import { attributeOf } from "../../lib/item.js";

/** @import { AttributeValue, Item } from "../../lib/types.js" */

/** A file is put together in the tab's memory. Its size is counted as DynamoDB JSON. */
const maxItems = 100_000;
const maxBytes = 100 * 2 ** 20;
/** Items with different attributes make a CSV file far larger than their JSON. */
const maxCells = 20_000_000;

export const fileBound = `${count(maxItems)} items and ${bytes(maxBytes)}`;

/**
 * Returns attribute names without duplicates, keys first and the others sorted.
 * @param {Iterable<string>} names
 * @param {string[]} keys
 */
export function columnsOf(names, keys) {
  const present = new Set(names);
  return [...new Set([...keys.filter((name) => present.has(name)), ...[...present].sort()])];
}

/**
 * Returns a string, a number, a Boolean or base64 as it is, and any other value as DynamoDB JSON.
 * @param {AttributeValue} value
 */
export const exactText = (value) => value.S ?? value.N ?? value.B ?? JSON.stringify(value.BOOL ?? value);

/**
 * The places where a spreadsheet could see the start of a formula. One that expects another
 * delimiter ignores the quotes, and also starts a cell after a semicolon, a tab or a line break.
 */
const formulaStart = /(^|[;\t\r\n])(?=[\p{Zs}\p{Cf}"\0\v\f]*[=+\-@＝＋－＠])/gu;

/** @param {string} text */
const textCell = (text) => `"${text.replace(formulaStart, "$1'").replaceAll('"', '""')}"`;

/** @param {AttributeValue | undefined} value */
const valueCell = (value) => (value ? (value.N ?? textCell(exactText(value))) : "");

/** Collects the items of one file. It keeps them as JSON, which takes less memory than objects do. */
export class ItemFile {
  /** @type {string[]} */
  #lines = [];
  /** @type {Set<string>} */
  #names = new Set();
  #size = 0;

  get length() {
    return this.#lines.length;
  }

  /**
   * Throws if the file would exceed its bound.
   * @param {Item[]} items
   */
  add(items) {
    const lines = items.map((Item) => `${JSON.stringify({ Item })}\n`);
    this.#size += new TextEncoder().encode(lines.join("")).length;
    if (this.length + lines.length > maxItems || this.#size > maxBytes) {
      throw new Error(`A download holds at most ${fileBound}. Narrow the result, or use "roundtable export".`);
    }
    for (const line of lines) this.#lines.push(line);
    for (const name of items.flatMap((item) => Object.keys(item))) this.#names.add(name);
  }

  /** Returns the format of DynamoDB's exports, which "roundtable import" reads. */
  json() {
    return new Blob([this.#lines.join("")], { type: "application/json" });
  }

  /** @param {string[]} keys the first columns */
  csv(keys) {
    const names = columnsOf(this.#names, keys);
    if (names.length * this.length > maxCells) {
      throw new Error(`A CSV file holds at most ${count(maxCells)} cells. Choose DynamoDB JSON.`);
    }
    const rows = this.#lines.map((line) => {
      const { Item } = JSON.parse(line);
      return names.map((name) => valueCell(attributeOf(Item, name))).join(",");
    });
    // Excel reads UTF-8 only after a byte order mark.
    return new Blob(["\ufeff", [names.map(textCell).join(","), ...rows, ""].join("\r\n")], { type: "text/csv" });
  }
}
