// Splits a statement into tokens, by the rules of the node's lexer in storage/expr/partiql.

/**
 * A name is in double quotes, and a string in single quotes. An open token is a quote or a comment that does not end.
 * @typedef {{kind: string, text: string, start: number, end: number}} Token
 */

const kinds = {
  blank: /[ \t\r\n\f\v]+|--[^\n]*|\/\*.*?\*\//,
  string: /'(?:[^']|'')*'(?!')/,
  name: /"(?:[^"]|"")*"(?!")/,
  open: /(?:['"]|\/\*).*/,
  number: /(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?/,
  word: /[A-Za-z_$][\w$]*/,
  symbol: /<<|>>|<>|!=|<=|>=|[=<>()[\]{},.:*+\-?;]/,
  other: /./,
};
const names = Object.keys(kinds);
const pattern = new RegExp(
  Object.values(kinds)
    .map(({ source }) => `(${source})`)
    .join("|"),
  "gsu",
);

/**
 * Returns the tokens, without white space and comments.
 * @param {string} statement
 * @returns {Token[]}
 */
export function tokenize(statement) {
  return [...statement.matchAll(pattern)]
    .map((match) => {
      const kind = names[match.slice(1).findIndex((group) => group !== undefined)];
      return { kind, text: match[0], start: match.index, end: match.index + match[0].length };
    })
    .filter(({ kind }) => kind !== "blank");
}

/**
 * Reports whether a token is one of these keywords, in upper case, or symbols.
 * @param {Token | undefined} token
 * @param {string} texts separated by spaces
 */
export const is = (token, texts) => !!token && texts.split(" ").includes(token.text.toUpperCase());

/**
 * Returns a token's text without its quotes.
 * @param {Token} token
 */
export function unquoted({ kind, text }) {
  return kind === "string" || kind === "name" ? text.slice(1, -1).replaceAll(text[0] + text[0], text[0]) : text;
}

/**
 * Returns the position of the token that names the table, or -1.
 * @param {Token[]} tokens
 */
export function tablePosition(tokens) {
  const keyword = tokens.findIndex((token) => is(token, "FROM INTO UPDATE"));
  return keyword >= 0 && keyword + 1 < tokens.length ? keyword + 1 : -1;
}
