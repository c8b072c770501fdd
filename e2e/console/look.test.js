// Layout, accessibility and keyboard use of every page, with data.
import assert from "node:assert/strict";
import { test } from "node:test";
import axe from "axe-core";
import { setLook } from "./harness/browser.js";
import { createOrders, loseWrites } from "./harness/orders.js";
import { admin, eventually, openPage, screenshots, signIn, startRegions } from "./harness.js";

const regions = await startRegions(["us-east-1", "eu-west-1"], { users: {} });
const [us] = regions;
// A name of the greatest length, without a place to break the line.
const longName = "W".repeat(255);
const longKey = "K".repeat(128);
const longUser = "U".repeat(64);
await Promise.all([
  us.createTable(longName, { Tags: [{ Key: longKey, Value: longName }] }),
  createProducts(),
  createUser(),
  createOrders(regions).then(() => loseWrites(regions, [1, 2])),
]);

async function createProducts() {
  const index = {
    IndexName: "similar",
    VectorAttribute: { AttributeName: "embedding" },
    Dimensions: 2,
    DistanceFunction: "COSINE",
    Projection: { ProjectionType: "ALL" },
    SearchSchema: [{ AttributeName: "pk", SearchSchemaElementType: "INLINE_FILTER" }],
  };
  await us.createTable("products", { VectorIndexes: [index] });
  const Item = { pk: { S: "kettle" }, embedding: { L: [{ N: "0.6" }, { N: "0.8" }] } };
  await us.dynamodb("PutItem", { TableName: "products", Item });
}

async function createUser() {
  const UserName = longUser;
  const PolicyDocument = JSON.stringify({ Statement: [{ Effect: "Deny", Action: "*", Resource: "*" }] });
  await us.operator("POST", "/iam/enable");
  await us.iam("CreateUser", {
    UserName,
    Path: `/${longName}/`,
    "Tags.member.1.Key": longKey,
    "Tags.member.1.Value": longName,
  });
  await us.iam("CreateAccessKey", { UserName });
  await us.iam("PutUserPolicy", { UserName, PolicyName: longKey, PolicyDocument });
  await us.iam("AttachUserPolicy", { UserName, PolicyArn: "arn:aws:iam::aws:policy/AmazonDynamoDBReadOnlyAccess" });
}

const button = (page, name) => page.getByRole("button", { name, exact: typeof name === "string" });
const panel = (page, name) => page.getByRole("region", { name, exact: true });
const text = (page, wanted) => page.getByRole("main").getByText(wanted).filter({ visible: true }).first().waitFor();

async function openDialog(page, name) {
  await button(page, name).first().click();
  await page.getByRole("dialog").waitFor();
}

/** Each view is a name, a route, and the steps after which it shows its data. */
const views = [
  ["overview", "#/", (page) => text(page, "eu-west-1")],
  ["tables", "#/tables", (page) => text(page, longName)],
  ["create-table", "#/tables", (page) => openDialog(page, "Create table")],
  ["long-name", `#/tables/${longName}/details`, (page) => button(page, "Delete table").waitFor()],
  ["details", "#/tables/orders/details", (page) => text(page, "byCustomer")],
  ["add-index", "#/tables/orders/details", (page) => openDialog(page, "Add index")],
  [
    "enable-ttl",
    "#/tables/orders/details",
    async (page) => {
      await openDialog(page, "Turn on TTL");
      await page.getByLabel("TTL attribute").fill("expires ");
    },
  ],
  [
    "add-tag",
    "#/tables/orders/details",
    async (page) => {
      await openDialog(page, "Add tag");
      await page.getByLabel("Purpose").selectOption("Write regions");
      await page.getByRole("checkbox", { name: "eu-west-1" }).waitFor();
    },
  ],
  ["edit-tag", `#/tables/${longName}/details`, (page) => openDialog(page, `Edit the tag ${longKey}`)],
  ["remove-tag", `#/tables/${longName}/details`, (page) => openDialog(page, `Remove the tag ${longKey}`)],
  ["add-replica", `#/tables/${longName}/details`, (page) => openDialog(page, "Add replica")],
  ["enable-stream", `#/tables/${longName}/streams`, (page) => openDialog(page, "Turn on stream")],
  ["items", "#/tables/orders/items", (page) => text(page, "order-1003")],
  ["item-viewer", "#/tables/orders/items", (page) => openDialog(page, /^View item 1$/)],
  [
    "item-editor",
    "#/tables/orders/items",
    async (page) => {
      await openDialog(page, /^Open .*order-1003/);
      await button(page, "Add attribute").waitFor();
    },
  ],
  [
    "vectors",
    "#/tables/products/vectors",
    async (page) => {
      await page.getByLabel("Vector", { exact: true }).fill("1, 0");
      await eventually(async () => {
        await button(page, "Search").click();
        await panel(page, "Results").getByText("kettle").waitFor({ timeout: 2000 });
        return true;
      }, "the item to be indexed");
    },
  ],
  [
    "add-vector-index",
    "#/tables/products/vectors",
    async (page) => {
      await openDialog(page, "Add vector index");
      await button(page, "Add search attribute").click();
    },
  ],
  ["metrics", "#/tables/orders/metrics", (page) => page.locator("canvas").first().waitFor()],
  ["load", "#/tables/orders/load", (page) => panel(page, "Partitions").getByRole("table").waitFor()],
  [
    "conflicts",
    "#/tables/orders/conflicts",
    async (page) => {
      await button(page, /order-1001/).click();
      await panel(page, "Winner and loser").getByText("cancelled").first().waitFor();
    },
  ],
  [
    "streams",
    "#/tables/orders/streams",
    async (page) => {
      await button(page, "Read from the oldest").click();
      await button(page, "Details").first().waitFor();
      await button(page, "Pause").click();
    },
  ],
  [
    "stream-record",
    "#/tables/orders/streams",
    async (page) => {
      await button(page, "Read from the oldest").click();
      await openDialog(page, "Details");
    },
  ],
  ["backups", "#/tables/orders/backups", (page) => text(page, "before-the-sale")],
  [
    "partiql",
    "#/partiql",
    async (page) => {
      await page.getByRole("textbox", { name: /statement/i }).fill("SELECT * FROM orders");
      await button(page, "Run").click();
      await text(page, "order-1003");
    },
  ],
  ["users", "#/users", (page) => text(page, longUser)],
  ["user", `#/users/${longUser}`, (page) => button(page, /^Deactivate/).waitFor()],
  ["edit-policy", `#/users/${longUser}`, (page) => openDialog(page, /^Edit the policy/)],
  ["new-key", `#/users/${longUser}`, (page) => openDialog(page, "Create access key")],
  ["usage", "#/usage", (page) => page.getByText("Stored and backup bytes").waitFor()],
  ["nodes", "#/nodes", (page) => panel(page, "Memory").locator("canvas").waitFor()],
  ["events", "#/events", (page) => page.getByRole("table", { name: "Events" }).waitFor()],
  ["slow", "#/slow", (page) => page.getByText("A node records at most").waitFor()],
  ["region-switcher", "#/events", (page) => openDialog(page, /^Switch region/)],
  ["manual-search", "manual/search?q=hot+key", (page) => page.getByRole("list", { name: "Results" }).waitFor()],
  ["manual", "manual/operate/hot-keys.md", (page) => page.getByRole("navigation", { name: "On this page" }).waitFor()],
];

/** Runs in the browser. Returns what makes the page or an open dialog scroll sideways. */
function findOverflow() {
  return [document.documentElement, ...document.querySelectorAll("dialog[open]")]
    .filter((element) => element.scrollWidth > element.clientWidth)
    .map((element) => `${element.localName} is ${element.scrollWidth} px wide in ${element.clientWidth} px`);
}

/** Runs in the browser. Returns axe's violations, of the given rules or of all. */
async function findViolations(rules) {
  const { violations } = await globalThis.axe.run({ resultTypes: ["violations"], preload: false, runOnly: rules });
  return violations.flatMap(({ id, nodes }) =>
    nodes.slice(0, 3).map((node) => `${id} at ${node.target}: ${node.failureSummary}`),
  );
}

/** A page that refreshes during axe's run can yield false findings or an error. Real faults repeat. */
async function inspect(page, rules) {
  let found;
  for (let attempt = 0; attempt < 3 && found?.length !== 0; attempt++) {
    const violations = await page.evaluate(findViolations, rules).catch((error) => [String(error)]);
    found = [...violations, ...(await page.evaluate(findOverflow))];
  }
  return found;
}

/** Returns the faults of what the page shows, at both widths and in both color schemes. */
async function findFaults(page, name) {
  await page.waitForFunction(() => !document.querySelector(".loading"));
  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(axe.source);
  const faults = [];
  for (const width of [1600, 400]) {
    for (const colorScheme of ["light", "dark"]) {
      await setLook(page, width, colorScheme);
      // The color scheme changes nothing but colors.
      const rules = colorScheme === "dark" ? ["color-contrast", "link-in-text-block"] : undefined;
      const found = await inspect(page, rules);
      faults.push(...found.map((fault) => `${name}, ${width} px, ${colorScheme}: ${fault}`));
    }
  }
  await screenshots(page, name);
  return faults;
}

test("every page fits and is accessible at 400 and 1,600 px, light and dark", async (t) => {
  const page = await openPage(t, us);
  await button(page, "Sign in").waitFor();
  const faults = await findFaults(page, "sign-in");
  await signIn(page, admin);
  for (const [name, route, show] of views) {
    await page.goto(`./${route}`);
    await show(page);
    faults.push(...(await findFaults(page, name)));
    if (await page.getByRole("dialog").isVisible()) {
      await page.keyboard.press("Escape");
      const discard = page.getByRole("button", { name: "Discard", exact: true });
      if (await discard.isVisible()) await discard.click();
      await page.getByRole("dialog").waitFor({ state: "detached" });
    }
  }
  assert.equal(faults.length, 0, faults.join("\n"));
});

test("the header fits just above the width at which it becomes compact", async (t) => {
  const page = await openPage(t, us, "#/users", { user: admin, width: 641 });
  assert.deepEqual(await page.evaluate(findOverflow), []);
});

const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

/** Presses Tab until the target has the focus, which must then be visible. */
async function tabTo(page, target, key = "Tab") {
  await target.waitFor();
  for (let presses = 0; !(await hasFocus(target)); presses++) {
    assert.ok(presses < 60, `${key} does not reach ${target}`);
    await page.keyboard.press(key);
  }
  const outline = await target.evaluate((element) => getComputedStyle(element).outlineStyle);
  assert.notEqual(outline, "none", `${target} does not show its focus`);
}

test("sign-in, navigation, tabs and dialogs work by keyboard", async (t) => {
  const page = await openPage(t, us);
  const { keyboard } = page;
  const link = (navigation, name) => page.getByRole("navigation", { name: navigation }).getByRole("link", { name });
  const follow = async (target, title, key) => {
    await tabTo(page, target, key);
    await keyboard.press("Enter");
    await eventually(async () => (await page.title()).startsWith(title), `the title ${title}`);
    assert.ok(await hasFocus(page.getByRole("main")), "a new page takes the focus");
  };

  await tabTo(page, page.getByLabel("Access key ID"));
  await keyboard.type(admin.accessKeyId);
  await tabTo(page, page.getByLabel("Secret access key"));
  await keyboard.type(admin.secretAccessKey);
  await keyboard.press("Enter");
  await page.getByRole("heading", { name: "Overview" }).waitFor();

  await follow(link("Main", "Tables"), "Tables", "Shift+Tab");
  await follow(page.getByRole("link", { name: "orders", exact: true }), "Details");
  for (const tab of ["Items", "Vectors", "Metrics", "Load", "Conflicts", "Streams", "Backups"]) {
    await follow(link("Table", tab), tab);
  }

  const opener = button(page, "Create backup");
  const dialog = page.getByRole("dialog");
  await text(page, "before-the-sale");
  await tabTo(page, opener);
  await keyboard.press("Enter");
  await dialog.waitFor();
  assert.ok(await dialog.evaluate((element) => element.matches(":modal:focus-within")), "the dialog takes the focus");
  await tabTo(page, button(dialog, "Cancel"));
  await keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
  assert.ok(await hasFocus(opener), "the focus returns to the opener");
});
