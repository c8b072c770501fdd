// Characters that are legal in a name or a value, but that a reader cannot see.

import { escapeAll } from "./preact.js";

/**
 * Matches a whole emoji, whose joiners, selectors and tags belong to it, or else captures one invisible character.
 * A space is visible only between other characters.
 */
const pattern =
  /[#*0-9]\ufe0f?\u20e3|\u{1f3f4}[\u{e0020}-\u{e007e}]+\u{e007f}|\p{ExtPict}(?:[\ufe0e\ufe0f\p{EMod}]|\u200d\p{ExtPict})*|([\p{White_Space}\p{Cc}\p{DI}])/gu;

const names = new Map([
  [" ", "a space"],
  ["\t", "a tab"],
  ["\n", "a line feed"],
  ["\r", "a carriage return"],
]);

/** @param {string} character */
const codePoint = (character) => `U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`;

/** @param {string} character */
function describe(character) {
  const kind = /[\u00a0\u2007\u202f]/.test(character)
    ? "a no-break space"
    : /\p{Cc}/u.test(character)
      ? "a control character"
      : /\p{White_Space}/u.test(character)
        ? "an unusual space"
        : "a zero-width character";
  return names.get(character) ?? `${kind} (${codePoint(character)})`;
}

/**
 * Lists the invisible characters of text. The edge of one is "begins" or "ends" if nothing visible precedes or follows it.
 * @param {string} text
 */
function findInvisible(text) {
  const found = [...text.matchAll(pattern)]
    .filter((match) => match[1])
    .map((match) => ({ character: match[0], index: match.index, edge: "" }));
  let end = text.length;
  for (const one of [...found].reverse()) {
    if (one.index + one.character.length !== end) {
      break;
    }
    one.edge = "ends";
    end = one.index;
  }
  let start = 0;
  for (const one of found) {
    if (one.index !== start || one.edge) {
      break;
    }
    one.edge = "begins";
    start += one.character.length;
  }
  return found.filter(({ character, edge }) => edge || character !== " ");
}

/**
 * @param {string} text
 * @param {(character: string, edge: string) => string} replacement
 */
function replaceInvisible(text, replacement) {
  let result = "";
  let from = 0;
  for (const { character, index, edge } of findInvisible(text)) {
    result += text.slice(from, index) + replacement(character, edge);
    from = index + character.length;
  }
  return result + text.slice(from);
}

/**
 * Returns a sentence such as "This ends with a space.", or "" if every character of text can be seen.
 * @param {string} text
 */
export function invisibleWarning(text) {
  const found = findInvisible(text);
  const phrases = [
    { verb: "begins with", one: found.find(({ edge }) => edge === "begins") },
    { verb: "contains", one: found.find(({ edge }) => !edge) },
    { verb: "ends with", one: found.filter(({ edge }) => edge === "ends").at(-1) },
  ].flatMap(({ verb, one }) => (one ? [`${verb} ${describe(one.character)}`] : []));
  return phrases.length ? `This ${new Intl.ListFormat("en").format(phrases)}.` : "";
}

/**
 * Returns the text that a reader sees: white space between words becomes a space, and the other invisible characters are removed.
 * @param {string} text
 */
export const removeInvisible = (text) =>
  replaceInvisible(text, (character, edge) => (!edge && /\p{White_Space}/u.test(character) ? " " : ""));

/**
 * Returns text for display, with a mark for an outer space and the escapes of JSON for other invisible characters: "id␣", "id\u200b".
 * @param {string} text
 */
export const showInvisible = (text) =>
  replaceInvisible(text, (character) => (character === " " ? "␣" : escapeAll(character)));
