// Starts real nodes from ROUNDTABLE_BINARY.
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Client, eventually, timeout } from "./client.js";
import { nextAddress, nextPort } from "./ports.js";

export const binary =
  process.env.ROUNDTABLE_BINARY ?? fileURLToPath(new URL("../../../.roundtable/bin/roundtable", import.meta.url));

/** The user who may do everything. */
export const admin = { accessKeyId: "ADMIN", secretAccessKey: "secret-of-admin" };

/** @type {Node[]} */
const nodes = [];
/** @type {string | undefined} */
let root;

function newDirectory() {
  root ??= mkdtempSync(join(tmpdir(), "roundtable-console-"));
  return mkdtempSync(join(root, "node-"));
}

/** A process of the binary, and a client of it that signs as admin. */
export class Node extends Client {
  /** What the process has printed. */
  output = "";
  /** The keys of the users in the credentials file, by name. */
  users = { admin };

  /** @param {{dir: string, args: string[], api: string, url: string, region: string}} options */
  constructor({ dir, args, ...target }) {
    super({ ...target, credentials: admin });
    this.dir = dir;
    this.args = args;
    nodes.push(this);
  }

  /** Starts the process, also after stop, and waits until it is ready. */
  async start() {
    // The environment is minimal, so that the developer's settings and AWS keys have no effect.
    const env = { HOME: this.dir, AWS_EC2_METADATA_DISABLED: "true" };
    const child = spawn(binary, this.args, { cwd: this.dir, env, stdio: ["ignore", "pipe", "pipe"] });
    this.child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text) => {
        this.output += text;
      });
    }
    await new Promise((resolve, reject) => child.once("spawn", resolve).once("error", reject));
    // The watchdog's input closes when this process ends, even by SIGKILL.
    const watchdog = spawn("sh", ["-c", `read _; kill -KILL ${child.pid}`], { stdio: ["pipe", "ignore", "ignore"] });
    this.exited = new Promise((resolve) => child.once("close", resolve)).then(() => watchdog.kill("SIGKILL"));
    await this.waitUntil("to be ready", async () => {
      const response = await fetch(`${this.url}/readyz`, { signal: AbortSignal.timeout(timeout) });
      await response.text();
      return response.ok;
    });
    return this;
  }

  /** Like eventually, but fails as soon as the process exits. @param {string} what @param {() => unknown} check */
  async waitUntil(what, check) {
    const exited = () => this.child.exitCode !== null || this.child.signalCode !== null;
    try {
      await eventually(() => exited() || check(), `${this.region} ${what}`);
    } catch (cause) {
      throw new Error(this.logTail(), { cause });
    }
    if (exited()) throw new Error(`the process exited\n${this.logTail()}`);
  }

  /** Kills the process and keeps its data. */
  async stop() {
    this.child?.kill("SIGKILL");
    await this.exited;
  }

  /** Runs an operator command against the node. @param {string[]} args */
  command(...args) {
    const env = { HOME: this.dir, AWS_EC2_METADATA_DISABLED: "true" };
    return spawnSync(binary, [...args, `--endpoint=${this.url}`], { env, encoding: "utf8", timeout });
  }

  /** The events in the audit log of a `serve` node. */
  auditEvents() {
    const lines = readFileSync(join(this.dir, "audit.json"), "utf8").split("\n");
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  }

  logTail() {
    const lines = this.output.split("\n").slice(-40).join("\n");
    return `the last output of roundtable ${this.args[0]} in ${this.region}:\n${lines}`;
  }
}

export const nodeLogs = () => nodes.map((node) => node.logTail()).join("\n");

export async function stopNodes() {
  await Promise.all(nodes.map((node) => node.stop()));
  if (root) rmSync(root, { recursive: true, force: true });
}

/** Starts `roundtable dev` in us-east-1, in memory, with an object store. @param {{args?: string[]}} options */
export async function startDev({ args = [] } = {}) {
  const dir = newDirectory();
  const port = await nextPort();
  const url = `http://127.0.0.1:${port}`;
  const all = ["dev", `--port=${port}`, "--in-memory", ...objectStore(dir), ...args];
  return new Node({ dir, args: all, api: url, url, region: "us-east-1" }).start();
}

/** @param {string} dir */
function objectStore(dir) {
  mkdirSync(join(dir, "objects"));
  return [`--object-store=file://${dir}/objects`, "--object-store-buckets=*"];
}

/**
 * @typedef {object} ServeOptions
 * @property {Record<string, object[]>} [users] IAM statements by user name. With it the nodes check credentials.
 * @property {boolean} [routing] whether the nodes have a global endpoint
 * @property {string[]} [args] further flags
 */

/** Starts one `serve` node in us-east-1 that checks credentials. @param {ServeOptions} options */
export async function startServe(options = {}) {
  const [node] = await startRegions(["us-east-1"], { users: {}, routing: false, ...options });
  return node;
}

/** Starts linked regions of one `serve` node each. @param {string[]} regions @param {ServeOptions} options */
export async function startRegions(regions = ["us-east-1", "eu-west-1"], { users, routing = true, args = [] } = {}) {
  const peers = await Promise.all(regions.map(nextAddress));
  const starting = regions.map(async (region, i) => {
    const dir = newDirectory();
    const [api, ops, gossip] = [await nextAddress(), await nextAddress(), await nextAddress()];
    const all = [
      "serve",
      ...[`--node-id=node-${i + 1}`, `--region=${region}`, "--expect=1", "--data-dir=data", "--memory-mb=256"],
      ...[`--api-listen=${api}`, `--ops-listen=${ops}`, `--peer-listen=${peers[i]}`, `--peer-advertise=${peers[i]}`],
      ...[`--gossip-listen=${gossip}`, `--gossip-advertise=${gossip}`, "--audit-log=audit.json"],
      ...regions.flatMap((other, j) => (j === i ? [] : `--remotes=${other}=${peers[j]}`)),
      ...(routing ? [`--routing-listen=${await nextAddress()}`] : []),
      ...(users ? ["--credentials=credentials.json", "--insecure-peers"] : ["--any-credentials"]),
      ...objectStore(dir),
      ...args,
    ];
    const node = new Node({ dir, args: all, api: `http://${api}`, url: `http://${ops}`, region });
    if (users) node.users = writeCredentials(join(dir, "credentials.json"), users);
    return node.start();
  });
  return Promise.all(starting);
}

/** Starts another node that joins the region of seed. @param {Node} seed @param {string} id */
export async function addNode(seed, id) {
  const dir = join(seed.dir, id);
  mkdirSync(dir);
  const credentials = join(seed.dir, "credentials.json");
  if (existsSync(credentials)) copyFileSync(credentials, join(dir, "credentials.json"));
  const [api, ops, peer, gossip] = [await nextAddress(), await nextAddress(), await nextAddress(), await nextAddress()];
  const args = [
    ...seed.args.filter((arg) => !/^--(node-id|expect|\w+-listen|\w+-advertise)=/.test(arg)),
    ...[`--node-id=${id}`, `--api-listen=${api}`, `--ops-listen=${ops}`, `--peer-listen=${peer}`],
    ...[`--peer-advertise=${peer}`, `--gossip-listen=${gossip}`, `--gossip-advertise=${gossip}`],
    seed.args.find((arg) => arg.startsWith("--gossip-advertise=")).replace("gossip-advertise", "seeds"),
  ];
  return new Node({ dir, args, api: `http://${api}`, url: `http://${ops}`, region: seed.region }).start();
}

/** Writes a credentials file and returns the users' keys. @param {string} path @param {Record<string, object[]>} users */
function writeCredentials(path, users) {
  const keys = {};
  const file = { Users: {} };
  const all = { admin: [{ Effect: "Allow", Action: "*", Resource: "*" }], ...users };
  for (const [name, statements] of Object.entries(all)) {
    keys[name] = { accessKeyId: name.toUpperCase(), secretAccessKey: `secret-of-${name}` };
    file.Users[name] = {
      AccessKeys: [{ AccessKeyId: keys[name].accessKeyId, SecretAccessKey: keys[name].secretAccessKey }],
      Policies: statements.length > 0 ? [{ Statement: statements }] : [],
    };
  }
  writeFileSync(path, JSON.stringify(file), { mode: 0o600 });
  return keys;
}

/**
 * Starts `roundtable demo` and waits for the end of its tour, which takes 20 s.
 * Returns us-east-1, whose `regions` are clients of all three regions.
 */
export async function startDemo() {
  const port = await nextPort(4);
  const regions = ["us-east-1", "eu-west-1", "ap-northeast-1"].map((region, i) => {
    const url = `http://127.0.0.1:${port + i}`;
    return new Client({ api: url, url, region, credentials: admin });
  });
  const node = new Node({ ...regions[0], dir: newDirectory(), args: ["demo", `--port=${port}`, "--data=data"] });
  await node.start();
  await node.waitUntil("to finish the tour", () => node.output.includes("Ctrl-C"));
  return Object.assign(node, { regions });
}
