package testkit

import (
	"net/http"
	"testing"
)

func TestConvergeWaitsForMergedWrites(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a", "b"}})
	f.create("any", "a")
	f.call("any", "a", "UpdateTable", `{"TableName":"orders","ReplicaUpdates":[{"Create":{"RegionName":"b"}}]}`, "TableDescription")
	f.post("converge", "")
	f.call("any", "a", "TagResource", `{"ResourceArn":"arn:aws:dynamodb:a:000000000000:table/orders",
		"Tags":[{"Key":"roundtable:conflict-resolution","Value":"attribute"},{"Key":"roundtable:counters","Value":"n"}]}`, "")
	f.post("converge", "")

	// The write in a is the older one, so it changes the item in b but not its version.
	const item = `{"TableName":"orders","Key":{"id":{"S":"1"}}`
	f.post("cut", `{"regions":["a"]}`)
	for _, region := range f.o.Regions {
		f.call("any", region, "UpdateItem", item+`,"UpdateExpression":"ADD n :x","ExpressionAttributeValues":{":x":{"N":"200"}}}`, "{}")
	}
	f.send("POST /dev/converge", `{"timeout":"50ms"}`, http.StatusGatewayTimeout, "from a to b: the link is cut")
	f.post("heal", "")
	f.post("converge", "")
	for _, region := range f.o.Regions {
		f.call("any", region, "GetItem", item+"}", `"n":{"N":"400"}`)
	}
}
