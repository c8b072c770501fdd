// Signed calls to the node that served the console. Nothing is retried here: a write whose
// response was lost may have been applied.

import { expireSession, session } from "./session.js";
import { canonicalQuery, sign } from "./sigv4.js";

/** @typedef {import("./sigv4.js").Credentials} Credentials */
/** @typedef {{region?: string, signal?: AbortSignal}} CallOptions */
/** @typedef {ReturnType<typeof JSON.parse>} Json unchecked: the caller states the type that it expects */

/** The node's settings. They are loaded before any page renders. */
export const config = {
  region: "",
  node: "",
  account: "",
  version: "",
  signIn: false,
  /** @type {string[]} */
  regions: [],
  /** @type {Record<string, string>} the origins of regions' consoles, as far as the node knows them */
  urls: {},
  routing: false,
  apiRefusal: "",
};

/** A node that accepts any credentials still routes by the region of the signature. */
const anonymous = { accessKeyId: "console", secretAccessKey: "console" };

/** The errors that mean bad credentials, under their names in DynamoDB and in STS. */
const credentialErrors = new Set([
  "ExpiredTokenException",
  "InvalidClientTokenId",
  "InvalidSignatureException",
  "SignatureDoesNotMatch",
  "UnrecognizedClientException",
]);

let clockOffset = 0;

/** A failed call. Its status is 0 if no response arrived. */
export class ApiError extends Error {
  /**
   * @param {string} code
   * @param {string} message
   * @param {number} [status]
   * @param {Json} [body]
   */
  constructor(code, message, status = 0, body = undefined) {
    super(message);
    this.name = "ApiError";
    this.code = code;
    this.status = status;
    this.denied = status === 403 || code.startsWith("AccessDenied");
    this.body = body;
  }
}

/**
 * Reports whether an error means that the credentials are not valid. A signature with the wrong
 * time does not: the response that refused it has corrected the clock.
 * @param {unknown} error
 * @returns {error is ApiError}
 */
export function rejectsCredentials(error) {
  return (
    error instanceof ApiError &&
    credentialErrors.has(error.code) &&
    !/^Signature (expired|not yet current)/.test(error.message)
  );
}

/** Returns the node's time in milliseconds. The browser's clock may be wrong. */
export function now() {
  return Date.now() + clockOffset;
}

/**
 * @param {URL | string} url
 * @param {RequestInit} init
 * @param {boolean} [writes] whether the request may change something
 * @returns {Promise<{response: Response, text: string}>}
 */
async function exchange(url, init, writes) {
  try {
    const response = await fetch(url, { ...init, cache: "no-store", redirect: "error" });
    // The header is rounded down to a second, so a small difference means nothing.
    const offset = Date.parse(response.headers.get("Date") ?? "") - Date.now();
    if (!Number.isNaN(offset)) {
      clockOffset = Math.abs(offset) > 5000 ? offset : 0;
    }
    return { response, text: await response.text() };
  } catch (error) {
    if (init.signal?.aborted && init.signal.reason?.name !== "TimeoutError") {
      throw error;
    }
    const doubt = writes ? " The request may or may not have been applied." : "";
    throw new ApiError("NetworkError", `The node did not answer.${doubt}`);
  }
}

/** The entities that the node's XML encoder writes. */
const entities = new Map([
  ["&lt;", "<"],
  ["&gt;", ">"],
  ["&amp;", "&"],
  ["&#34;", '"'],
  ["&#39;", "'"],
  ["&#x9;", "\t"],
  ["&#xA;", "\n"],
  ["&#xD;", "\r"],
]);

/**
 * Returns the text of an element in a response of STS or IAM. The Content-Security-Policy rules out DOMParser.
 * @param {string} xml
 * @param {string} name
 */
export function xmlField(xml, name) {
  const text = new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1] ?? "";
  return text.replace(/&[#\w]+;/g, (entity) => entities.get(entity) ?? entity);
}

/**
 * Reads an error in any of the node's formats: JSON, the XML of STS and IAM, or an operator route's text.
 * @param {Response} response
 * @param {string} text
 */
function errorOf({ status, statusText, headers }, text) {
  const type = headers.get("Content-Type") ?? "";
  if (type.includes("xml")) {
    return new ApiError(xmlField(text, "Code"), xmlField(text, "Message"), status, text);
  }
  const fallback = statusText.replaceAll(" ", "") || `HTTP${status}`;
  if (type.includes("json")) {
    try {
      const body = JSON.parse(text);
      const code = body.__type?.split("#").pop() ?? fallback;
      return new ApiError(code, body.message ?? body.Message ?? body.error ?? code, status, body);
    } catch {
      // A proxy's malformed response is shown as text.
    }
  }
  const [, code, message] = /^(\w+Exception): (.*)/s.exec(text) ?? [];
  return new ApiError(code ?? fallback, (message ?? text).trim() || fallback, status, text);
}

/**
 * @param {import("./sigv4.js").Request} request
 * @param {CallOptions & {service: string, credentials?: Credentials, writes?: boolean}} options
 * @returns {Promise<Json>}
 */
async function send(request, { service, region = config.region, signal, credentials, writes }) {
  const user = config.signIn && !credentials ? session() : undefined;
  const time = now();
  const headers = sign(
    { ...request, headers: { ...request.headers, "roundtable-client": "console" } },
    { credentials: credentials ?? user?.credentials ?? anonymous, region, service, time },
  );
  const init = { method: request.method, headers, body: request.body || null, signal };
  const { response, text } = await exchange(request.url, init, writes);
  if (response.ok) {
    return text && response.headers.get("Content-Type")?.includes("json") ? JSON.parse(text) : text;
  }
  const error = errorOf(response, text);
  // Another region may not know a key that is valid here.
  if (user && user === session() && region === config.region && rejectsCredentials(error)) {
    expireSession();
  }
  throw error;
}

/**
 * @param {string} service its name in a signature
 * @param {string} prefix of its targets
 * @param {string} version of the JSON protocol
 * @returns {(operation: string, input?: object, options?: CallOptions) => Promise<Json>}
 */
function client(service, prefix, version) {
  return (operation, input = {}, options = {}) => {
    const headers = { "content-type": `application/x-amz-json-${version}`, "x-amz-target": `${prefix}.${operation}` };
    const url = new URL("/console/api", location.origin);
    const writes = !/^(Describe|List|Get|BatchGet|TransactGet|Query|Scan|Search)/.test(operation);
    return send({ method: "POST", url, headers, body: JSON.stringify(input) }, { ...options, service, writes });
  };
}

export const dynamodb = client("dynamodb", "DynamoDB_20120810", "1.0");
export const streams = client("dynamodb", "DynamoDBStreams_20120810", "1.0");
export const cloudwatch = client("monitoring", "GraniteServiceVersion20100801", "1.0");

/**
 * Calls an operator route of this region. Undefined query values are left out, and a body that is
 * not a string is sent as JSON.
 * @param {string} method
 * @param {string} path already escaped, without a query
 * @param {{query?: URLSearchParams | Record<string, string | number | boolean | undefined>, body?: unknown, signal?: AbortSignal,
 *   credentials?: Credentials}} [options] credentials replace those of the signed-in user
 * @returns {Promise<Json>} parsed JSON, or text
 */
export function operator(method, path, { query = {}, body, signal, credentials } = {}) {
  const url = new URL(location.origin);
  url.pathname = path;
  const parameters = query instanceof URLSearchParams ? [...query] : Object.entries(query);
  url.search = canonicalQuery(
    parameters.filter(([, value]) => value !== undefined).map(([name, value]) => [name, String(value)]),
  );
  const json = body !== undefined && typeof body !== "string";
  return send(
    {
      method,
      url,
      headers: json ? { "content-type": "application/json" } : {},
      body: json ? JSON.stringify(body) : String(body ?? ""),
    },
    { service: "roundtable", signal, credentials, writes: method !== "GET" },
  );
}

/**
 * Returns a request of the Query protocol.
 * @param {Record<string, string>} parameters
 */
function formRequest(parameters) {
  return {
    method: "POST",
    url: new URL("/console/api", location.origin),
    headers: { "content-type": "application/x-www-form-urlencoded" },
    body: new URLSearchParams(parameters).toString(),
  };
}

/**
 * @param {string} action
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} [signal]
 * @returns {Promise<string>} XML
 */
export function iam(action, parameters, signal) {
  const request = formRequest({ Action: action, Version: "2010-05-08", ...parameters });
  return send(request, { service: "iam", signal, writes: !/^(List|Get)/.test(action) });
}

/**
 * Checks credentials with STS and returns the ARN of their user.
 * @param {Credentials} credentials
 * @param {AbortSignal} [signal]
 */
export async function callerIdentity(credentials, signal) {
  const request = formRequest({ Action: "GetCallerIdentity", Version: "2011-06-15" });
  return xmlField(await send(request, { service: "sts", credentials, signal }), "Arn");
}

/** Fills config, and learns the node's time for the first signature. */
export async function loadConfig() {
  const { response, text } = await exchange("/console/config", {});
  if (!response.ok) {
    throw errorOf(response, text);
  }
  Object.assign(config, JSON.parse(text));
}
