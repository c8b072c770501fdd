package model

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// bulkBucket is the folder of the object store that requests may name.
const bulkBucket = "bulk"

type bulkOperation struct {
	BulkOperationArn, BulkOperationStatus string
	ProcessedItemCount, FailedItemCount   int
}

// bulkRequest stores items as an object, and returns the request that loads it.
func (r *run) bulkRequest(items []item) request {
	var text bytes.Buffer
	for _, it := range items {
		r.must("encode an item", json.NewEncoder(&text).Encode(object{"Item": it}))
	}
	name := fmt.Sprintf("input-%d.json", r.unique())
	r.must("create the bucket", os.MkdirAll(filepath.Join(r.objects, bulkBucket), 0o700))
	r.must("write the input", os.WriteFile(filepath.Join(r.objects, bulkBucket, name), text.Bytes(), 0o600))
	return r.table.request("StartBulkPutItems", object{
		"InputS3Configuration":  object{"S3Bucket": bulkBucket, "S3KeyPrefix": name, "InputFormat": "DYNAMODB_JSON"},
		"OutputS3Configuration": object{"S3Bucket": bulkBucket, "OutputType": []string{"ERROR"}},
	})
}

// awaitBulk returns an operation once it has ended, and checks that it is listed first.
func (r *run) awaitBulk(arn string) (op bulkOperation) {
	r.await("the bulk operation", func() error {
		res, err := r.send(r.table.home().Nodes[0], request{"DescribeBulkOperation", object{"BulkOperationArn": arn}})
		if op = res.BulkOperationDescription; err == nil && (op.BulkOperationStatus == "IN_PROGRESS" || op.BulkOperationStatus == "CANCELLING") {
			return fmt.Errorf("it is %s", op.BulkOperationStatus)
		}
		return err
	})
	listed := r.ok(request{"ListBulkOperations", object{"MaxResults": 1}}).BulkOperationsSummaryList
	if len(listed) != 1 || listed[0].BulkOperationArn != arn || listed[0].BulkOperationStatus != op.BulkOperationStatus {
		r.must("list bulk operations", fmt.Errorf("got %+v, want %+v", listed, op))
	}
	return op
}

// bulkPut loads legal and illegal items with repeated keys. Replicated tables refuse it.
func bulkPut(r *run) {
	items := times(20, func() item { return r.drawItem(r.drawKey()) })
	items = append(items, r.largeItem(r.longestKey(), maxItem), r.largeItem(r.shortKey(), maxItem+1))
	if !r.expect(r.table.kind == regional, r.bulkRequest(items)) {
		return
	}
	arn := r.ok(request{"ListBulkOperations", object{}}).BulkOperationsSummaryList[0].BulkOperationArn
	want := bulkOperation{arn, "COMPLETED_WITH_ERRORS", len(items), 0}
	for _, it := range items {
		if r.table.accepts(it) {
			r.table.put(it)
		} else {
			want.FailedItemCount++
		}
	}
	if got := r.awaitBulk(arn); got != want {
		r.must("bulk put", fmt.Errorf("got %+v, want %+v", got, want))
	}
	r.checkTable()
}

// cancelBulkPut checks that a canceled operation has written exactly the items that it counts.
func cancelBulkPut(r *run) {
	// At the lowest rate, the repeats of the last item take half a minute.
	items := append(times(5, r.newItem), r.largeItem(r.shortKey(), 300<<10))
	for range 100 {
		items = append(items, items[5])
	}
	start := r.bulkRequest(items)
	start.body["MaxWriteRequestUnits"] = 1024
	arn := r.ok(start).BulkOperationDescription.BulkOperationArn
	r.failsAt(r.node(), start, "ResourceInUseException")
	r.await("the first writes", func() error {
		res, err := r.send(r.table.home().Nodes[0], request{"DescribeBulkOperation", object{"BulkOperationArn": arn}})
		if n := res.BulkOperationDescription.ProcessedItemCount; err == nil && n < 6 {
			return fmt.Errorf("%d items are processed", n)
		}
		return err
	})
	r.ok(request{"CancelBulkOperation", object{"BulkOperationArn": arn}})
	op := r.awaitBulk(arn)
	if op.BulkOperationStatus != "CANCELLED" {
		r.must("cancel the bulk put", fmt.Errorf("got %+v", op))
	}
	for _, it := range items[:op.ProcessedItemCount] {
		if r.table.accepts(it) {
			r.table.put(it)
		}
	}
	r.checkTable()
}
