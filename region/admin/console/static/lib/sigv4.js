// AWS Signature Version 4. WebCrypto is not used because browsers withhold it on plain HTTP.

import { hmac } from "../vendor/noble-hashes-hmac.js";
import { sha256 } from "../vendor/noble-hashes-sha2.js";
import { bytesToHex, utf8ToBytes } from "../vendor/noble-hashes-utils.js";

/** @typedef {{accessKeyId: string, secretAccessKey: string, sessionToken?: string}} Credentials */

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {URL} url its query must come from canonicalQuery
 * @property {Record<string, string>} headers with lowercase names
 * @property {string} body
 */

/**
 * Escapes all but the unreserved characters of RFC 3986.
 * @param {string} text
 */
function uriEncode(text) {
  return encodeURIComponent(text).replace(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** @param {string} text */
function digest(text) {
  return bytesToHex(sha256(utf8ToBytes(text)));
}

/** @param {[string, string][]} parameters with distinct names */
export function canonicalQuery(parameters) {
  return parameters
    .map(([name, value]) => ({ name: uriEncode(name), value: uriEncode(value) }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, value }) => `${name}=${value}`)
    .join("&");
}

/**
 * Returns the headers to send: the request's own and those of the signature.
 * @param {Request} request
 * @param {{credentials: Credentials, region: string, service: string, time: number}} signer
 * @returns {Record<string, string>}
 */
export function sign({ method, url, headers, body }, { credentials, region, service, time }) {
  const date = new Date(time).toISOString().replace(/[-:]|\.\d+/g, "");
  /** @type {Record<string, string>} */
  const sent = { ...headers, "x-amz-date": date };
  if (credentials.sessionToken) {
    sent["x-amz-security-token"] = credentials.sessionToken;
  }
  /** @type {Record<string, string>} */
  const signed = { ...sent, host: url.host };
  const names = Object.keys(signed).sort();
  const canonical = [
    method,
    url.pathname.split("/").map(uriEncode).join("/"),
    url.search.slice(1),
    ...names.map((name) => `${name}:${signed[name]}`),
    "",
    names.join(";"),
    digest(body),
  ].join("\n");

  const scope = [date.slice(0, 8), region, service, "aws4_request"];
  let mac = utf8ToBytes(`AWS4${credentials.secretAccessKey}`);
  for (const part of [...scope, ["AWS4-HMAC-SHA256", date, scope.join("/"), digest(canonical)].join("\n")]) {
    mac = hmac(sha256, mac, utf8ToBytes(part));
  }
  const credential = [credentials.accessKeyId, ...scope].join("/");
  sent.authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names.join(";")}, Signature=${bytesToHex(mac)}`;
  return sent;
}
