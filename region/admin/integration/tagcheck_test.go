package integration

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestStoredTagsAreListedUntilTheyAreRemoved(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		eu, arn := d.At("eu"), new("arn:aws:dynamodb:eu:000000000000:table/orders")
		eu.CreateTable("orders")
		tag := func(key, value string) error {
			_, err := eu.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{ResourceArn: arn, Tags: []types.Tag{{Key: &key, Value: &value}}})
			return err
		}
		listed := func() (text string) {
			for _, p := range eu.Status(t.Context()).Problems {
				if p.Code == "tag_invalid" && p.Degrades() {
					text += fmt.Sprintln(p.Tables, p.Message, p.Detail)
				}
			}
			return text
		}
		stored := map[string]string{
			"roundtable:write-region": "eu", "Roundtable/Counters": "n", catalog.ThrottlingTag: "secret", catalog.ConflictResolutionTag: "newest",
			catalog.WriteRegionsTag: "europe",
		}
		for key, value := range stored {
			if err := tag(key, value); err == nil || !strings.Contains(err.Error(), "ValidationException") {
				t.Errorf("%s=%s: got %v", key, value, err)
			}
		}
		must.Succeed(t, tag("roundtable:stream-retention", "2d"))
		must.Succeed(t, tag("route-table:id", "7"))
		eu.AddReplicas("orders", "us")
		if got := listed(); got != "" {
			t.Fatalf("valid tags are listed: %s", got)
		}

		// An earlier release stored them.
		must.Succeed(t, eu.Node().Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
			table := *txn.State().Tables["orders"]
			table.Tags = maps.Clone(table.Tags)
			maps.Copy(table.Tags, stored)
			txn.PutTable(&table)
			return nil
		}))
		got := listed()
		for _, want := range []string{
			`[orders] the tag "roundtable:write-region" of a table has no effect it is not a setting; did you mean roundtable:write-regions?`,
			"did you mean roundtable:counters?", "expected off, observe or enforce", "expected attribute or item", "every replica accepts writes",
		} {
			if !strings.Contains(got, want) || strings.Contains(got, "secret") {
				t.Errorf("want %q, and no value, in:\n%s", want, got)
			}
		}
		must.Succeed(t, tag("team", "shop"))

		_, err := eu.Client.UntagResource(t.Context(), &dynamodb.UntagResourceInput{ResourceArn: arn, TagKeys: slices.Collect(maps.Keys(stored))})
		must.Succeed(t, err)
		d.Await("the problems to go", func() bool { return listed() == "" })
	})
}
