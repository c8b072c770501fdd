// Starts `roundtable dev` and calls its control routes. types.d.ts documents the API.
// This is CommonJS, so that both `import` and Jest's `require` can load it.
// biome-ignore lint/suspicious/noRedundantUseStrict: CommonJS is not strict by default
"use strict";

const { spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const path = require("node:path");
const { text } = require("node:stream/consumers");
// A test's fake timers replace the globals, and later the module's properties, but not these.
const { setTimeout: sleep } = require("node:timers/promises");
const { setTimeout, clearTimeout } = require("node:timers");

/** @import * as api from "./types.js" */

const ACCESS_KEY = "test";
const DEFAULT_REGIONS = ["us-east-1", "eu-west-1"];
const POLL_MS = 10;
const REQUEST_MS = 120_000;
const STOP_MS = 10_000;
const TAIL_BYTES = 64 << 10;

/** @implements {api.RoundtableError} */
class RoundtableError extends Error {
  /**
   * @param {string} message
   * @param {number} [status]
   */
  constructor(message, status) {
    super(message);
    this.name = "RoundtableError";
    this.status = status;
  }
}

/** A child's output. Unlike a pipe, a file does not block the child while our event loop is busy. */
class Output {
  /** @type {string | undefined} */
  #last;

  constructor() {
    const name = path.join(os.tmpdir(), `roundtabletest-${randomUUID()}`);
    this.fd = fs.openSync(name, "wx+", 0o600);
    fs.unlinkSync(name); // so that it cannot be left behind
  }

  /** @returns {string} */
  tail() {
    if (this.#last !== undefined) return this.#last;
    const buffer = Buffer.allocUnsafe(TAIL_BYTES);
    const position = Math.max(0, fs.fstatSync(this.fd).size - TAIL_BYTES);
    return buffer.toString("utf8", 0, fs.readSync(this.fd, buffer, 0, TAIL_BYTES, position));
  }

  close() {
    this.#last = this.tail();
    fs.closeSync(this.fd);
  }
}

/** @returns {string} */
function findBinary() {
  const { ROUNDTABLE_BINARY, PATH = "", GOBIN, GOPATH = "" } = process.env;
  if (ROUNDTABLE_BINARY) return ROUNDTABLE_BINARY;
  // Only a release's package has binaries.
  const packaged = path.join(__dirname, "bin", `${process.platform}-${process.arch}`, "roundtable");
  if (fs.existsSync(packaged)) return packaged;
  const goBin = GOBIN || path.join(GOPATH.split(path.delimiter)[0] || path.join(os.homedir(), "go"), "bin");
  const folders = [...PATH.split(path.delimiter).filter(Boolean), goBin];
  const found = folders.map((folder) => path.resolve(folder, "roundtable")).find(isExecutable);
  if (found) return found;
  throw new RoundtableError(
    "cannot find the roundtable binary in this package, on PATH or in Go's bin folder. " +
      'Run "go install ./cmd/roundtable" in a clone of https://github.com/roundtabledb/roundtable, ' +
      "or set ROUNDTABLE_BINARY to the path of a binary",
  );
}

/**
 * @param {string} file
 * @returns {boolean}
 */
function isExecutable(file) {
  try {
    fs.accessSync(file, fs.constants.X_OK);
    return fs.statSync(file).isFile();
  } catch {
    return false;
  }
}

/** A child process whose standard input closes when this process ends, however it ends. */
class Process {
  #binary = findBinary();
  #stdout = new Output();
  stderr = new Output();
  #child;
  #closed;
  /** @type {string | undefined} how the process ended */
  #end;

  /** @param {string[]} args */
  constructor(args) {
    // The binary reads ROUNDTABLE_ variables as settings, but the runner's are meant for other servers.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ROUNDTABLE_")));
    this.#child = spawn(this.#binary, args, { env, stdio: ["pipe", this.#stdout.fd, this.stderr.fd] });
    this.#child.unref();
    this.#child.on("error", (error) => {
      this.#end ??= `cannot be run (${error.message}); ROUNDTABLE_BINARY can name another binary`;
    });
    this.#closed = new Promise((resolve) => {
      this.#child.on("close", (status, signal) => {
        this.#end ??= signal ? `was ended by ${signal}` : `exited with status ${status}`;
        this.#stdout.close();
        this.stderr.close();
        resolve(undefined);
      });
    });
  }

  get running() {
    return this.#end === undefined;
  }

  /**
   * Waits for the first line of standard output.
   * @param {number} timeoutMs
   */
  async firstLine(timeoutMs) {
    // Counting the pauses needs no clock, which a test may have frozen.
    for (let waited = 0; this.#end === undefined; waited += POLL_MS) {
      const output = this.#stdout.tail();
      if (output.includes("\n")) return output.slice(0, output.indexOf("\n"));
      if (!(waited < timeoutMs)) throw this.error(`was not ready after ${timeoutMs} ms`);
      await sleep(POLL_MS);
    }
    throw this.error(this.#end);
  }

  /** @param {string} problem */
  error(problem) {
    return new RoundtableError(`${this.#binary} ${problem}\n${this.stderr.tail()}`.trimEnd());
  }

  async stop() {
    if (this.running) this.#child.kill("SIGTERM");
    let killed = false;
    // The timer also keeps the event loop alive until the child has ended.
    const timer = setTimeout(() => {
      killed = true;
      this.#child.ref();
      this.#child.kill("SIGKILL");
    }, STOP_MS);
    await this.#closed;
    clearTimeout(timer);
    if (killed) throw this.error(`was killed, because it had not stopped after ${STOP_MS} ms`);
  }
}

/** @implements {api.Roundtable} */
class Roundtable {
  #process;
  #endpoint;
  #endpoints;

  /**
   * @param {Process} child
   * @param {{endpoint: string, regions: {name: string, endpoint: string}[]}} ready
   */
  constructor(child, ready) {
    this.#process = child;
    this.#endpoint = ready.endpoint;
    this.#endpoints = new Map(ready.regions.map((region) => [region.name, region.endpoint]));
  }

  get regions() {
    return [...this.#endpoints.keys()];
  }

  get running() {
    return this.#process.running;
  }

  /** @param {string} [region] */
  endpoint(region) {
    const endpoint = region === undefined ? this.#endpoint : this.#endpoints.get(region);
    if (!endpoint) throw new RoundtableError(`unknown region "${region}": the regions are ${this.regions.join(", ")}`);
    return endpoint;
  }

  /** @param {string} region */
  config(region) {
    return {
      endpoint: this.endpoint(region),
      region,
      credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: "test" },
    };
  }

  /**
   * @param {string} region
   * @param {string} [other]
   */
  async cut(region, other) {
    await this.#post("cut", { regions: other === undefined ? [region] : [region, other] });
  }

  /** @param {string[]} regions */
  async heal(...regions) {
    await this.#post("heal", { regions });
  }

  /**
   * @param {string} region
   * @param {string} other
   * @param {number} delayMs
   */
  async delay(region, other, delayMs) {
    await this.#post("delay", { regions: [region, other], delay: duration(delayMs) });
  }

  async converge(timeoutMs = 30_000) {
    await this.#post("converge", { timeout: duration(timeoutMs) }, Math.max(0, timeoutMs));
  }

  /** @param {number} byMs */
  async advanceTime(byMs) {
    await this.#post("advance-time", { by: duration(byMs) });
  }

  /**
   * @param {import("./types.d.ts").FaultKind} kind
   * @param {import("./types.d.ts").FaultOptions} [options]
   */
  async injectFault(kind, { delayMs = 0, ...options } = {}) {
    // The application may have its own credentials.
    await this.#post("inject-fault", { ...options, kind, delay: duration(delayMs), anyAccessKey: true });
  }

  async clearFaults() {
    await this.#post("clear-faults", {});
  }

  async now() {
    return new Date(JSON.parse(await this.#request("now", "GET", `/dev?accessKeyId=${ACCESS_KEY}`)).time);
  }

  async reset() {
    await this.#post("reset", {});
  }

  logs() {
    return this.#process.stderr.tail();
  }

  stop() {
    return this.#process.stop();
  }

  [Symbol.asyncDispose]() {
    return this.stop();
  }

  /**
   * @param {string} action
   * @param {object} body
   */
  #post(action, body, extraMs = 0) {
    return this.#request(
      action,
      "POST",
      `/dev/${action}`,
      JSON.stringify({ ...body, accessKeyId: ACCESS_KEY }),
      extraMs,
    );
  }

  /**
   * @param {string} action
   * @param {string} method
   * @param {string} route
   */
  async #request(action, method, route, body = "", extraMs = 0) {
    // Another program may have the port by now.
    if (!this.running) throw this.#process.error(`is not running, so ${action} failed`);
    const timeout = REQUEST_MS + extraMs;
    const request = http.request(this.#endpoint + route, {
      method,
      headers: { "Content-Type": "application/json" },
      agent: new http.Agent(), // the global agent and fetch may be set up to use a proxy
      timeout,
    });
    request.on("timeout", () => request.destroy(new Error(`timed out after ${timeout} ms`)));
    /** @type {http.IncomingMessage} */
    let response;
    let answer;
    try {
      [response] = await once(request.end(body), "response");
      request.on("error", (error) => response.destroy(error));
      answer = await text(response);
    } catch (error) {
      throw this.#process.error(`did not answer ${action}: ${error}`);
    }
    if (response.statusCode !== 200) throw new RoundtableError(`${action}: ${message(answer)}`, response.statusCode);
    return answer;
  }
}

/**
 * Formats a duration for Go, which accepts no exponent.
 * @param {number} ms
 */
function duration(ms) {
  if (!Number.isFinite(ms)) throw new RoundtableError(`a duration is a number of milliseconds, not ${ms}`);
  return `${ms.toFixed(3)}ms`;
}

/**
 * @param {string} answer
 * @returns {string}
 */
function message(answer) {
  try {
    return JSON.parse(answer).message ?? answer;
  } catch {
    return answer;
  }
}

/**
 * @param {(string | api.StartOptions)[]} parameters
 * @returns {Promise<api.Roundtable>}
 */
async function start(...parameters) {
  const last = parameters.at(-1);
  const hasOptions = typeof last === "object" && !Array.isArray(last);
  const { args = [], load = [], timeoutMs = 60_000 } = hasOptions ? last : {};
  const regions = hasOptions ? parameters.slice(0, -1) : parameters;
  const names = (regions.length > 0 ? regions : DEFAULT_REGIONS).join(",");
  const files = [load].flat().map((file) => `--load=${file}`);
  const child = new Process(["dev", "--regions", names, "--exit-on-stdin-close", ...files, ...args]);
  try {
    const line = await child.firstLine(timeoutMs);
    try {
      return new Roundtable(child, JSON.parse(line));
    } catch {
      throw child.error(`printed ${JSON.stringify(line)} instead of its endpoints`);
    }
  } catch (error) {
    await child.stop().catch(() => {}); // the first error says more
    throw error;
  }
}

module.exports = { start, RoundtableError };
