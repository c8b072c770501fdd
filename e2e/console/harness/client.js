// A signed API client for fixtures and checks. It shares no code with the console's.
import { createHash, createHmac } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

/** The limit of every wait, in milliseconds. It is generous because CI shares its cores. */
export const timeout = Number(process.env.CONSOLE_TIMEOUT ?? 90_000);

/**
 * Calls check until it returns a truthy value without throwing, and returns that value.
 * @template T
 * @param {() => T | Promise<T>} check
 * @param {string} [what]
 * @returns {Promise<T>}
 */
export async function eventually(check, what = String(check)) {
  const deadline = Date.now() + timeout;
  for (;;) {
    let cause;
    try {
      const value = await check();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`, { cause });
    await sleep(50);
  }
}

/** @typedef {{accessKeyId: string, secretAccessKey: string}} Credentials */

/** @param {string} text */
const sha256 = (text) => createHash("sha256").update(text).digest("hex");
/** @param {string | Buffer} key @param {string} text */
const hmac = (key, text) => createHmac("sha256", key).update(text).digest();
/** @param {string} text */
const uriEncode = (text) =>
  encodeURIComponent(text).replace(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);

export class Client {
  /** @param {{api: string, url: string, region: string, credentials: Credentials}} target */
  constructor({ api, url, region, credentials }) {
    this.api = api;
    /** The origin of the console and of the operator routes. */
    this.url = url;
    this.region = region;
    this.credentials = credentials;
  }

  /** Throws an Error with `code` and `status`. @param {string} operation @param {object} input */
  dynamodb(operation, input = {}) {
    return this.call("dynamodb", `DynamoDB_20120810.${operation}`, input);
  }

  /** @param {string} operation @param {object} input */
  streams(operation, input = {}) {
    return this.call("dynamodb", `DynamoDBStreams_20120810.${operation}`, input);
  }

  /** Returns the response's XML. @param {string} action @param {Record<string, string>} parameters */
  iam(action, parameters = {}) {
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    const form = new URLSearchParams({ Action: action, Version: "2010-05-08", ...parameters });
    return this.send("iam", "POST", new URL(this.api), headers, form.toString());
  }

  /** @param {string} service @param {string} target @param {object} input @param {string} version */
  call(service, target, input, version = "1.0") {
    const headers = { "content-type": `application/x-amz-json-${version}`, "x-amz-target": target };
    return this.send(service, "POST", new URL(this.api), headers, JSON.stringify(input));
  }

  /** @param {string} method @param {string} path with its query @param {object} [body] */
  operator(method, path, body) {
    const headers = { "content-type": "application/json" };
    return this.send("roundtable", method, new URL(path, this.url), headers, body && JSON.stringify(body));
  }

  /**
   * Creates a table and waits until it is ACTIVE. Its key is the string `pk` unless input has another.
   * @param {string} name @param {object} input
   */
  async createTable(name, input = {}) {
    await this.dynamodb("CreateTable", {
      TableName: name,
      BillingMode: "PAY_PER_REQUEST",
      AttributeDefinitions: [{ AttributeName: "pk", AttributeType: "S" }],
      KeySchema: [{ AttributeName: "pk", KeyType: "HASH" }],
      ...input,
    });
    return this.activeTable(name);
  }

  /** Waits until a table and its replicas are ACTIVE, and returns its description. @param {string} name */
  activeTable(name) {
    return eventually(async () => {
      const { Table } = await this.dynamodb("DescribeTable", { TableName: name });
      const statuses = [Table.TableStatus, ...(Table.Replicas ?? []).map((replica) => replica.ReplicaStatus)];
      return statuses.every((status) => status === "ACTIVE") && Table;
    }, `table ${name} to be ACTIVE in ${this.region}`);
  }

  /** Adds a replica in the region of another client. @param {string} name @param {Client} other */
  async addReplica(name, other) {
    const input = { TableName: name, ReplicaUpdates: [{ Create: { RegionName: other.region } }] };
    await this.dynamodb("UpdateTable", input);
    await other.activeTable(name);
    return this.activeTable(name);
  }

  /**
   * @param {string} service @param {string} method @param {URL} url
   * @param {Record<string, string>} headers @param {string} [body]
   */
  async send(service, method, url, headers, body) {
    const response = await fetch(url, {
      method,
      body,
      headers: this.sign(service, method, url, headers, body ?? ""),
      redirect: "error",
      signal: AbortSignal.timeout(timeout),
    });
    const text = await response.text();
    const result = text && response.headers.get("content-type")?.includes("json") ? JSON.parse(text) : text;
    if (response.ok) return result;
    const error = new Error(`${headers["x-amz-target"] ?? url.pathname}: ${response.status} ${text}`);
    throw Object.assign(error, { status: response.status, code: result.__type?.split("#").pop() });
  }

  /**
   * @param {string} service @param {string} method @param {URL} url
   * @param {Record<string, string>} headers @param {string} body
   */
  sign(service, method, url, headers, body) {
    const date = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
    const scope = [date.slice(0, 8), this.region, service, "aws4_request"];
    const query = [...url.searchParams].map((pair) => pair.map(uriEncode).join("=")).sort();
    const path = url.pathname.split("/").map(uriEncode).join("/");
    const all = { ...headers, host: url.host, "x-amz-date": date };
    const names = Object.keys(all).sort();
    const signed = names.map((name) => `${name}:${all[name]}\n`).join("");
    const canonical = [method, path, query.join("&"), signed, names.join(";"), sha256(body)].join("\n");
    const key = scope.reduce(hmac, `AWS4${this.credentials.secretAccessKey}`);
    const signature = hmac(key, ["AWS4-HMAC-SHA256", date, scope.join("/"), sha256(canonical)].join("\n"));
    const authorization = [
      `AWS4-HMAC-SHA256 Credential=${this.credentials.accessKeyId}/${scope.join("/")}`,
      `SignedHeaders=${names.join(";")}`,
      `Signature=${signature.toString("hex")}`,
    ].join(", ");
    return { ...headers, "x-amz-date": date, authorization };
  }
}
