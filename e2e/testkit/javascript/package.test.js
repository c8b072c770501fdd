// Tests the installed package. The Go tests in the folder above cover the life of the process.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, beforeEach, describe, test } from "node:test";
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { RoundtableError, start } from "roundtabletest";

const [US, EU] = ["us-east-1", "eu-west-1"];
const TableName = "Carts";
const Key = { id: { S: "1" } };
const HOUR_MS = 3_600_000;

process.env.ROUNDTABLE_LOG_LEVEL = "invalid"; // must not reach the binary
const roundtable = await start();

describe("running regions", () => {
  const us = new DynamoDB(roundtable.config(US));
  const eu = new DynamoDB(roundtable.config(EU));

  beforeEach(async () => {
    await roundtable.reset();
    await us.createTable({
      TableName,
      KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
      AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
      BillingMode: "PAY_PER_REQUEST",
    });
    await us.updateTable({ TableName, ReplicaUpdates: [{ Create: { RegionName: EU } }] });
    await roundtable.converge();
  });

  after(async () => {
    await roundtable[Symbol.asyncDispose]();
    assert.equal(roundtable.running, false);
    await roundtable.stop();
    await assert.rejects(roundtable.reset(), /is not running/);
  });

  test("converge times out while cut", async () => {
    await roundtable.cut(EU);
    await us.putItem({ TableName, Item: Key });
    await assert.rejects(roundtable.converge(200), (error) => error instanceof RoundtableError && error.status === 504);
    await roundtable.heal(US, EU);
    await roundtable.converge();
    assert.deepEqual((await eu.getItem({ TableName, Key })).Item, Key);
  });

  test("delay", async () => {
    await roundtable.delay(US, EU, 300);
    const began = performance.now();
    await us.putItem({ TableName, Item: Key });
    await roundtable.converge();
    assert.ok(performance.now() - began >= 300);
  });

  test("advanceTime expires items", async () => {
    await us.updateTimeToLive({ TableName, TimeToLiveSpecification: { Enabled: true, AttributeName: "expires" } });
    const expires = { N: `${Math.round((Date.now() + 24 * HOUR_MS) / 1000)}` };
    await us.putItem({ TableName, Item: { ...Key, expires } });
    assert.ok((await us.getItem({ TableName, Key })).Item);
    await roundtable.advanceTime(25 * HOUR_MS);
    assert.equal((await us.getItem({ TableName, Key })).Item, undefined);
  });

  test("now", async () => {
    const before = Date.now();
    await roundtable.advanceTime(HOUR_MS);
    const unshifted = (await roundtable.now()).getTime() - HOUR_MS;
    assert.ok(before <= unshifted && unshifted <= Date.now());
  });

  test("bad arguments", async () => {
    assert.deepEqual(roundtable.regions, [US, EU]);
    assert.throws(() => roundtable.config("mars-1"), /mars-1.*the regions are us-east-1, eu-west-1/);
    await assert.rejects(roundtable.cut(US, "mars-1"), { message: /^cut: [^{].*mars-1/ });
    // @ts-expect-error: the declarations refuse this too
    await assert.rejects(roundtable.advanceTime("25h"), /a number of milliseconds/);
  });
});

test("a bad flag reports standard error", async () => {
  await assert.rejects(start(US, { args: ["--no-such-flag"] }), /exited with status.*unknown flag: --no-such-flag/s);
});

test("a wrong binary", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "binary-"));
  const binary = join(folder, "binary");
  process.env.ROUNDTABLE_BINARY = binary;
  t.after(() => {
    delete process.env.ROUNDTABLE_BINARY;
    rmSync(folder, { recursive: true });
  });
  await assert.rejects(start(), /cannot be run.*ENOENT/);
  writeFileSync(binary, "#!/bin/sh\nexec cat\n", { mode: 0o755 });
  await assert.rejects(start({ timeoutMs: 100 }), /was not ready after 100 ms/);
  writeFileSync(binary, "#!/bin/sh\necho hello; exec cat\n");
  await assert.rejects(start(), /printed "hello" instead of its endpoints/);
});

test("load", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "roundtable-load-"));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "template.yaml"), "Resources: {Carts: {Type: AWS::Serverless::SimpleTable}}");
  const loaded = await start(US, { load: folder });
  t.after(() => loaded.stop());
  assert.deepEqual((await new DynamoDB(loaded.config(US)).listTables({})).TableNames, [TableName]);
});
