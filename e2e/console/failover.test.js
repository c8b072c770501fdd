// Watermarks, read-only replicas and evacuation.
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, openPage, screenshots, startRegions } from "./harness.js";

const describe = [{ Effect: "Allow", Action: "dynamodb:DescribeTable", Resource: "*" }];
const [us, eu, ap] = await startRegions(["us-east-1", "eu-west-1", "ap-northeast-1"], { users: { viewer: describe } });
const { admin, viewer } = us.users;
const [{ TableArn }] = await Promise.all([us.createTable("orders"), us.createTable("regional")]);
await us.addReplica("orders", eu);
await us.addReplica("orders", ap);
const Tags = [{ Key: "roundtable:write-regions", Value: "us-east-1 eu-west-1" }];
await eventually(() => us.dynamodb("TagResource", { ResourceArn: TableArn, Tags }).then(() => true));

const panel = (page, name) => page.getByRole("region", { name, exact: true });
const row = (page, name, hasText) => page.getByRole("table", { name }).getByRole("row").filter({ hasText });
const button = (parent, name) => parent.getByRole("button", { name, exact: true });
const put = () => us.dynamodb("PutItem", { TableName: "orders", Item: { pk: { S: "k" } } });

async function choose(page, name, answer) {
  await button(page, name).click();
  await button(page.getByRole("dialog"), answer).click();
}

test("an evacuation is finished only once it is verified", async (t) => {
  const page = await openPage(t, us, "#/", { user: admin });
  await row(page, "Watermarks", "ap-northeast-1").getByText("Current").waitFor();
  await us.operator("POST", "/replication/orders/ap-northeast-1/pause");
  await choose(page, "Evacuate us-east-1", "Cancel");
  await put();

  await choose(page, "Evacuate us-east-1", "Evacuate");
  const evacuation = panel(page, "Evacuation of us-east-1");
  await evacuation.getByText(/orders, from us-east-1 to ap-northeast-1: .*paused/).waitFor();
  assert.doesNotMatch(await evacuation.textContent(), /Finished/);
  await assert.rejects(put, { code: "ReadOnlyRegionException" });
  await screenshots(page, "evacuation-waiting");

  await page.getByLabel("Wait for").selectOption("eu-west-1");
  await row(page, "Evacuated tables", "orders").getByText("eu-west-1", { exact: true }).waitFor();
  await page.getByLabel("Wait for").selectOption("All regions");
  await evacuation.getByText("Not finished.").waitFor();
  await us.operator("POST", "/replication/orders/ap-northeast-1/resume");
  await row(page, "Evacuated tables", "orders").getByText("ap-northeast-1, eu-west-1").waitFor();
  await evacuation.getByText(/Only in us-east-1.*regional/).waitFor();
  await row(page, "Moved clients", /^us-east-1\s*eu-west-1/).waitFor();
  await screenshots(page, "evacuation-finished");

  await choose(page, "Resume", "Resume");
  await page.getByText("Resumed us-east-1.").waitFor();
  await evacuation.waitFor({ state: "detached" });
  await panel(page, "Global endpoint").waitFor({ state: "detached" });
  await put();
});

test("a table shows its evacuation, read-only replicas and watermarks", async (t) => {
  await us.operator("POST", "/regions/us-east-1/evacuate?table=orders");
  const denied = await openPage(t, us, "#/", { user: viewer });
  await denied.getByText("cannot tell whether the evacuation has finished").waitFor();
  await choose(denied, "Resume", "Resume");
  await denied.getByText(/roundtable:ResumeRegion/).waitFor();

  const page = await openPage(t, us, "#/tables/orders/details", { user: admin });
  await row(page, "Replicas", "ap-northeast-1").getByText("Read-only").waitFor();
  assert.equal(await row(page, "Replicas", "Read-only").count(), 1);
  await row(page, "Watermarks", "eu-west-1").getByText("Current").waitFor();
  await screenshots(page, "evacuation-table");
  await page.getByRole("link", { name: "See the evacuation" }).click();
  await panel(page, "Evacuation of table orders in us-east-1").getByText("Finished.", { exact: true }).waitFor();
  await choose(page, "Resume", "Resume");
  await page.getByText("Resumed table orders in us-east-1.").waitFor();
  await put();
});

test("the last writable region is evacuated only after a second confirmation", async (t) => {
  await eu.operator("POST", "/regions/eu-west-1/evacuate");
  const page = await openPage(t, us, "#/", { user: admin });
  const refusal = page.getByRole("dialog").filter({ hasText: /orders: .*read-only.*eu-west-1 is evacuated/ });
  await choose(page, "Evacuate us-east-1", "Evacuate");
  await button(refusal, "Cancel").click();
  await put();

  await choose(page, "Evacuate us-east-1", "Evacuate");
  await button(refusal, "Evacuate anyway").click();
  await page.getByText(/None of the regions below accepts writes to:.*orders/).waitFor();
  await page.getByText(/clients of the global endpoint have not moved/).waitFor();
  await assert.rejects(put, { code: "ReadOnlyRegionException" });
  await us.operator("POST", "/regions/us-east-1/resume");
  await eu.operator("POST", "/regions/eu-west-1/resume");
});
