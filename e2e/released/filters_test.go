package released

import (
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// longID returns numbers that round to the same float64.
func longID(n int) string { return fmt.Sprintf(`{"N":"100000000000000000%d"}`, n) }

// ownedItem returns an item at distance n from the origin.
func ownedItem(n, tenant int, owner string) string {
	return fmt.Sprintf(`{"pk":{"S":"%d"},"v":{"L":[{"N":"%[1]d"}]},"tenant":%s,"ownerID":%s}`, n, longID(tenant), owner)
}

func (u *upgrade) call(operation, body string) error {
	_, err := describeCall{"DynamoDB_20120810." + operation, body, ""}.send(u.ctx, u.Regions[0])
	return err
}

// createOwners has the release build a vector index whose HASH and filter values have 19 digits.
func (u *upgrade) createOwners() {
	must.Succeed(u.t, u.call("CreateTable", `{"TableName":"owners","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"tenant","AttributeType":"N"},{"AttributeName":"ownerID","AttributeType":"N"}],
		"VectorIndexes":[{"IndexName":"near","VectorAttribute":{"AttributeName":"v"},"Dimensions":1,"DistanceFunction":"EUCLIDEAN","Projection":{"ProjectionType":"ALL"},
		"SearchSchema":[{"AttributeName":"tenant","SearchSchemaElementType":"HASH"},{"AttributeName":"ownerID","SearchSchemaElementType":"INLINE_FILTER"}]}]}`))
	must.Succeed(u.t, sdk.AwaitActive(u.ctx, sdk.Client(u.Regions[0]), "owners", 0))
	for n := range 6 {
		must.Succeed(u.t, u.call("PutItem", `{"TableName":"owners","Item":`+ownedItem(n, n/3, longID(n%3))+`}`))
	}
	u.awaitOwners("", "012")
}

// checkOwners checks that this build tells the IDs apart, and that only cluster version 11 refuses a NULL owner.
func (u *upgrade) checkOwners(version command.Level) {
	u.awaitOwners("ownerID = :one", "1")
	batch := fmt.Sprintf(`{"RequestItems":{"owners":[{"PutRequest":{"Item":%s}},{"PutRequest":{"Item":%s}}]}}`, ownedItem(6, 0, longID(6)), ownedItem(7, 0, `{"NULL":true}`))
	added := "67"
	if version != command.LevelVectorFilters {
		eventually(u.ctx, u.t, "a batch with NULL", func() error { return u.call("BatchWriteItem", batch) })
	} else {
		added = ""
		if err := u.call("BatchWriteItem", batch); err == nil || !strings.Contains(err.Error(), "upgrade finalize") {
			u.t.Errorf("a batch with NULL under the hold: %v", err)
		}
	}
	u.awaitOwners("", "012"+added)
	if version >= command.LevelVectorFilters {
		u.awaitOwners("ownerID IN (:zero, :one)", "01")
		u.awaitOwners("ownerID <> :one", "02"+added)
	}
}

// awaitOwners searches the first tenant's items. test is empty, or uses the value :one.
func (u *upgrade) awaitOwners(test, wantKeys string) {
	u.t.Helper()
	condition, values := "tenant = :zero", `":zero":`+longID(0)
	if test != "" {
		condition, values = condition+" AND "+test, values+`,":one":`+longID(1)
	}
	body := fmt.Sprintf(`{"TableName":"owners","IndexName":"near","TopK":10,"SearchVector":[{"N":"0"}],
		"SearchConditionExpression":%q,"ExpressionAttributeValues":{%s}}`, condition, values)
	eventually(u.ctx, u.t, "the search for "+condition, func() error {
		results, err := describeCall{"DynamoDB_20120810.SearchVectors", body, "SearchResults"}.send(u.ctx, u.Regions[0])
		if err != nil {
			return err
		}
		keys := ""
		for _, result := range results.([]any) {
			keys += fmt.Sprint(result.(map[string]any)["Score"])
		}
		return compare("the keys", wantKeys, keys)
	})
}
