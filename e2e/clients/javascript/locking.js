// ElectroDB: the manual's recipe for optimistic locking with attribute-level merge.
//
//   locking.js STEP REGION URL REGION URL
//
// The test holds replication back during the step "update".
const assert = require("node:assert/strict");
const { DynamoDB } = require("@aws-sdk/client-dynamodb");
const { Entity } = require("electrodb");

const entity = (region, endpoint) => new Entity({
  model: { entity: "profile", version: "1", service: "people" },
  attributes: { id: { type: "string" }, city: { type: "string" }, phone: { type: "string" }, version: { type: "number" } },
  indexes: { profiles: { pk: { field: "pk", composite: ["id"] } } },
}, { table: "profiles", client: new DynamoDB({ region, endpoint, credentials: { accessKeyId: "any", secretAccessKey: "any" } }) });

const [local, remote] = [entity(...process.argv.slice(3, 5)), entity(...process.argv.slice(5, 7))];
const read = async (Profile) => (await Profile.get({ id: "ann" }).go({ consistent: true })).data;

async function change(Profile, profile, changes) {
  await Profile.patch({ id: profile.id }).set(changes).add({ version: 1 })
    .where(({ version }, { eq }) => eq(version, profile.version)).go();
}

const steps = {
  create: () => local.create({ id: "ann", city: "Rome", version: 1 }).go(),
  async update() {
    await change(local, await read(local), { city: "Oslo" });
    await change(remote, await read(remote), { phone: "555" });
    assert.deepEqual([(await read(local)).version, (await read(remote)).version], [2, 2]);
  },
  async check() {
    await assert.rejects(change(local, { id: "ann", version: 2 }, { phone: "none" }), /conditional request failed/);
    const merged = await read(local);
    assert.deepEqual(merged, { id: "ann", city: "Oslo", phone: "555", version: 3 });
    await change(local, merged, { city: "Bern" });
  },
};

steps[process.argv[2]]();
