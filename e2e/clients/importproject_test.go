package clients

import "testing"

func TestImportFromTemplate(t *testing.T) {
	m := newMigration(t)
	const properties = `Parameters: {Expiry: {Type: String}}
Resources:
  Other: {Type: AWS::Serverless::SimpleTable}
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      AttributeDefinitions: [{AttributeName: id, AttributeType: N}]
      TimeToLiveSpecification: {AttributeName: !Ref Expiry, Enabled: true}
`
	const index = "      GlobalSecondaryIndexes: [{IndexName: again, KeySchema: [{AttributeName: id, KeyType: HASH}], Projection: {ProjectionType: ALL}}]"
	seed, template := m.file("seed.json", `[{"id": 1, "price": 0.10000000000000000001}]`), m.file("template.yaml", properties)
	m.run(false, "defines Other, Orders, but not users", "import", "users", seed, "--schema", template)
	m.run(true, "imported 1 item", "import", "orders", seed, "--schema", template, "--parameter", "Expiry=expires")
	m.expect("Scan", `{"TableName":"orders"}`, `{"N":"0.10000000000000000001"}`)
	m.expect("DescribeTimeToLive", `{"TableName":"orders"}`, "expires")
	m.run(true, "the index again (id:N HASH, ALL) is not applied, because the table exists",
		"import", "orders", seed, "--merge", "--schema", m.file("new.yaml", properties+index), "--parameter", "Expiry=expires")
}
