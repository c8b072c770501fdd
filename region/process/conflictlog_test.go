package process_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (r *region) limitConflicts(t *testing.T, limit string) error {
	_, err := r.client.TagResource(t.Context(), &dynamodb.TagResourceInput{
		ResourceArn: aws.String("arn:aws:dynamodb:" + r.name + ":000000000000:table/orders"),
		Tags:        []types.Tag{{Key: aws.String(schema.ConflictLimitTag), Value: &limit}},
	})
	return err
}

// conflictLog reads a region's whole log through r.
func (r *region) conflictLog(t *testing.T, of string) (all []admin.Conflict, dropped *admin.DroppedConflicts) {
	t.Helper()
	for from := ""; ; {
		var page admin.Conflicts
		if err := json.Unmarshal([]byte(get(t, r.url+"/conflicts/orders?region="+of+"&from="+url.QueryEscape(from))), &page); err != nil {
			t.Fatal(err)
		}
		if all, from = append(all, page.Conflicts...), page.Next; !page.More {
			return all, page.Dropped
		}
	}
}

func TestConflictLimitAndDroppedRecords(t *testing.T) {
	regions := start(t, "eu", "us")
	eu, us := regions[0], regions[1]
	table(t, regions, "orders")
	for _, bad := range []string{"", "99", "1000001", "-100", "1e3"} {
		if err := eu.limitConflicts(t, bad); err == nil || !strings.Contains(err.Error(), "from 100 to 1000000") {
			t.Errorf("a limit of %q: %v", bad, err)
		}
	}
	if err := eu.limitConflicts(t, "100"); err != nil {
		t.Fatal(err)
	}
	eu.replicationAction(t, "us/pause", http.StatusNoContent)
	us.replicationAction(t, "eu/pause", http.StatusNoContent)
	for _, r := range regions {
		for i := range 320 { // each of the two partitions gets over 100
			r.putOrder(t, fmt.Sprint(i))
		}
	}
	// The later writes are those of us, so each of them reaches eu.
	eu.replicationAction(t, "us/resume", http.StatusNoContent)
	us.replicationAction(t, "eu/resume", http.StatusNoContent)
	shows(t, eu, `roundtable_conflict_dropped_records{table="orders"} 120`)
	for _, via := range regions {
		all, dropped := via.conflictLog(t, "eu")
		if len(all) != 200 || !all[0].Equal || dropped == nil || *dropped != (admin.DroppedConflicts{Count: 120, Exact: true}) {
			t.Errorf("through %s: %d conflicts and %+v dropped; want 200 with equal results, and exactly 120", via.name, len(all), dropped)
		}
	}
}
