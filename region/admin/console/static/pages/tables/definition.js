// The values of the "Create table" and "Add index" forms, and the requests that they stand for.

/**
 * @typedef {{name: string, type: string}} Key an empty name means no key
 * @typedef {{id: number, name: string, partition: Key, sort: Key, projection: string, included: string}} Index
 * @typedef {{readUnits: string, writeUnits: string}} Units
 * @typedef {object} Definition
 * @property {string} name
 * @property {Key} partition
 * @property {Key} sort
 * @property {string} billing
 * @property {string} readUnits
 * @property {string} writeUnits
 * @property {Index[]} indexes
 * @property {string} stream the view type, or "" for no stream
 * @property {string[]} replicas
 */

export const streamViews = new Map([
  ["NEW_AND_OLD_IMAGES", "New and old images"],
  ["NEW_IMAGE", "New image"],
  ["OLD_IMAGE", "Old image"],
  ["KEYS_ONLY", "Keys only"],
]);

/** @type {Key} */
const noKey = { name: "", type: "S" };

/** @type {Definition} */
export const emptyDefinition = {
  name: "",
  partition: noKey,
  sort: noKey,
  billing: "PAY_PER_REQUEST",
  readUnits: "5",
  writeUnits: "5",
  indexes: [],
  stream: "",
  replicas: [],
};

/**
 * @param {Index[]} others
 * @returns {Index}
 */
export function newIndex(others) {
  return { id: (others.at(-1)?.id ?? 0) + 1, name: "", partition: noKey, sort: noKey, projection: "ALL", included: "" };
}

/** @param {{partition: Key, sort: Key}} keyed */
const keysOf = ({ partition, sort }) => (sort.name ? [partition, sort] : [partition]);

/** @param {{partition: Key, sort: Key}} keyed */
const keySchema = (keyed) =>
  keysOf(keyed).map(({ name }, i) => ({ AttributeName: name, KeyType: i === 0 ? "HASH" : "RANGE" }));

/** @param {{partition: Key, sort: Key}[]} all */
function attributeDefinitions(all) {
  /** @type {Map<string, string>} */
  const types = new Map();
  for (const { name, type } of all.flatMap(keysOf)) {
    if ((types.get(name) ?? type) !== type) {
      throw new Error(`The attribute “${name}” has two different types. Give it the same type in every key.`);
    }
    types.set(name, type);
  }
  return [...types].map(([AttributeName, AttributeType]) => ({ AttributeName, AttributeType }));
}

/** @param {Units | undefined} units */
const throughput = (units) =>
  units && { ReadCapacityUnits: Number(units.readUnits), WriteCapacityUnits: Number(units.writeUnits) };

/** @param {Pick<Index, "projection" | "included">} index */
export function projectionInput(index) {
  const included = index.included
    .split(",")
    .map((name) => name.trim())
    .filter(Boolean);
  return { ProjectionType: index.projection, NonKeyAttributes: index.projection === "INCLUDE" ? included : undefined };
}

/**
 * @param {Index} index
 * @param {Units | undefined} units
 */
function globalIndex(index, units) {
  return {
    IndexName: index.name,
    KeySchema: keySchema(index),
    Projection: projectionInput(index),
    ProvisionedThroughput: throughput(units),
  };
}

/**
 * Returns the input of CreateTable. It throws for mistakes that the request could not express.
 * @param {Definition} d
 */
export function createTableInput(d) {
  const units = d.billing === "PROVISIONED" ? d : undefined;
  return {
    TableName: d.name,
    KeySchema: keySchema(d),
    AttributeDefinitions: attributeDefinitions([d, ...d.indexes]),
    BillingMode: d.billing,
    ProvisionedThroughput: throughput(units),
    GlobalSecondaryIndexes: d.indexes.length > 0 ? d.indexes.map((index) => globalIndex(index, units)) : undefined,
    StreamSpecification: d.stream ? { StreamEnabled: true, StreamViewType: d.stream } : undefined,
  };
}

/**
 * Returns the members of UpdateTable that add an index. It throws as createTableInput does.
 * @param {Index} index
 * @param {Units | undefined} units for a provisioned table
 */
export function createIndexInput(index, units) {
  return {
    AttributeDefinitions: attributeDefinitions([index]),
    GlobalSecondaryIndexUpdates: [{ Create: globalIndex(index, units) }],
  };
}
