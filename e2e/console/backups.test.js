// Backups, point-in-time recovery and restores.
import assert from "node:assert/strict";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inputValue, parseInput } from "../../region/admin/console/static/pages/backups/times.js";
import { clickUnanswered } from "./harness/lost-response.js";
import { eventually, openPage, screenshots, startDev } from "./harness.js";

const node = await startDev();

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const field = (scope, label) => scope.getByLabel(label, { exact: true });
const put = (TableName, state) =>
  node.dynamodb("PutItem", { TableName, Item: { pk: { S: "1" }, state: { S: state } } });
const states = async (TableName) =>
  (await node.dynamodb("Scan", { TableName, ConsistentRead: true })).Items.map((item) => item.state.S);
const backupsOf = async (TableName) => (await node.dynamodb("ListBackups", { TableName })).BackupSummaries;
const recoveryOf = async (TableName) =>
  (await node.dynamodb("DescribeContinuousBackups", { TableName })).ContinuousBackupsDescription
    .PointInTimeRecoveryDescription;

/** Completes the open restore dialog, and waits for the link to the new table. */
async function restoreInto(page, name) {
  await field(page, "New table name").fill(name);
  await button(page.getByRole("dialog"), "Restore").click();
  await page.getByRole("link", { name: `Open ${name}`, exact: true }).waitFor();
}

// This test is first, so that nothing changes the object store while it is listed.
test("a restore that fails is reported", async (t) => {
  await node.createTable("damaged");
  await put("damaged", "saved");
  await node.dynamodb("CreateBackup", { TableName: "damaged", BackupName: "broken" });
  await eventually(async () => (await backupsOf("damaged"))[0].BackupStatus === "AVAILABLE");
  const backupId = (await backupsOf("damaged"))[0].BackupArn.split("/").at(-1);
  const data = join(node.dir, "objects/_roundtable/archive/data");
  for (const path of readdirSync(data, { recursive: true }).filter((p) => p.includes(backupId))) {
    if (statSync(join(data, path)).isFile()) writeFileSync(join(data, path), "damaged");
  }
  const page = await openPage(t, node, "#/tables/damaged/backups");
  await button(page, "Restore broken").click();
  await button(page.getByRole("dialog"), "Restore").click();
  await page
    .getByRole("alert")
    .getByText(/damaged-restored was not restored.* archive object/)
    .waitFor();
});

test("a backup is created, restored and deleted", async (t) => {
  await node.createTable("invoices");
  await put("invoices", "paid");
  const page = await openPage(t, node, "#/tables/invoices/backups");
  await page.getByText("No backups.").waitFor();
  await button(page, "Create backup").click();
  await field(page, "Backup name").fill("nightly");
  await page.keyboard.press("Enter");
  await page.getByRole("row", { name: /^nightly AVAILABLE/ }).waitFor();
  await put("invoices", "void");

  await button(page, "Delete nightly").click();
  await button(page.getByRole("dialog", { name: "Delete backup?" }), "Cancel").click();

  await button(page, "Restore nightly").click();
  await field(page, "New table name").fill("invoices");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText("already exists").waitFor();
  await restoreInto(page, "invoices-copy");
  assert.deepEqual(await states("invoices-copy"), ["paid"]);
  assert.deepEqual(await states("invoices"), ["void"]);
  assert.deepEqual(
    (await backupsOf("invoices")).map((b) => b.BackupStatus),
    ["AVAILABLE"],
    "the canceled deletion changed nothing",
  );
  await screenshots(page, "backups");

  // A backup is in use until its restore has cleaned up.
  await eventually(async () => (await node.operator("GET", "/jobs")).every((job) => job.ended));
  await button(page, "Delete nightly").click();
  await button(page, "Delete backup").click();
  await page.getByText("No backups.").waitFor();
  assert.deepEqual(await backupsOf("invoices"), []);
});

test("a backup is created, restored and deleted once, although responses are lost", async (t) => {
  await node.createTable("twice");
  await put("twice", "saved");
  const page = await openPage(t, node, "#/tables/twice/backups");
  const dialog = page.getByRole("dialog");
  await page.getByText("No backups.").waitFor();
  // The second backup is wanted, although it has the name of the first.
  for (const [i, arrives] of [true, false].entries()) {
    await button(page, "Create backup").click();
    await field(page, "Backup name").fill("daily");
    await clickUnanswered(button(dialog, "Create"), "CreateBackup", { arrives });
    await button(dialog, "Create").click();
    await dialog.waitFor({ state: "detached" });
    assert.equal((await backupsOf("twice")).length, i + 1);
    await button(page, "Restore daily").nth(i).waitFor();
  }

  await button(page, "Restore daily").first().click();
  await field(page, "New table name").fill("taken");
  await clickUnanswered(button(dialog, "Restore"), "RestoreTableFromBackup", { arrives: false });
  await node.createTable("taken");
  await button(dialog, "Restore").click();
  await dialog.getByText("already exists").waitFor();
  await field(page, "New table name").fill("twice-copy");
  await clickUnanswered(button(dialog, "Restore"), "RestoreTableFromBackup");
  await node.activeTable("twice-copy");
  // A finished table does not say which backup it has come from, whether or not the user may list jobs.
  const doubt = dialog.getByText("from your earlier attempt or from someone else's request");
  await page.route("**/jobs", (route) => route.fulfill({ status: 403 }), { times: 1 });
  await button(dialog, "Restore").click();
  await doubt.waitFor();
  await Promise.all([page.waitForResponse("**/jobs"), button(dialog, "Restore").click()]);
  await doubt.waitFor();
  await button(dialog, "Cancel").click();
  assert.deepEqual(await states("twice-copy"), ["saved"]);

  // A restore that is under way names its source.
  await button(page, "Restore daily").first().click();
  await field(page, "New table name").fill("taken");
  const sent = page.waitForRequest((request) => request.postData()?.includes("TargetTableName"));
  await clickUnanswered(button(dialog, "Restore"), "RestoreTableFromBackup", { arrives: false });
  const RestoreSummary = { SourceBackupArn: "another backup" };
  const Table = { TableName: "taken", TableStatus: "CREATING", CreationDateTime: Date.now() / 1000, RestoreSummary };
  await page.route("**/console/api", (route) =>
    route.request().postDataJSON().TableName === "taken" ? route.fulfill({ json: { Table } }) : route.fallback(),
  );
  await button(dialog, "Restore").click();
  await dialog.getByText("already exists").waitFor();
  RestoreSummary.SourceBackupArn = (await sent).postDataJSON().BackupArn;
  await button(dialog, "Restore").click();
  await page.getByText("Restoring into taken").waitFor();

  // A refresh would take the backup off the list.
  await page.route("**/console/api", (route) =>
    route.request().headers()["x-amz-target"]?.endsWith(".ListBackups") ? route.abort() : route.fallback(),
  );
  await eventually(async () => (await node.operator("GET", "/jobs")).every((job) => job.ended));
  await button(page, "Delete daily").first().click();
  await clickUnanswered(button(page, "Delete backup"), "DeleteBackup");
  await button(page, "Delete daily").first().click();
  await button(page, "Delete backup").click();
  await page.getByText("Deleted backup daily.").waitFor();
  assert.equal((await backupsOf("twice")).length, 1);
});

test("a restore to a chosen time has the earlier item", async (t) => {
  await node.createTable("ledger");
  const page = await openPage(t, node, "#/tables/ledger/backups");
  await button(page, "Turn on").click();
  await field(page, "Recovery period in days").fill("7");
  await page.keyboard.press("Enter");
  await page.getByText("7 days").waitFor();

  await put("ledger", "earlier");
  const chosen = Math.floor(Date.now() / 1000) * 1000 + 1000;
  await eventually(() => Date.now() > chosen);
  await put("ledger", "later");

  // Had this discarded the history, the restores below would fail.
  await button(page, "Turn off").click();
  await page.getByRole("dialog").getByText("discards the history").waitFor();
  await page.keyboard.press("Escape");

  await button(page, "Restore to a time").click();
  await field(page, "A chosen time").check();
  await field(page, "Date and time").fill("2001-02-03T04:05:06");
  await button(page.getByRole("dialog"), "Restore").click();
  await page.getByRole("alert").getByText("must be within").waitFor();
  assert.ok(!(await node.dynamodb("ListTables")).TableNames.includes("ledger-restored"));

  // The input's canonical value omits zero seconds.
  const text = new Date(chosen).toISOString().slice(0, 19);
  await field(page, "Date and time").fill(text.replace(/:00$/, ""));
  await page.getByText(`as of ${text.replace("T", " ")} UTC`).waitFor();
  await screenshots(page, "backups-restore");
  await restoreInto(page, "ledger-earlier");
  assert.deepEqual(await states("ledger-earlier"), ["earlier"]);

  await page.getByText(`complete, with the items as of ${text.replace("T", " ")} UTC.`).waitFor();

  // The archive's end is held at the earlier item, as with a long pitr-interval.
  const archived = chosen + 999;
  await page.route("**/console/api", async (route) => {
    if (!route.request().headers()["x-amz-target"]?.endsWith(".DescribeContinuousBackups")) return route.fallback();
    const json = await node.dynamodb("DescribeContinuousBackups", { TableName: "ledger" });
    json.ContinuousBackupsDescription.PointInTimeRecoveryDescription.LatestRestorableDateTime = archived / 1000;
    return route.fulfill({ json });
  });
  await page.reload();
  await button(page, "Restore to a time").click();
  await page
    .getByRole("dialog")
    .getByText(`as of ${text.replace("T", " ")} UTC`)
    .waitFor();
  await screenshots(page, "backups-archived");
  await restoreInto(page, "ledger-archived");
  await page.getByText(`complete, with the items as of ${text.replace("T", " ")} UTC.`).waitFor();
  assert.deepEqual(await states("ledger-archived"), ["earlier"]);

  await button(page, "Restore to a time").click();
  await field(page, "Now").check();
  const asked = Date.now();
  await restoreInto(page, "ledger-latest");
  assert.deepEqual(await states("ledger-latest"), ["later"]);
  const [, restored] = /as of (.*) UTC\. Open ledger-latest/.exec(await page.getByRole("main").innerText());
  assert.ok(Date.parse(`${restored}Z`) >= asked - 1000 && Date.parse(`${restored}Z`) > chosen, restored);
  await screenshots(page, "backups-pitr");

  await button(page, "Turn off").click();
  await button(page.getByRole("dialog"), "Turn off").click();
  await button(page, "Turn on").waitFor();
  assert.equal((await recoveryOf("ledger")).PointInTimeRecoveryStatus, "DISABLED");
});

test("a deleted table is restored from the list of tables", async (t) => {
  for (const TableName of ["kept", "lost"]) {
    await node.createTable(TableName);
    await put(TableName, "saved");
    await node.dynamodb("CreateBackup", { TableName, BackupName: `of-${TableName}` });
    await eventually(async () => (await backupsOf(TableName))[0].BackupStatus === "AVAILABLE");
  }
  await node.dynamodb("DeleteTable", { TableName: "lost" });
  await eventually(async () => !(await node.dynamodb("ListTables")).TableNames.includes("lost"));

  const page = await openPage(t, node, "#/tables");
  await button(page, "Show backups of deleted tables").click();
  await button(page, "Restore of-lost").waitFor();
  assert.equal(await page.getByText("of-kept").count(), 0);
  await screenshots(page, "backups-deleted");
  await button(page, "Restore of-lost").click();
  await restoreInto(page, "lost");
  await page.getByRole("table", { name: "Tables" }).getByRole("link", { name: "lost" }).waitFor();
  assert.deepEqual(await states("lost"), ["saved"]);
});

test("backups are paged, the newest first", async (t) => {
  await node.createTable("many");
  // One more than a page of ListBackups. A table may have only 16 in progress.
  for (let i = 0; i <= 100; i++) {
    await eventually(() => node.dynamodb("CreateBackup", { TableName: "many", BackupName: `backup-${i}` }));
  }
  const page = await openPage(t, node, "#/tables/many/backups");
  await page.getByText("1–20 of 101").waitFor();
  const created = await page.getByRole("cell", { name: / UTC$/ }).allInnerTexts();
  assert.deepEqual(created, created.toSorted().reverse());
  await page.getByRole("row", { name: /^backup-100 / }).waitFor();
  await button(page, "Next").click();
  await page.getByRole("row", { name: /^backup-70 / }).waitFor();
});

test("local times follow daylight saving", () => {
  process.env.TZ = "Europe/Berlin";
  assert.equal(parseInput("2026-01-15T12:00:30", "local"), Date.parse("2026-01-15T11:00:30Z"));
  assert.equal(parseInput("2026-07-15T12:00", "local"), Date.parse("2026-07-15T10:00:00Z"));
  assert.equal(parseInput("2026-07-15T12:00", "UTC"), Date.parse("2026-07-15T12:00:00Z"));
  assert.equal(inputValue(Date.parse("2026-07-15T10:00:30.999Z"), "local"), "2026-07-15T12:00:30");
  assert.ok(Number.isNaN(parseInput("2026-03-29T02:30", "local")), "the hour that is skipped");
  assert.ok(Number.isNaN(parseInput("", "UTC")));
});
