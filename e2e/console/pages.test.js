// What holds across pages: documented permissions, polling, time zones and long names.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { admin, eventually, openPage, startServe } from "./harness.js";

/** Returns the actions in the column "To view" of the manual. */
function actionsToView() {
  const manual = readFileSync(new URL("../../docs/operate/console.md", import.meta.url), "utf8");
  const rows = /^## Permissions$(.*?)^## /ms.exec(manual)[1].match(/^\|.*/gm);
  const names = rows.flatMap((row) => [...row.split("|")[2].matchAll(/`([\w:]+)`/g)].map((match) => match[1]));
  return ["DescribeTable", ...names].map((name) => (name.includes(":") ? name : `dynamodb:${name}`));
}

const allow = (Action) => [{ Effect: "Allow", Action, Resource: "*" }];
const node = await startServe({ users: { viewer: allow(actionsToView()), restorer: allow("dynamodb:*") } });
await node.operator("POST", "/iam/enable");
const name = "n".repeat(255);
const table = await node.createTable(name, {
  GlobalSecondaryIndexes: [
    { IndexName: name, KeySchema: [{ AttributeName: "pk", KeyType: "HASH" }], Projection: { ProjectionType: "ALL" } },
  ],
  StreamSpecification: { StreamEnabled: true, StreamViewType: "KEYS_ONLY" },
});

const panel = (page, name) => page.getByRole("region", { name, exact: true });
const refusals = (user) =>
  node.auditEvents().filter((event) => event.principal?.endsWith(`/${user}`) && /Denied|Forbidden/.test(event.outcome));

test("usage is shown by account, table and tag, with a warning about incomplete days", async (t) => {
  await node.dynamodb("Scan", { TableName: name });
  const page = await openPage(t, node, "#/usage", { user: node.users.viewer });
  const cell = (text) => page.getByRole("table", { name: "Usage" }).getByText(text).waitFor();
  await cell("000000000000");
  await page.getByText("may be incomplete: recording began").waitFor();
  await page.getByLabel("Group by").selectOption("table");
  await cell(name);
  await page.getByLabel("Group by").selectOption("tag");
  await cell("Untagged");
  await cell("000000000000");
  await page.getByLabel("Month").selectOption({ index: 13 });
  await page.getByText("No usage was recorded").waitFor();
});

test("the manual's permissions are enough to view the pages, and the longest names fit", async (t) => {
  const page = await openPage(t, node, "#/", { user: node.users.viewer, width: 400 });
  const panels = {
    "": "Running jobs",
    nodes: "Memory",
    events: "Recent events in us-east-1",
    slow: "Slow requests in us-east-1",
    usage: "Usage in us-east-1",
    users: "Users in us-east-1",
    "users/admin": "Inline policies",
    tables: "Tables in us-east-1",
    [`tables/${name}/details`]: "Tags",
    [`tables/${name}/metrics`]: "Requests",
    [`tables/${name}/load`]: "Advice",
    [`tables/${name}/streams`]: "Shards",
    [`tables/${name}/backups`]: "Backups",
  };
  for (const [route, title] of Object.entries(panels)) {
    await page.goto(`./#/${route}`);
    await panel(page, title).waitFor();
    await eventually(async () => (await page.getByText("Loading…").count()) === 0);
    assert.doesNotMatch(await page.getByRole("main").innerText(), /denied|not authorized/i, title);
    await eventually(() => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${title} to fit`);
  }
  assert.deepEqual(refusals("viewer"), []);
});

test("an unattended tab refreshes less often", async (t) => {
  const page = await openPage(t, node, "#/");
  await page.clock.install({ time: 0 });
  await page.reload();
  await page.getByRole("button", { name: "Sign in" }).waitFor();
  await page.clock.pauseAt(3_600_000);
  await page.evaluate(async () => {
    const [{ useLoad }, { html, render }] = await Promise.all([import("./lib/load.js"), import("./lib/preact.js")]);
    window.loads = 0;
    const Counter = () => useLoad(async () => ++window.loads, [], { refresh: 1000 }).data;
    render(html`<${Counter} />`, document.createElement("div"));
  });
  const loadsIn = async (seconds) => {
    const before = await page.evaluate(() => window.loads);
    for (let i = 0; i < seconds; i++) await page.clock.runFor(1000);
    return (await page.evaluate(() => window.loads)) - before;
  };
  assert.equal(await loadsIn(35), 1);
  await page.keyboard.press("Shift");
  assert.equal(await loadsIn(3), 3);
});

test("a local time names its offset, also in the hour that daylight saving repeats", async (t) => {
  const page = await openPage(t, node, "#/", { timezoneId: "America/St_Johns" });
  const times = await page.evaluate(async () => {
    const { time } = await import("./lib/format.js");
    return [time("2025-11-02T04:00:00Z"), time("2025-11-02T05:00:00Z")];
  });
  assert.deepEqual(times, ["2025-11-02 01:30:00 UTC-02:30", "2025-11-02 01:30:00 UTC-03:30"]);
});

test("a table with the longest name is restored under the suggested name", async (t) => {
  await node.dynamodb("CreateBackup", { TableName: name, BackupName: "only" });
  const page = await openPage(t, node, `#/tables/${name}/backups`, { user: node.users.restorer });
  await page.getByRole("button", { name: "Restore only" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Restore" }).click();
  await page.getByRole("link", { name: /^Open n{246}-restored$/ }).waitFor();
  assert.ok(refusals("restorer").length <= 1, "the list of jobs is refused only once");
});

test("a table that is being restored shows the progress", async (t) => {
  const page = await openPage(t, node, "#/nowhere", { user: admin });
  const Table = { ...table, TableStatus: "CREATING", RestoreSummary: { RestoreInProgress: true } };
  await page.route("**/console/api", (route) =>
    route.request().headers()["x-amz-target"]?.endsWith(".DescribeTable")
      ? route.fulfill({ json: { Table } })
      : route.fallback(),
  );
  await page.goto(`./#/tables/${name}/backups`);
  await page.getByText("Restoring into").waitFor();
});

test("without leaders, the overview marks its totals as incomplete", async (t) => {
  const status = await node.operator("GET", "/status");
  for (const { partitions } of status.tables) for (const partition of partitions) partition.leader = undefined;
  const page = await openPage(t, node, "#/nowhere", { user: admin });
  await page.route("**/status", (route) => route.fulfill({ json: status }));
  await page.goto("./#/");
  await page.getByText("≥ 0 B").waitFor();
});

test("the Streams tab shows the integrations of its table", async (t) => {
  // An integration needs PostgreSQL, so the response is made up.
  const target = { schema: "public", name: "orders" };
  const common = { table: name, tableId: table.TableId, warehouse: "reports", target, lagSeconds: 75, rows: 1200 };
  const integrations = [
    { ...common, name: "first", state: "LOADING", progress: 0.25, failing: false },
    { ...common, name: "second", state: "ACTIVE", failing: true, lastError: "connection refused" },
    { ...common, name: "third", state: "ACTIVE", failing: false, table: "other" },
  ];
  const page = await openPage(t, node, "#/nowhere", { user: admin });
  await page.route("**/integrations", (route) => route.fulfill({ json: integrations }));
  await page.goto(`./#/tables/${name}/streams`);
  const row = (name) => panel(page, "Zero-ETL integrations").getByRole("row", { name });
  await row("first LOADING 25% public.orders in reports Continuous 1 min 15 s 1,200 None").waitFor();
  await row(/^second ACTIVE, failing .* connection refused$/).waitFor();
  assert.equal(await row("third").count(), 0);
});

test("control characters in users' text are shown as escapes", async (t) => {
  const key = "é😀\u202e\u001b";
  await node.createTable("controls", {
    KeySchema: [{ AttributeName: key, KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: key, AttributeType: "S" }],
  });
  const page = await openPage(t, node, "#/tables/controls/details", { user: admin });
  await page.getByText("é😀\\u202e\\u001b").first().waitFor();
  assert.doesNotMatch(await page.locator("body").innerHTML(), /\u202e/);
});
