// The Conflicts tab, against three regions and against the demo.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { eventually, openPage, screenshots, startDemo, startRegions } from "./harness.js";

const allow = (...Action) => ({ Effect: "Allow", Action, Resource: "*" });
const regions = await startRegions(["us-east-1", "eu-west-1", "ap-northeast-1"], {
  users: {
    reader: [allow("dynamodb:DescribeTable")],
    pauser: [allow("dynamodb:*", "roundtable:ReadConflicts", "roundtable:PauseReplication")],
  },
});
const [us, eu, ap] = regions;

// The key has the two types that the demo's table lacks, and a name that the sample item uses too.
const numberAndBinaryKey = {
  AttributeDefinitions: [
    { AttributeName: "customer", AttributeType: "N" },
    { AttributeName: "it's", AttributeType: "B" },
  ],
  KeySchema: [
    { AttributeName: "customer", KeyType: "HASH" },
    { AttributeName: "it's", KeyType: "RANGE" },
  ],
};
await Promise.all([
  createGlobal("orders", [eu, ap]),
  createGlobal("typed", [eu], numberAndBinaryKey),
  createGlobal("large", [eu]),
  createGlobal("guarded", [eu]),
  createGlobal("full", [eu]),
  createGlobal("merged", [eu], {
    Tags: [
      { Key: "roundtable:conflict-resolution", Value: "attribute" },
      { Key: "roundtable:counters", Value: "likes votes" },
    ],
  }),
  us.createTable("regional"),
]);

async function createGlobal(name, others, input) {
  await us.createTable(name, input);
  for (const other of others) await us.addReplica(name, other);
  for (const other of others) await other.activeTable(name);
}

const key = (pk) => ({ pk: { S: pk } });
const put = (node, pk, attributes, TableName = "orders") =>
  node.dynamodb("PutItem", { TableName, Item: { ...key(pk), ...attributes } });
const get = async (node, pk, TableName = "orders") =>
  (await node.dynamodb("GetItem", { TableName, Key: key(pk), ConsistentRead: true })).Item;
const replication = (verb, table = "orders") => us.operator("POST", `/replication/${table}/eu-west-1/${verb}`);
const pausedRegions = async (table) =>
  (await us.operator("GET", "/status")).replication
    .filter((link) => link.paused?.includes(table))
    .map((link) => link.region);

/** Waits until all regions have the item, or no item. */
const converged = (pk, item) =>
  eventually(async () => {
    for (const node of regions) assert.deepEqual(await get(node, pk), item);
    return true;
  }, `all regions to agree on ${pk}`);

/** Runs writes in us-east-1 and eu-west-1 while each refuses the other's changes. */
async function whilePaused(writes, table = "orders") {
  await replication("pause", table);
  await eu.operator("POST", `/replication/${table}/us-east-1/pause`);
  try {
    await writes();
  } finally {
    await eu.operator("POST", `/replication/${table}/us-east-1/resume`);
    await replication("resume", table);
  }
}

/** Runs a write that wins against all earlier ones: the nodes share this machine's clock. */
async function later(write) {
  const now = Date.now();
  await eventually(() => Date.now() > now + 20);
  await write();
}

/** Waits until a region's own log has a conflict of the item. */
const recorded = (node, pk) =>
  eventually(async () => {
    for (let page = { more: true, next: "" }; page.more; ) {
      page = await node.operator("GET", `/conflicts/orders?from=${page.next}`);
      if (page.conflicts.some((conflict) => conflict.key.pk.S === pk)) return true;
    }
    return false;
  }, `${node.region} to record a conflict of ${pk}`);

const open = (t, table, options, node = us) =>
  openPage(t, node, `#/tables/${table}/conflicts`, { user: node.users.admin, ...options });
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const panel = (page, name) => page.getByRole("region", { name, exact: true });
const comparison = (page) => panel(page, "Winner and loser");
const listed = (page, pk) => button(panel(page, "Lost writes"), `pk: "${pk}"`);
const cells = (page, name) =>
  comparison(page)
    .getByRole("row")
    .filter({ has: page.getByRole("rowheader").getByText(name, { exact: true }) })
    .locator("th, td");
const texts = async (locator) => (await locator.allTextContents()).map((text) => text.replace(/\s+/g, " ").trim());

async function confirmed(page, action, answer) {
  await button(page, action).click();
  await button(page.getByRole("dialog"), answer).click();
}

async function writeBack(page) {
  const markup = '<img src="x" onerror="alert(1)"><b>bold</b>';
  const loser = {
    total: { N: "12345678901234567890123456789012345678" },
    photo: { B: "AP8QgA==" },
    sizes: { NS: ["0.00000000000000000000000000000000000001", "99999999999999999999999999999999999999"] },
    tags: { SS: ["a", "b"] },
    hashes: { BS: ["AA==", "/w=="] },
    same: { S: "unchanged" },
    constructor: { S: markup },
    [markup]: { NULL: true },
  };
  const winner = { total: { N: "12345678901234567890123456789012345679" }, same: loser.same, extra: { BOOL: true } };
  await page.getByText("No conflicts are recorded").waitFor();
  let stored;
  await whilePaused(async () => {
    await put(eu, markup, loser);
    stored = await get(eu, markup);
    await later(() => put(us, markup, winner));
    await recorded(ap, markup);
  });
  await converged(markup, { ...key(markup), ...winner });
  const row = panel(page, "Lost writes").getByRole("button", { name: /<img src/ });
  await row.waitFor();
  // Two regions now have the record. A new visit reads all logs to their ends.
  await recorded(eu, markup);
  await page.goto("./#/tables/regional/conflicts");
  await page.getByText("This table exists only in us-east-1").waitFor();
  await page.goto("./#/tables/orders/conflicts");
  await eventually(async () => (await row.count()) > 0 && (await page.getByText("Reading the log").count()) === 0);
  assert.equal(await row.count(), 1);

  await row.press("Enter");
  await comparison(page)
    .getByRole("columnheader", { name: /Winner: us-east-1.*current item in us-east-1/ })
    .waitFor();
  await comparison(page)
    .getByRole("columnheader", { name: /Loser: eu-west-1/ })
    .waitFor();
  assert.deepEqual(await texts(cells(page, "total")), ["total ≠ differs", winner.total.N, loser.total.N]);
  assert.deepEqual(await texts(cells(page, "same")), ["same", '"unchanged"', '"unchanged"']);
  assert.deepEqual(await texts(cells(page, "extra")), ["extra + only in current", "true", "absent"]);
  assert.deepEqual(await texts(cells(page, "constructor")), [
    "constructor − only in loser",
    "absent",
    JSON.stringify(markup),
  ]);
  assert.equal(await cells(page, markup).count(), 3);
  assert.equal(await page.locator('img[src="x"], b:text-is("bold")').count(), 0);
  await screenshots(page, "conflicts-compare");

  await confirmed(page, "Write the loser back", "Cancel");
  assert.deepEqual((await get(us, markup)).total, winner.total);
  await confirmed(page, "Write the loser back", "Write back");
  await page.getByText("nothing to write back").waitFor();
  assert.deepEqual(stored.total, loser.total);
  await converged(markup, stored);
}

async function concurrentChange(page) {
  await whilePaused(async () => {
    await put(eu, "raced", { v: { S: "lost" } });
    await later(() => put(us, "raced", { v: { S: "won" } }));
  });
  await listed(page, "raced").click();
  for (const change of [{ v: { S: "newer" } }, { v: { S: "newer" }, added: { S: "too" } }]) {
    await button(page, "Write the loser back").click();
    await put(us, "raced", change);
    await button(page.getByRole("dialog"), "Write back").click();
    await page.getByText("Nothing was written").waitFor();
    assert.deepEqual(await get(us, "raced"), { ...key("raced"), ...change });
    await button(page, "Read again").click();
    await page.getByText("Nothing was written").waitFor({ state: "detached" });
    await comparison(page).getByText('"newer"').waitFor();
  }
}

async function deletions(page) {
  const remove = (node, pk) => node.dynamodb("DeleteItem", { TableName: "orders", Key: key(pk) });
  for (const pk of ["kept", "deleted"]) {
    await put(us, pk, {});
    await converged(pk, key(pk));
  }
  await listed(page, "raced").focus();
  await whilePaused(async () => {
    await remove(eu, "kept");
    await later(() => put(us, "kept", { v: { S: "won" } }));
    await put(eu, "deleted", { v: { S: "lost" } });
    await later(() => remove(us, "deleted"));
  });
  for (const pk of ["kept", "deleted"]) await listed(page, pk).waitFor();
  assert.deepEqual(await texts(page.locator(":focus")), ['pk: "raced"'], "the focus follows its row");
  await listed(page, "kept").click();
  await comparison(page).getByText("Deleted the item").waitFor();
  await confirmed(page, "Write the loser back", "Delete item");
  await converged("kept", undefined);

  await listed(page, "deleted").click();
  const keys = await texts(panel(page, "Lost writes").getByRole("button", { name: /^pk:/ }));
  assert.deepEqual(keys.slice(0, 2), ['pk: "deleted"', 'pk: "kept"'], "the newest comes first");
  await comparison(page).getByText('"lost"').waitFor();
  await comparison(page).getByText("No item in us-east-1 now").waitFor();
  await confirmed(page, "Write the loser back", "Write back");
  await converged("deleted", { ...key("deleted"), v: { S: "lost" } });
}

async function pauseAndResume(page) {
  const link = page.getByRole("listitem", { name: "eu-west-1" });
  await confirmed(page, "Pause replication with eu-west-1", "Cancel");
  assert.deepEqual(await pausedRegions("orders"), []);
  await confirmed(page, "Pause replication with eu-west-1", "Pause");
  await link.getByText("Paused").waitFor();
  assert.deepEqual(await pausedRegions("orders"), ["eu-west-1"]);

  // The pause in eu-west-1 covers the moment for which us-east-1 still sends.
  await eu.operator("POST", "/replication/orders/us-east-1/pause");
  await put(us, "apart", { v: { S: "lost" } });
  await later(() => put(eu, "apart", { v: { S: "won" } }));
  await link
    .getByRole("definition")
    .filter({ hasText: /^[1-9]\d*$/ })
    .waitFor();
  await listed(page, "apart").click();
  await comparison(page).getByText("current item in eu-west-1").waitFor();
  assert.deepEqual(await texts(cells(page, "v")), ["v ≠ differs", '"won"', '"lost"']);
  assert.deepEqual((await get(us, "apart")).v, { S: "lost" });

  await eu.operator("POST", "/replication/orders/us-east-1/resume");
  await button(page, "Resume replication with eu-west-1").click();
  await link.getByText("Connected").waitFor();
  await converged("apart", { ...key("apart"), v: { S: "won" } });
}

async function createConflict(t) {
  const page = await open(t, "typed");
  await confirmed(page, "Create a conflict", "Pause and write");
  await cells(page, "goods").getByText("differs").waitFor();
  assert.deepEqual(await pausedRegions("typed"), []);
  await button(page, "Close").click();

  await replication("pause", "typed");
  await confirmed(page, "Create a conflict", "Pause and write");
  await page.getByText("was paused before").waitFor();
  assert.deepEqual(await pausedRegions("typed"), ["eu-west-1"]);
  await button(page, "Resume replication with eu-west-1").click();
  await cells(page, "goods").getByText("differs").waitFor();
  assert.equal(
    await panel(page, "Lost writes")
      .getByRole("button", { name: /^customer:/ })
      .count(),
    2,
  );

  // A write that fails must not leave replication paused.
  await page.route("**/console/api", (route) =>
    route.request().headers()["x-amz-target"]?.endsWith("PutItem") ? route.abort() : route.fallback(),
  );
  await confirmed(page, "Create a conflict", "Pause and write");
  const steps = page.getByRole("list", { name: "Steps" }).getByRole("listitem");
  await steps.filter({ hasText: "Write the item" }).getByRole("img", { name: "failed" }).waitFor();
  await steps.filter({ hasText: "Resume" }).getByRole("img", { name: "done" }).waitFor();
  assert.deepEqual(await pausedRegions("typed"), []);
}

async function droppedRecords(t) {
  const { Table } = await eu.dynamodb("DescribeTable", { TableName: "full" });
  const Tags = [{ Key: "roundtable:conflict-limit", Value: "100" }];
  await eu.dynamodb("TagResource", { ResourceArn: Table.TableArn, Tags });
  await whilePaused(async () => {
    const putAll = (node) => Promise.all(Array.from({ length: 103 }, (_, i) => put(node, `item-${i}`, {}, "full")));
    await putAll(eu);
    await later(() => putAll(us));
  }, "full");
  const page = await open(t, "full");
  await page.getByText("eu-west-1 has dropped 3 of its oldest records").waitFor();
  await panel(page, "Lost writes").getByText("same result").first().waitFor();
  await panel(page, "Lost writes").getByRole("button", { name: /^pk:/ }).first().click();
  await comparison(page).getByText("Both writes left the same item").waitFor();
  assert.equal(await page.getByText(/us-east-1 (has dropped|cannot tell)/).count(), 0);
}

async function mergedItem(t) {
  const update = (node, UpdateExpression, N) =>
    node.dynamodb("UpdateItem", {
      TableName: "merged",
      Key: key("ann"),
      UpdateExpression,
      ExpressionAttributeValues: { ":v": { N } },
    });
  const holds = (numbers) =>
    eventually(async () => {
      const item = { ...key("ann"), ...Object.fromEntries(Object.entries(numbers).map(([name, N]) => [name, { N }])) };
      for (const node of [us, eu]) assert.deepEqual(await get(node, "ann", "merged"), item);
      return true;
    }, "both regions to have the merged item");
  await put(us, "ann", { likes: { N: "10" } }, "merged");
  await holds({ likes: "10" });
  await whilePaused(async () => {
    await update(eu, "SET city = :v, phone = :v ADD likes :v, votes :v", "1");
    await later(() => update(us, "SET city = :v, email = :v, votes = :v ADD likes :v", "2"));
  }, "merged");
  const merged = { city: "2", email: "2", likes: "13", phone: "1", votes: "2" };
  await holds(merged);

  const page = await open(t, "merged");
  await panel(page, "Lost writes").getByText("Only city, votes").waitFor();
  await listed(page, "ann").click();
  await comparison(page).getByText("Counters are not written back: votes.").waitFor();
  assert.deepEqual(await texts(comparison(page).getByRole("rowheader")), [
    "pk key",
    "city ≠ differs",
    "votes ≠ differs",
  ]);
  await confirmed(page, "Write the loser back", "Write back");
  await holds({ ...merged, city: "1" });

  await page.goto("./#/tables/merged/details");
  await panel(page, "Settings").getByText("Per attribute").waitFor();
  await panel(page, "Settings").getByText("likes votes").waitFor();

  await page.goto("./#/tables/merged/items");
  await page.getByRole("button", { name: /ann/ }).click();
  await page.getByText("Which region wrote each attribute").click();
  const rows = page.getByRole("table", { name: "Attribute sources" }).locator("tbody tr");
  await rows.first().waitFor();
  const sources = await texts(rows);
  assert.deepEqual(
    sources.map((row) => /^(\w+) ?(us-east-1|eu-west-1)/.exec(row)?.slice(1).join(" ")),
    ["city us-east-1", "email us-east-1", "likes us-east-1", "phone eu-west-1", "votes us-east-1"],
  );
  assert.match(sources[2], /base 10.*eu-west-1 \+1 .*us-east-1 \+2 /);
  await screenshots(page, "items-sources");
}

async function largeConflicts(t) {
  const count = 44;
  await whilePaused(async () => {
    const pks = Array.from({ length: count }, (_, i) => `item-${i}`);
    await Promise.all(pks.map((pk) => put(eu, pk, { v: { S: "x".repeat(400_000) } }, "large")));
    await later(() => Promise.all(pks.map((pk) => put(us, pk, {}, "large"))));
  }, "large");
  const page = await open(t, "large", { width: 400 });
  await page.getByText("it keeps the newest 41 conflicts").waitFor();
  await panel(page, "Lost writes").getByRole("button", { name: /^pk:/ }).first().click();
  await button(cells(page, "v"), "Show all").waitFor();
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));

  // eu-west-1 records each conflict when the winner arrives.
  const scan = {
    TableName: "large",
    ConsistentRead: true,
    Select: "COUNT",
    FilterExpression: "attribute_not_exists(v)",
  };
  await eventually(async () => (await eu.dynamodb("Scan", scan)).Count === count);
  // A reader stops at its limit. Here every page counts as that large.
  const states = await page.evaluate(async () => {
    const { LogReader } = await import("/console/pages/conflicts/log.js");
    let pages = 0;
    const reader = new LogReader("large", "eu-west-1", () => ++pages * 2 ** 30);
    const read = async () => [await reader.read(new AbortController().signal), pages];
    const before = [await read(), await read()];
    reader.resetLimits();
    return [...before, await read()];
  });
  assert.deepEqual(states, [
    ["stopped", 1],
    ["stopped", 1],
    ["stopped", 2],
  ]);
}

async function denied(t) {
  const reader = await open(t, "guarded", { user: us.users.reader });
  await reader.getByText("You may not read the conflict log of us-east-1").waitFor();

  const pauser = await open(t, "guarded", { user: us.users.pauser });
  await confirmed(pauser, "Create a conflict", "Pause and write");
  await panel(pauser, "Create a conflict").getByText("ResumeReplication").waitFor();
  assert.deepEqual(await pausedRegions("guarded"), []);
}

async function strongTable(t) {
  await us.createTable("strong");
  const ReplicaUpdates = [eu, ap].map((node) => ({ Create: { RegionName: node.region } }));
  await us.dynamodb("UpdateTable", { TableName: "strong", MultiRegionConsistency: "STRONG", ReplicaUpdates });
  await eventually(async () => (await us.activeTable("strong")).MultiRegionConsistency === "STRONG");
  const page = await open(t, "strong");
  await page.getByText("This table is strongly consistent").waitFor();
}

// The scenarios mostly wait for the page to poll, so those with a table of their own run together.
describe("three regions", { concurrency: true }, () => {
  test("conflicts of one table", { concurrency: 1 }, async (t) => {
    const page = await open(t, "orders");
    await t.test("the loser is compared as text and written back unchanged", () => writeBack(page));
    await t.test("a change made since the comparison stops the write-back", () => concurrentChange(page));
    await t.test("a deletion can lose or win", () => deletions(page));
    await t.test("pause holds changes back until resume, and a winner that has not arrived is read where it is", () =>
      pauseAndResume(page),
    );
  });
  test("a conflict is created with any key type, and an earlier pause stays", createConflict);
  test("a merged item shows its sources, and only lost attributes are written back", mergedItem);
  test("large conflicts make the list partial", largeConflicts);
  test("dropped records and equal results are reported", droppedRecords);
  test("a user without permission is told so and pauses nothing", denied);
  test("a strong table explains why it has no conflicts", strongTable);
});

test("a region that is down is named, and a node without routing shows commands", async (t) => {
  await whilePaused(async () => {
    await put(us, "stranded", { v: { S: "lost" } });
    await later(() => put(eu, "stranded", { v: { S: "won" } }));
    await recorded(ap, "stranded");
    await eu.stop();
    const page = await open(t, "orders");
    await page.getByText("eu-west-1 does not answer").waitFor();
    await page.getByRole("listitem", { name: "eu-west-1" }).getByText("Unreachable").waitFor();
    await listed(page, "stranded").click();
    await page.getByText("may not have reached us-east-1 yet").waitFor();
    await page.getByLabel("Other region").selectOption("eu-west-1");
    await confirmed(page, "Create a conflict", "Pause and write");
    await page.getByText("eu-west-1 is unreachable. Nothing was changed.").waitFor();
    await screenshots(page, "conflicts-down");

    eu.args = eu.args.filter((arg) => !arg.startsWith("--routing-listen"));
    await eu.start();
    await page.getByText("eu-west-1 does not answer").waitFor({ state: "detached" });
  });
  const page = await open(t, "typed", {}, eu);
  await page.getByText("Commands", { exact: true }).click();
  const commands = await panel(page, "Create a conflict").locator("pre").innerText();
  assert.match(
    commands,
    /^roundtable replication pause typed us-east-1 .*"it'\\''s":\{"B".*replication resume typed us-east-1/s,
  );
  assert.equal(await button(page, "Create a conflict").count(), 0);
  await screenshots(page, "conflicts-commands");
});

test("a newcomer gets from the demo's address to a conflict", async (t) => {
  await Promise.all(regions.map((node) => node.stop()));
  const demo = await startDemo();
  await eventually(() => demo.output.includes(`${demo.url}/console/`), "the demo to print the console's address");
  const page = await openPage(t, demo, "", { others: demo.regions.slice(1) });
  await page.getByRole("link", { name: "See a conflict between regions" }).click();
  for (const region of ["eu-west-1", "ap-northeast-1"]) {
    await page.getByLabel("Other region").selectOption(region);
    await confirmed(page, "Create a conflict", "Pause and write");
    await cells(page, "writtenIn").getByText(`"${region}"`).waitFor();
    assert.deepEqual((await texts(cells(page, "goods"))).sort(), [
      '["milk", "bread"]',
      '["milk", "eggs"]',
      "goods ≠ differs",
    ]);
    // The demo's port leads to any of three nodes, which apply the resume one after another.
    await eventually(async () => (await demo.operator("GET", "/status")).replication.every((link) => !link.paused));
    await page.getByRole("listitem", { name: region }).getByText("Connected").waitFor();
  }
  await screenshots(page, "conflicts-demo");

  const { hash } = new URL(page.url());
  await page.getByRole("button", { name: "Switch region" }).click();
  await page.getByRole("dialog").getByRole("link", { name: "ap-northeast-1" }).click();
  await page.getByRole("button", { name: "Switch region, now ap-northeast-1" }).waitFor();
  assert.equal(page.url(), `${demo.regions[2].url}/console/${hash}`);
});
