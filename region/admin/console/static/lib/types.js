// Shapes of the DynamoDB API that several pages use. Times are seconds since the epoch.

/**
 * Exactly one member is set. Numbers are decimal strings and binary values are base64.
 * @typedef {{
 *   S?: string, N?: string, B?: string, BOOL?: boolean, NULL?: boolean,
 *   SS?: string[], NS?: string[], BS?: string[],
 *   L?: AttributeValue[], M?: {[name: string]: AttributeValue},
 * }} AttributeValue
 */

/** @typedef {{[name: string]: AttributeValue}} Item */

/** @typedef {{AttributeName: string, KeyType: "HASH" | "RANGE"}} KeySchemaElement */
/** @typedef {{AttributeName: string, AttributeType: "S" | "N" | "B"}} AttributeDefinition */
/** @typedef {{ReadCapacityUnits: number, WriteCapacityUnits: number}} ProvisionedThroughput */
/** @typedef {{MaxReadRequestUnits?: number, MaxWriteRequestUnits?: number}} OnDemandThroughput */

/**
 * @typedef {object} IndexDescription
 * @property {string} IndexName
 * @property {KeySchemaElement[]} KeySchema
 * @property {{ProjectionType: string, NonKeyAttributes?: string[]}} Projection
 * @property {string} [IndexArn]
 * @property {string} [IndexStatus]
 * @property {boolean} [Backfilling]
 * @property {number} [IndexSizeBytes]
 * @property {number} [ItemCount]
 * @property {ProvisionedThroughput} [ProvisionedThroughput]
 * @property {OnDemandThroughput} [OnDemandThroughput]
 */

/**
 * @typedef {object} VectorIndexDescription
 * @property {string} IndexName
 * @property {{AttributeName: string}} VectorAttribute
 * @property {number} Dimensions
 * @property {string} DistanceFunction
 * @property {{AttributeName: string, SearchSchemaElementType: "HASH" | "INLINE_FILTER"}[]} [SearchSchema]
 * @property {IndexDescription["Projection"]} Projection
 * @property {string} [IndexStatus]
 * @property {boolean} [Backfilling]
 * @property {number} [IndexSizeBytes]
 * @property {number} [ItemCount]
 */

/**
 * @typedef {object} ReplicaDescription
 * @property {string} RegionName
 * @property {string} [ReplicaStatus]
 * @property {string} [ReplicaStatusDescription]
 * @property {string} [ReplicaStatusPercentProgress]
 */

/**
 * @typedef {object} TableDescription
 * @property {string} TableName
 * @property {string} TableArn
 * @property {string} TableId
 * @property {string} TableStatus
 * @property {number} CreationDateTime
 * @property {KeySchemaElement[]} KeySchema
 * @property {AttributeDefinition[]} AttributeDefinitions
 * @property {number} ItemCount
 * @property {number} TableSizeBytes
 * @property {{BillingMode: string}} [BillingModeSummary]
 * @property {ProvisionedThroughput} [ProvisionedThroughput]
 * @property {OnDemandThroughput} [OnDemandThroughput]
 * @property {IndexDescription[]} [GlobalSecondaryIndexes]
 * @property {IndexDescription[]} [LocalSecondaryIndexes]
 * @property {VectorIndexDescription[]} [VectorIndexes]
 * @property {{StreamEnabled: boolean, StreamViewType?: string}} [StreamSpecification]
 * @property {string} [LatestStreamArn]
 * @property {string} [LatestStreamLabel]
 * @property {string} [GlobalTableVersion]
 * @property {ReplicaDescription[]} [Replicas]
 * @property {{RegionName: string, WitnessStatus?: string}[]} [GlobalTableWitnesses]
 * @property {"EVENTUAL" | "STRONG"} [MultiRegionConsistency]
 * @property {boolean} [DeletionProtectionEnabled]
 * @property {{TableClass: string}} [TableClassSummary]
 * @property {{Status?: string, SSEType?: string, KMSMasterKeyArn?: string}} [SSEDescription]
 * @property {{RestoreInProgress: boolean, RestoreDateTime: number, SourceBackupArn?: string, SourceTableArn?: string}} [RestoreSummary]
 */

/** @typedef {{table: TableDescription, reload: () => void, query: URLSearchParams}} TableProps */

export {};
