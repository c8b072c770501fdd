// Increments a counter and reads it back, with default settings. See counters_test.go.
const { DynamoDB } = require("@aws-sdk/client-dynamodb");
const { setTimeout: sleep } = require("node:timers/promises");

const client = new DynamoDB({ endpoint: process.env.AWS_ENDPOINT_URL });
const item = { TableName: "counters", Key: { pk: { S: "javascript" } } };
const add = { UpdateExpression: "ADD n :one", ExpressionAttributeValues: { ":one": { N: "1" } }, ReturnValues: "ALL_NEW" };
const operations = {
  add: async () => (await client.updateItem({ ...item, ...add })).Attributes.n.N,
  get: async () => (await client.getItem({ ...item, ConsistentRead: true })).Item.n.N,
};

(async () => {
  for (;;) {
    for (const [name, call] of Object.entries(operations)) {
      const began = Date.now();
      const result = await call().catch(String);
      console.log(`${name} ${Date.now() - began} ${result}`);
      await sleep(50);
    }
  }
})();
