// Opens the console in Chromium.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { eventually, timeout } from "./client.js";
import { nodeLogs } from "./nodes.js";

/** @typedef {import("playwright-core").Page} Page */

const repository = fileURLToPath(new URL("../../..", import.meta.url));
const screenshotDir = process.env.CONSOLE_SCREENSHOTS || join(repository, ".roundtable/console");

/** A name for 127.0.0.1 that the browser does not treat as a secure context. */
const remoteHost = "console.test";

function findChromium() {
  if (process.env.CHROMIUM) return process.env.CHROMIUM;
  const dirs = (process.env.PATH ?? "").split(delimiter);
  const names = ["chromium-headless-shell", "chromium", "chromium-browser"];
  const paths = names.flatMap((name) => dirs.map((dir) => join(dir, name)));
  return paths.find(existsSync) ?? assert.fail("chromium is not on PATH: install it, or set CHROMIUM");
}

/** @type {Promise<import("playwright-core").Browser> | undefined} */
let browser;

function launch() {
  browser ??= chromium.launch({
    executablePath: findChromium(),
    timeout,
    args: [
      ...["--disable-gpu", "--disable-quic", "--no-first-run", "--no-proxy-server", "--disable-sync"],
      ...["--disable-background-networking", "--disable-component-update"],
      // No other name or address resolves, so neither a page nor Chromium can leave loopback.
      `--host-resolver-rules=MAP ${remoteHost} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
    ],
  });
  return browser;
}

export async function closeBrowser() {
  await (await browser)?.close();
}

/**
 * Opens a route of the console in a new browser context, which closes with the test.
 * A CSP violation, an uncaught error or a request to another origin fails the test.
 * @param {import("node:test").TestContext} t
 * @param {{url: string}} node
 * @param {string} route such as "#/tables"
 * @param {{width?: number, colorScheme?: "light" | "dark", timezoneId?: string, remote?: boolean, user?: import("./client.js").Credentials, others?: {url: string}[]}} options
 *   `user` signs in. `remote` uses a host name that is not local, as a browser on another machine does.
 *   `others` are nodes whose consoles the test navigates to. No page may call them from another origin.
 */
export async function openPage(t, node, route = "#/", options = {}) {
  const { width = 1280, colorScheme = "light", timezoneId = "UTC", remote, user, others = [] } = options;
  const origin = remote ? node.url.replace("127.0.0.1", remoteHost) : node.url;
  const context = await (await launch()).newContext({
    baseURL: `${origin}/console/`,
    viewport: { width, height: 900 },
    colorScheme,
    locale: "en-US",
    timezoneId,
    reducedMotion: "reduce",
  });
  context.setDefaultTimeout(timeout);
  const problems = watch(
    context,
    origin,
    others.map((other) => other.url),
  );
  // Chromium does not let an intercepted page of a remote host call loopback.
  if (process.env.CONSOLE_SOURCE === "1" && !remote) await serveSource(context, node.url);
  const page = await context.newPage();
  t.after(async () => {
    if (!t.passed || problems.length > 0) await report(t.name, page, problems);
    await context.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(`./${route}`);
  if (user) await signIn(page, user);
  return page;
}

/**
 * Returns a list that collects a context's problems.
 * @param {import("playwright-core").BrowserContext} context @param {string} origin @param {string[]} others
 */
function watch(context, origin, others) {
  /** @type {string[]} */
  const problems = [];
  context.on("weberror", (event) => problems.push(`uncaught error: ${event.error().stack ?? event.error()}`));
  context.on("console", (message) => {
    const violation = /Content[- ]Security[- ]Policy|Trusted(HTML|Script|Type)/i.test(message.text());
    if (violation) problems.push(`CSP violation: ${message.text()}`);
  });
  context.on("requestfailed", (request) => {
    if (request.failure()?.errorText !== "net::ERR_NETWORK_CHANGED") return;
    console.log(`Chromium dropped ${request.url()}, because a network interface of this machine changed`);
  });
  context.on("request", (request) => {
    const url = new URL(request.url());
    const isOwn = () => request.isNavigationRequest() || new URL(request.frame().url()).origin === url.origin;
    if (others.includes(url.origin) && isOwn()) return;
    if (url.protocol !== "data:" && url.origin !== origin) problems.push(`request to another origin: ${url}`);
  });
  return problems;
}

/**
 * Serves the working tree's static files in place of the embedded ones, under the node's own CSP.
 * @param {import("playwright-core").BrowserContext} context @param {string} nodeURL
 */
async function serveSource(context, nodeURL) {
  const response = await fetch(`${nodeURL}/console/`);
  await response.text();
  const headers = Object.fromEntries(
    ["content-security-policy", "referrer-policy"].map((name) => [name, response.headers.get(name) ?? ""]),
  );
  /** @param {URL} url */
  const file = (url) =>
    join(repository, "region/admin/console/static", url.pathname.slice("/console/".length) || "index.html");
  await context.route(
    (url) => url.pathname.startsWith("/console/") && existsSync(file(url)),
    (route) => route.fulfill({ headers, path: file(new URL(route.request().url())) }),
  );
}

/** @param {string} name @param {Page} page @param {string[]} problems */
async function report(name, page, problems) {
  console.log([`${name} failed at ${page.url()}`, ...problems].join("\n"));
  try {
    console.log(`the page:\n${(await page.locator("body").ariaSnapshot({ timeout: 10_000 })).slice(0, 6000)}`);
    console.log(`screenshot: ${await screenshot(page, `failed-${name}`)}`);
  } catch (error) {
    console.log(`the page could not be captured: ${error}`);
  }
  console.log(nodeLogs());
}

/** Fills in and submits the sign-in form. @param {Page} page @param {import("./client.js").Credentials} user */
export async function signIn(page, user) {
  await page.getByLabel(/^Access key/i).fill(user.accessKeyId);
  await page.getByLabel(/^Secret/i).fill(user.secretAccessKey);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("button", { name: "Sign out" }).waitFor();
}

/** Waits until an element's text, with its white space collapsed, matches. @param {import("playwright-core").Locator} locator @param {RegExp} pattern */
export function shows(locator, pattern) {
  return eventually(async () => {
    assert.match((await locator.innerText()).replace(/\s+/g, " "), pattern);
    return true;
  }, `the text ${pattern}`);
}

/** Saves the whole page and returns the file's path. @param {Page} page @param {string} name */
export async function screenshot(page, name) {
  const path = join(screenshotDir, `${name.replace(/[^\w.-]+/g, "-")}.png`);
  await page.screenshot({ path, fullPage: true });
  return path;
}

/**
 * Saves the page at 400 and 1,600 px, light and dark, if CONSOLE_SCREENSHOTS names a directory.
 * @param {Page} page @param {string} name
 */
export async function screenshots(page, name) {
  if (!process.env.CONSOLE_SCREENSHOTS) return;
  const viewport = page.viewportSize();
  const dark = await page.evaluate(() => matchMedia("(prefers-color-scheme: dark)").matches);
  for (const width of [400, 1600]) {
    for (const colorScheme of ["light", "dark"]) {
      await setLook(page, width, colorScheme);
      await screenshot(page, `${name}-${width}-${colorScheme}`);
    }
  }
  await setLook(page, viewport.width, dark ? "dark" : "light");
}

/** Changes the width and color scheme, and waits for the layout. @param {Page} page @param {number} width @param {"light" | "dark"} colorScheme */
export async function setLook(page, width, colorScheme) {
  await page.setViewportSize({ width, height: 900 });
  await page.emulateMedia({ colorScheme });
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
}
