import assert from "node:assert/strict";
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { addNode, eventually, openPage, screenshots, startRegions } from "./harness.js";

// The tests share one deployment, and break more of it as they go.
const [us, eu] = await startRegions();

const panel = (page, name) => page.getByRole("region", { name, exact: true });
const finding = (page, hasText) => panel(page, "Needs attention").getByRole("listitem").filter({ hasText });
const row = (page, name, hasText) => panel(page, name).getByRole("row").filter({ hasText });

test("an empty deployment says how to begin, and is navigated by keyboard", async (t) => {
  const page = await openPage(t, us);
  await row(page, "Regions", "eu-west-1").getByText("Connected").waitFor();
  await row(page, "Nodes", "node-1").getByText("Healthy").waitFor();
  await page.getByRole("progressbar", { name: "Disk usage of node-1" }).waitFor();
  await row(page, "Disk use", "node-1").waitFor();
  await row(page, "Data integrity", "node-1").getByText("None", { exact: true }).waitFor();
  await screenshots(page, "overview-empty");

  await page.keyboard.press("Tab");
  assert.equal(await page.evaluate(() => document.activeElement.textContent), "Skip to content");
  await page.keyboard.press("Enter");
  assert.equal(await page.evaluate(() => document.activeElement.tagName), "MAIN");
  await panel(page, "Get started").getByRole("link", { name: "Create a table" }).press("Enter");
  await page.getByRole("heading", { level: 1, name: "Tables" }).waitFor();
});

test("a missing table, a deleted table and a broken page say so", async (t) => {
  const page = await openPage(t, us, "#/tables/absent/details");
  await page.getByText("This table does not exist in us-east-1.").waitFor();
  await page.route("**/pages/partiql/index.js", (route) => route.abort());
  await page.getByRole("link", { name: "PartiQL" }).click();
  await page.getByRole("alert").getByText("This page could not be loaded").waitFor();

  await us.createTable("brief");
  await page.clock.install();
  await page.goto("./#/tables/brief/details");
  await page.getByRole("navigation", { name: "Table" }).waitFor();
  await us.dynamodb("DeleteTable", { TableName: "brief" });
  await page.clock.fastForward(5000);
  await page.getByText("This table was deleted.").waitFor();
});

test("a node that accepts any credentials tells a remote browser why it gets no tables", async (t) => {
  const page = await openPage(t, us, "#/", { remote: true });
  await page.getByRole("status").filter({ hasText: "This node accepts any credentials" }).waitFor();
  await row(page, "Nodes", "node-1").waitFor();
});

test("500 tables in trouble make a few findings, and all background work shows its progress", async (t) => {
  // Real nodes cannot be held halfway through this work, so the responses are made up.
  const status = {
    region: "us-east-1",
    node: "node-1",
    nodes: [
      {
        id: "node-1",
        address: "10.0.0.1:7000",
        reachable: true,
        assigned: 1,
        disk: { freeBytes: 1e9, totalBytes: 4e9 },
      },
    ],
    replication: [{ region: "eu-west-1", linked: 1, pending: 0, lagNanos: 0 }],
    tables: [],
    problems: [],
  };
  const jobs = [];
  const page = await openPage(t, us, "#/nowhere");
  await page.getByRole("heading", { name: "Page not found" }).waitFor();
  await page.route("**/status", (route) => route.fulfill({ json: status }));
  await page.route("**/jobs", (route) => route.fulfill({ json: jobs }));
  await page.getByRole("link", { name: "Overview", exact: true }).click();
  await page.getByText("No problems found in us-east-1.").waitFor();
  await row(page, "Data integrity", "node-1").getByText("Not reported").first().waitFor();

  const partition = { group: 9, peers: ["node-1"], items: 100, bytes: 1000 };
  status.tables = Array.from({ length: 500 }, (_, i) => ({
    name: `t-${i}`,
    status: "ACTIVE",
    partitions: [partition],
  }));
  status.tables[0].partitions = [{ ...partition, leader: "node-1", behind: 75 }];
  status.tables[1].replicas = { "eu-west-1": "CREATING" };
  Object.assign(status.replication[0], { copied: { "t-1": 0.4 }, paused: ["t-2"] });
  status.splits = [{ table: "t-3", group: 9, reason: "size", began: new Date().toISOString() }];
  const problem = { severity: "warning", subject: { kind: "export" }, remedy: "Act.", manual: "reference/problems.md" };
  status.problems = [
    {
      ...problem,
      code: "no_leader",
      message: "partitions without a leader",
      tables: status.tables.slice(1).map(({ name }) => name),
    },
    { ...problem, code: "new_code", message: "trigger <b>mail</b> is failing", effects: [{ message: "it lags" }] },
    { ...problem, code: "job_failed", message: "a job has failed" },
  ];
  jobs.push({
    kind: "export",
    state: "FAILED",
    created: new Date(),
    ended: new Date(),
    error: "no such bucket",
    progress: {},
  });
  jobs.push({ kind: "export", subject: "t-5", state: "RUNNING", created: new Date(), progress: { done: 3, total: 5 } });
  await page.reload();
  for (const [kind, progress] of Object.entries({
    Export: "60%",
    "Index backfill": "25%",
    "Replica backfill": "40%",
  })) {
    await row(page, "Running jobs", kind).getByText(progress).waitFor();
  }
  await row(page, "Running jobs", "Split").getByText("Partition g9").waitFor();
  const titles = await panel(page, "Needs attention").locator("strong").allTextContents();
  assert.deepEqual(titles, ["Partitions without a leader", "Trigger <b>mail</b> is failing", "A job has failed"]);
  await finding(page, "is failing").getByText("Effect: it lags").waitFor();
  await finding(page, "job_failed").getByText("no such bucket").waitFor();
  await screenshots(page, "overview-busy");
  await page.getByRole("button", { name: "Show 494 more" }).click();
  await finding(page, "without a leader").getByRole("link", { name: "t-499" }).waitFor();
});

test("the command, the console and the gauge all show a destroyed backup", async (t) => {
  await us.createTable("vault");
  await us.dynamodb("PutItem", { TableName: "vault", Item: { pk: { S: "a" } } });
  const created = await eventually(() => us.dynamodb("CreateBackup", { TableName: "vault", BackupName: "only" }));
  const { BackupArn } = created.BackupDetails;
  await eventually(async () => {
    const { BackupDescription } = await us.dynamodb("DescribeBackup", { BackupArn });
    return BackupDescription.BackupDetails.BackupStatus === "AVAILABLE";
  });
  await eventually(() => us.command("status", "--check").status === 0);

  const objects = join(us.dir, "objects");
  const snapshots = readdirSync(objects, { recursive: true }).filter((name) => name.endsWith("/snapshots"));
  assert.equal(snapshots.length, 1);
  rmSync(join(objects, snapshots[0]), { recursive: true });
  // A reader that misses an object starts the verification at once.
  await us.dynamodb("RestoreTableFromBackup", { BackupArn, TargetTableName: "restored" });

  const page = await openPage(t, us);
  const item = finding(page, "backup_unusable");
  const message = await item.locator("strong").textContent();
  assert.match(message, /^Backup \S+ of table vault cannot be restored$/);
  await item.getByText("Critical").waitFor();
  await screenshots(page, "overview-backup");
  const { status, stdout, stderr } = us.command("status", "--check");
  assert.equal(status, 69);
  assert.match(stdout, new RegExp(`CRITICAL: ${message}`, "i"));
  assert.match(stderr, new RegExp(message, "i"));
  const metrics = await us.operator("GET", "/metrics");
  assert.match(metrics, /^roundtable_problems\{code="backup_unusable",severity="critical",table="vault"\} 1$/m);
});

test("a backup is listed while the object store fails", async (t) => {
  const objects = join(eu.dir, "objects");
  await eu.createTable("ledger");
  renameSync(objects, `${objects}.away`);
  writeFileSync(objects, "");
  // A new region refuses backups until its cluster version has risen.
  await eventually(() => eu.dynamodb("CreateBackup", { TableName: "ledger", BackupName: "first" }));
  const page = await openPage(t, eu);
  await row(page, "Running jobs", "ledger").getByRole("progressbar").waitFor();
  await finding(page, "The object store is failing").waitFor();
  await screenshots(page, "overview-job");
  rmSync(objects);
  renameSync(`${objects}.away`, objects);
});

test("a region and a node that are down come first, and stale data is marked", async (t) => {
  await us.createTable("orders");
  await us.addReplica("orders", eu);
  await eu.stop();
  await us.dynamodb("PutItem", { TableName: "orders", Item: { pk: { S: "pending" } } });
  const page = await openPage(t, us);
  const [second] = await Promise.all([
    addNode(us, "node-9"),
    finding(page, "Region eu-west-1 is unreachable")
      .getByText(/[1-9]\d* pending change/)
      .waitFor(),
  ]);
  await row(page, "Regions", "eu-west-1").getByText("Unreachable").waitFor();
  assert.equal(await page.getByRole("heading", { level: 2 }).first().textContent(), "Needs attention");

  await eventually(async () => (await us.operator("GET", "/status")).nodes.length === 2);
  await second.stop();
  await row(page, "Nodes", "node-9").getByText("Unreachable").waitFor();
  await screenshots(page, "overview-down");
  const href = await finding(page, "Node node-9 is unreachable")
    .getByRole("link", { name: "What to do" })
    .getAttribute("href");
  assert.equal(href, "/console/manual/troubleshooting.md#nodes");
  assert.match(await (await fetch(us.url + href)).text(), /id="nodes"/);

  await us.stop();
  await page.getByRole("alert").getByText("This page is out of date.").waitFor();
  await row(page, "Nodes", "node-9").waitFor();
  await screenshots(page, "overview-stale");
});
