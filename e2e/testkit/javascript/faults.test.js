import assert from "node:assert/strict";
import { test } from "node:test";
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { start } from "roundtabletest";

test("a retry counts twice", async (t) => {
  const roundtable = await start("us-east-1");
  t.after(() => roundtable.stop());
  const client = new DynamoDB(roundtable.config("us-east-1"));
  const TableName = "Visits";
  const Key = { id: { S: "1" } };
  await client.createTable({
    TableName,
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    BillingMode: "PAY_PER_REQUEST",
  });
  await roundtable.injectFault("error-after-write", { operation: "UpdateItem", table: TableName });
  const ExpressionAttributeValues = { ":one": { N: "1" } };
  await client.updateItem({ TableName, Key, UpdateExpression: "ADD n :one", ExpressionAttributeValues });
  await roundtable.injectFault("throttle", { count: 100 });
  await roundtable.clearFaults();
  await roundtable.injectFault("delay", { delayMs: 1 });
  assert.equal((await client.getItem({ TableName, Key })).Item?.n.N, "2");
  await assert.rejects(roundtable.injectFault("reorder", { operation: "Query" }), /cannot have/);
});
