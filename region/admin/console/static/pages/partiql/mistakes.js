// Finds the cause of a statement's error, which DynamoDB's messages rarely name. Only the node
// decides whether a statement is valid.

import { ApiError } from "../../lib/api.js";
import { invisibleWarning } from "../../lib/invisible.js";
import { quote, truncate } from "../../lib/item.js";
import { is, tablePosition, tokenize, unquoted } from "./tokens.js";

/** @import { Token } from "./tokens.js" */
/** @typedef {{message: string, start: number, end: number}} Mistake */

const reserved =
  "SELECT FROM WHERE AND OR NOT IN BETWEEN IS NULL MISSING TRUE FALSE ORDER BY SET REMOVE RETURNING AS INSERT INTO VALUE UPDATE DELETE";
const comparisons = "= <> != < <= > >=";
const curly = /[‘’‚‛“”„‟«»´]/;
const straightQuotes = `Use straight quotes: ' around a string, and " around a name.`;
const closers = new Map(Object.entries({ "(": ")", "[": "]", "{": "}", "<<": ">>" }));

/** @type {(first: Token, message: string, last?: Token) => Mistake} */
const at = (first, message, last = first) => ({ message, start: first.start, end: last.end });

/** @param {Token | undefined} token */
const isName = (token) => token?.kind === "name" || (token?.kind === "word" && !is(token, reserved));

/** @param {Token | undefined} token */
const endsOperand = (token) =>
  isName(token) || token?.kind === "string" || token?.kind === "number" || is(token, ") ]");

/**
 * Returns the advice to quote the name that begins at a token and ends before white space or punctuation.
 * @param {Token[]} tokens
 * @param {number} first
 * @param {string} joiners the symbols that belong to the name
 */
function needsQuotes(tokens, first, joiners) {
  /** @param {Token} token */
  const belongs = (token) => ["word", "number", "other"].includes(token.kind) || is(token, joiners);
  let end = first + 1;
  while (tokens[end]?.start === tokens[end - 1].end && belongs(tokens[end])) end++;
  const parts = tokens.slice(first, end);
  return at(tokens[first], `This name needs double quotes: "${parts.map(({ text }) => text).join("")}".`, parts.at(-1));
}

/**
 * Finds what the lexer refuses. The tokens after it mean nothing.
 * @param {Token[]} tokens
 */
function badCharacter(tokens) {
  const i = tokens.findIndex(({ kind }) => kind === "open" || kind === "other");
  if (i < 0) return undefined;
  const { kind, text, start } = tokens[i];
  /** @param {string} message */
  const here = (message) => at(tokens[i], message);
  if (text.startsWith("/*")) return here("This comment is not closed. End it with */.");
  if (kind === "open" && curly.test(text)) return here(`A curly quote does not close this quote. ${straightQuotes}`);
  if (kind === "open") return here(`This quote is not closed. For a quote within quotes, write two: 'O''Brien'.`);
  if (curly.test(text)) return here(`This is a curly quote. ${straightQuotes}`);
  if (text === "`") return here(`Backticks are not quotes. ${straightQuotes}`);
  if (text === "#")
    return here("PartiQL has no #name placeholders. Write the name in double quotes. A comment begins with --.");
  if (/[&|!]/.test(text)) return here("Write AND, OR and NOT as words.");
  if (/[\p{L}@]/u.test(text)) {
    return needsQuotes(tokens, tokens[i - 1]?.kind === "word" && tokens[i - 1].end === start ? i - 1 : i, "-");
  }
  const code = `U+${text.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`;
  return here(`The ${/[\p{C}\p{Z}]/u.test(text) ? "invisible " : ""}character ${code} is allowed only within quotes.`);
}

/**
 * Finds what SQL or DynamoDB's expressions have, and its PartiQL lacks.
 * @param {Token[]} tokens
 * @param {number} i
 */
function unsupported(tokens, i) {
  const [previous, token, next] = [tokens[i - 1], tokens[i], tokens[i + 1]];
  const word = token.text.toUpperCase();
  if (is(token, "LIMIT OFFSET TOP") && next?.kind === "number") {
    return at(token, `DynamoDB's PartiQL has no ${word}. Remove it: the results come in pages.`, next);
  }
  if (is(token, "LIKE ILIKE") && next?.kind === "string") {
    return at(token, `DynamoDB's PartiQL has no ${word}. Use begins_with(name, 'text') or contains(name, 'text').`);
  }
  const clause =
    (is(token, "GROUP") && is(next, "BY")) ||
    (is(token, "JOIN HAVING UNION") && endsOperand(previous)) ||
    (is(token, "DISTINCT") && isName(next)) ||
    (is(token, "COUNT SUM AVG MIN MAX") && is(next, "("));
  if (clause) return at(token, `DynamoDB's PartiQL has no ${word === "GROUP" ? "GROUP BY" : word}.`);
  if (is(tokens[0], "INSERT") && is(token, "VALUES")) return at(token, "Write VALUE and one item: VALUE {'id': 1}.");
  if (is(token, "=") && is(next, "=")) return at(token, "Compare with a single =.", next);
  if (is(token, "?") || (is(token, ":") && is(previous, `${comparisons} , ( BETWEEN AND`))) {
    return at(token, "The console sends no parameters. Write the value in the statement.");
  }
  if (is(token, ";") && next) return at(next, "Run one statement at a time.");
  if (is(token, ",") && (!next || is(next, "FROM WHERE ) ] } >>"))) return at(token, "Nothing follows this comma.");
  return undefined;
}

/**
 * Finds a name or a string without its quotes.
 * @param {Token[]} tokens
 * @param {number} i
 */
function misquoted(tokens, i) {
  const [previous, token, next] = [tokens[i - 1], tokens[i], tokens[i + 1]];
  const table = i === tablePosition(tokens);
  const startsName = table || is(previous, "SELECT WHERE AND OR NOT SET REMOVE BY , .");
  const joined = next?.start === token.end;
  if (table && token.kind === "string") return at(token, "A table's name takes double quotes.");
  if (isName(token) && is(previous, "{ ,") && is(next, ":")) {
    return at(token, `Within { }, names and strings take single quotes: '${unquoted(token)}'.`);
  }
  if (token.kind === "name" && is(previous, ":")) return at(token, "A string takes single quotes.");
  const hyphen = token.kind === "word" && !is(token, reserved) && is(next, "-");
  const digit = token.kind === "number" && next?.kind === "word" && !is(next, reserved);
  if (startsName && joined && (hyphen || digit)) return needsQuotes(tokens, i, table ? "- ." : "-");
  const keyword = is(token, reserved) && !is(token, "NULL TRUE FALSE MISSING");
  const misplaced = table || is(previous, ".") || is(next, `${comparisons} , FROM IS`);
  if (keyword && misplaced && (startsName || is(previous, "("))) {
    return at(token, `${token.text} is a keyword. As a name, it needs double quotes: "${token.text}".`);
  }
  return undefined;
}

/** @param {Token[]} tokens */
function unbalanced(tokens) {
  /** @type {Token[]} */
  const open = [];
  for (const token of tokens) {
    if (closers.has(token.text)) open.push(token);
    else if (is(token, ") ] } >>")) {
      const opener = open.at(-1);
      if (!opener) return at(token, `This ${token.text} closes nothing.`);
      if (closers.get(opener.text) !== token.text) break;
      open.pop();
    }
  }
  const last = open.at(-1);
  return last && at(last, `This ${last.text} is not closed by ${closers.get(last.text)}.`);
}

/**
 * Finds a part that is missing.
 * @param {Token[]} tokens
 */
function incomplete(tokens) {
  const [first, last] = [tokens[0], tokens[tokens.length - 1]];
  if (!is(first, "SELECT INSERT UPDATE DELETE EXISTS FROM")) {
    return at(first, "A statement begins with SELECT, INSERT, UPDATE or DELETE.");
  }
  if (is(first, "SELECT DELETE") && !tokens.some((token) => is(token, "FROM"))) {
    return at(first, `${first.text.toUpperCase()} needs FROM and a table.`);
  }
  if (is(last, `${comparisons} FROM WHERE AND OR NOT SET BY IN BETWEEN`))
    return at(last, "The statement ends too early.");
  const i = tokens.findIndex(
    (token, i) => is(tokens[i - 1], "SELECT WHERE AND OR SET ,") && isName(token) && isName(tokens[i + 1]),
  );
  if (i < 0) return undefined;
  return at(
    tokens[i],
    "A comma or an operator is missing here, or a name with a space needs double quotes.",
    tokens[i + 1],
  );
}

/**
 * Returns the cause of an error, if it is a known mistake.
 * @param {string} statement
 * @param {unknown} error
 * @returns {Mistake | undefined}
 */
export function findMistake(statement, error) {
  const tokens = tokenize(statement);
  // The node also refuses a statement for its length, and the search below is quadratic.
  if (!(error instanceof ApiError) || tokens.length === 0 || statement.length > 8192) return undefined;
  const table = tablePosition(tokens);
  if (error.code === "ResourceNotFoundException" && tokens[table]?.kind === "word" && is(tokens[table + 1], ".")) {
    const mistake = needsQuotes(tokens, table, "- .");
    return {
      ...mistake,
      message: "The dot selects an index. If it is part of the table's name, put that in double quotes.",
    };
  }
  if (error.code !== "ValidationException") return undefined;
  /** @param {(tokens: Token[], i: number) => Mistake | undefined} find */
  const first = (find) => tokens.map((_, i) => find(tokens, i)).find(Boolean);
  return badCharacter(tokens) ?? first(unsupported) ?? first(misquoted) ?? unbalanced(tokens) ?? incomplete(tokens);
}

/**
 * Returns warnings about what is valid, but probably not meant.
 * @param {string} statement
 * @returns {string[]}
 */
export function warningsOf(statement) {
  const tokens = tokenize(statement);
  const warnings = tokens.flatMap((token, i) => {
    if (isName(token) && is(tokens[i - 1], comparisons) && !is(tokens[i + 1], "+ - . [ (")) {
      return `${truncate(token.text, 40)} is read as the name of an attribute. A string takes single quotes.`;
    }
    const warning = token.kind !== "open" && invisibleWarning(unquoted(token));
    return warning ? `${quote(truncate(unquoted(token), 40))}: ${warning}` : [];
  });
  return [...new Set(warnings)].slice(0, 3);
}
