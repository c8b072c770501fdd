import assert from "node:assert/strict";
import { test } from "node:test";
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { start } from "roundtabletest";

test("the last writer wins", async (t) => {
  const roundtable = await start("us-east-1", "eu-west-1");
  t.after(() => roundtable.stop());
  const us = new DynamoDB(roundtable.config("us-east-1"));
  const eu = new DynamoDB(roundtable.config("eu-west-1"));
  const TableName = "Carts";
  await us.createTable({
    TableName,
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    BillingMode: "PAY_PER_REQUEST",
  });
  await us.updateTable({ TableName, ReplicaUpdates: [{ Create: { RegionName: "eu-west-1" } }] });
  await roundtable.converge();

  const Key = { id: { S: "1" } };
  await roundtable.cut("us-east-1", "eu-west-1");
  await eu.putItem({ TableName, Item: { ...Key, fruit: { S: "apple" } } });
  await roundtable.advanceTime(1000);
  await us.putItem({ TableName, Item: { ...Key, fruit: { S: "pear" } } });
  assert.equal((await eu.getItem({ TableName, Key })).Item?.fruit.S, "apple");

  await roundtable.heal();
  await roundtable.converge();
  assert.equal((await eu.getItem({ TableName, Key })).Item?.fruit.S, "pear");
});
