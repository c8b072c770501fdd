package bulkput_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// costlyRecords stores large items, and returns short records whose conditions they make false. These
// cost 12 seconds of slowRequest's rate, which is known only once they were sent.
func (f *fixture) costlyRecords() string {
	var b strings.Builder
	for i := range 32 {
		f.node.Put(table, processtest.Item{"pk": processtest.S(fmt.Sprint("large", i)), "v": processtest.S(strings.Repeat("x", 400_000))})
		fmt.Fprintf(&b, `{"Item":{"pk":{"S":"large%d"}},"ConditionExpression":"attribute_not_exists(pk)"}`+"\n", i)
	}
	return b.String()
}

// startSlowly starts a slow operation that does not report false conditions, and lets it use up its units.
func (f *fixture) startSlowly() *description {
	in := slowRequest()
	in.OutputS3Configuration.OutputType = []types.OutputTypeEnum{types.OutputTypeEnumError}
	d := f.start(in)
	time.Sleep(3 * time.Second)
	return d
}

func TestWaitForUnitsDoesNotBlockOtherJobs(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		records := f.costlyRecords()
		for i := range 300 { // more tasks than a node has slots
			f.put(fmt.Sprint("slow/", i), records)
		}
		f.node.CreateTable("other")
		f.startSlowly()
		f.put("fast", lines(0, 10))
		in := request()
		in.TableName, in.InputS3Configuration.S3KeyPrefix = aws.String("other"), aws.String("in/fast")
		d := f.expect(f.start(in), 10, 0)
		if took := d.EndTime.Sub(*d.StartTime); took > 7*time.Second {
			t.Errorf("the second operation took %s", took)
		}
	})
}

func TestItemsMustFitAnIndexThatIsAddedDuringTheWaitForUnits(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		f.put("1", f.costlyRecords()+lines(0, 300)+`{"Item":{"pk":{"S":"number"},"g":{"N":"1"}}}`)
		d := f.startSlowly()
		var indexed dynamodb.CreateTableInput
		withIndex(&indexed)
		x := indexed.GlobalSecondaryIndexes[0]
		_, err := f.node.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String(table), AttributeDefinitions: indexed.AttributeDefinitions,
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{
				Create: &types.CreateGlobalSecondaryIndexAction{IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection},
			}},
		})
		f.must(err)
		f.expect(d, 333, 1)
	})
}
