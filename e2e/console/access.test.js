import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { admin, Client, eventually, openPage, screenshots, signIn, startServe } from "./harness.js";

const everything = [{ Effect: "Allow", Action: "*", Resource: "*" }];
const node = await startServe({ users: { nobody: [], leaver: everything } });
await node.createTable("orders");

const heading = (page, name) => page.getByRole("heading", { level: 1, name, exact: true });
const storage = (page) => page.evaluate(() => JSON.stringify([sessionStorage, localStorage, document.cookie]));

async function submit(page, { accessKeyId, secretAccessKey, sessionToken = "" }) {
  await page.getByLabel("Access key ID").fill(accessKeyId);
  await page.getByLabel("Secret access key").fill(secretAccessKey);
  await page.getByLabel("Session token").fill(sessionToken);
  await page.keyboard.press("Enter");
}

test("a user signs in and out, and the secret never leaves the tab", async (t) => {
  const page = await openPage(t, node, "#/tables/orders/details");
  const sent = [];
  page.on("request", (request) => sent.push(request.url(), request.postData(), JSON.stringify(request.headers())));
  await heading(page, "Sign in").waitFor();
  assert.equal(await page.getByText("cannot sign in").count(), 0);

  await submit(page, { ...admin, secretAccessKey: "wrong" });
  await page.getByRole("alert").getByText("The secret access key is wrong.").waitFor();
  await screenshots(page, "sign-in");
  await submit(page, { ...admin, sessionToken: "forged" });
  await page.getByRole("alert").getByText("session token is not valid").waitFor();
  assert.equal(await storage(page), '[{},{},""]');

  await submit(page, admin);
  await page.getByText("Signed in as admin").waitFor();
  await page.getByRole("navigation", { name: "Table" }).waitFor();
  assert.equal(await page.title(), "Details · orders · us-east-1 · Roundtable");
  assert.equal(await page.evaluate(() => document.activeElement.tagName), "MAIN");
  await screenshots(page, "table-frame");

  await page.reload();
  await page.getByRole("navigation", { name: "Table" }).waitFor();
  await page.getByRole("button", { name: "Sign out" }).click();
  await heading(page, "Sign in").waitFor();
  assert.equal(await storage(page), '[{},{},""]');
  assert.match(sent.join(), /Credential=ADMIN/);
  assert.doesNotMatch(sent.join(), new RegExp(admin.secretAccessKey));
});

test("on plain HTTP from another machine, there is no field for a secret", async (t) => {
  const page = await openPage(t, node, "#/tables/orders/details", { remote: true });
  await page.getByText("You cannot sign in at this address.").waitFor();
  await page.getByText("--ops-tls").waitFor();
  assert.equal(await page.locator("input").count(), 0);
});

test("sign-in works although the browser's clock is wrong", async (t) => {
  const page = await openPage(t, node, "#/tables/orders/details");
  await page.clock.setSystemTime(Date.now() - 3 * 3600_000);
  await page.reload();
  await signIn(page, admin);
  await page.getByRole("navigation", { name: "Table" }).waitFor();
});

test("a user without permissions is denied even on loopback, and the audit log names them", async (t) => {
  const page = await openPage(t, node, "#/", { user: node.users.nobody });
  await page
    .getByRole("region", { name: "Running jobs" })
    .getByRole("alert")
    .getByText("roundtable:ListJobs")
    .waitFor();
  await page.getByRole("table", { name: "Nodes" }).getByText("node-1").waitFor();
  await screenshots(page, "denied-overview");

  await page.goto("./#/tables/orders/items");
  await page.getByRole("alert").getByText("dynamodb:DescribeTable").waitFor();
  assert.equal(await page.getByRole("navigation", { name: "Table" }).count(), 0);
  for (const operation of ["GET /jobs", "DescribeTable"]) {
    const event = await eventually(() =>
      node
        .auditEvents()
        .find((event) => event.operation === operation && JSON.stringify(event).includes("user/nobody")),
    );
    assert.match(event.outcome, /Forbidden|AccessDenied/);
  }
});

test("revoked credentials lead back to sign-in, which accepts a session token", async (t) => {
  const page = await openPage(t, node, "#/tables/orders/details", { user: node.users.leaver });
  // From now on the only key is this user's, and it needs a token. Later tests do not sign in.
  const { accessKeyId, secretAccessKey } = node.users.leaver;
  const profile = [`aws_access_key_id=${accessKeyId}`, `aws_secret_access_key=${secretAccessKey}`];
  writeFileSync(join(node.dir, "credentials.json"), ["[leaver]", ...profile, "aws_session_token=token/+="].join("\n"));
  node.child.kill("SIGHUP");
  const leaver = new Client({ ...node, credentials: node.users.leaver });
  await eventually(() =>
    leaver.dynamodb("ListTables").then(
      () => false,
      () => true,
    ),
  );
  await page.evaluate(() => location.assign("#/tables"));
  await page.getByText("expired or were revoked").waitFor();
  assert.equal(await storage(page), '[{},{},""]');

  await submit(page, { ...node.users.leaver, sessionToken: "token/+=" });
  await page.getByRole("link", { name: "orders" }).waitFor();
});

test("a page of another origin can neither call the console nor frame it", async (t) => {
  const site = createServer((_, response) => response.setHeader("content-type", "text/html").end("<p>Another site"));
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close().closeAllConnections());
  // It gets a context of its own, because openPage fails a test on what this one provokes.
  const own = await openPage(t, node);
  const page = await own.context().browser().newPage();
  t.after(() => page.close());
  await page.goto(`http://127.0.0.1:${site.address().port}/`);

  for (const [method, path] of [
    ["POST", "/console/api"],
    ["GET", "/jobs"],
    ["POST", "/replication/orders/eu-west-1/pause"],
  ]) {
    // The page may not read the response, but the protocol reports its status.
    const devtools = await page.context().newCDPSession(page);
    await devtools.send("Network.enable");
    const statuses = [];
    devtools.on("Network.responseReceivedExtraInfo", (event) => statuses.push(event.statusCode));
    const read = await page.evaluate(
      ([url, method]) =>
        fetch(url, { method }).then(
          () => true,
          () => false,
        ),
      [node.url + path, method],
    );
    assert.equal(read, false, path);
    await eventually(() => statuses.includes(403), `${path} to be refused`);
    await devtools.detach();
  }

  const refusal = page.waitForEvent("requestfailed", (request) => request.url() === `${node.url}/console/`);
  await page.evaluate((src) => {
    document.body.append(Object.assign(document.createElement("iframe"), { src }));
  }, `${node.url}/console/`);
  assert.match((await refusal).failure().errorText, /BLOCKED_BY_RESPONSE/);
});
