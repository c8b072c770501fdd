package process_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func keysAt(n *processtest.Node) (keys []string) {
	for _, it := range n.Scan("orders") {
		keys = append(keys, it["pk"].(*types.AttributeValueMemberS).Value)
	}
	slices.Sort(keys)
	return keys
}

// putAndDelete writes numbered items, deletes every third again, and returns the keys that remain.
func putAndDelete(t *testing.T, n *processtest.Node, count int) (kept []string) {
	for i := range count {
		pk := fmt.Sprint(n.Region, i)
		it := processtest.Item{"pk": processtest.S(pk)}
		_, err := n.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: it})
		time.Sleep(50 * time.Millisecond)
		if i%3 > 0 {
			kept = append(kept, pk)
		} else if err == nil {
			_, err = n.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String("orders"), Key: it})
		}
		if err != nil {
			t.Errorf("write %s: %v", pk, err)
		}
	}
	return kept
}

func TestGlobalTableSplitsInBothRegions(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		var writers sync.WaitGroup
		var fromEU, fromUS []string
		writers.Go(func() { fromEU = putAndDelete(t, eu, 90) })
		writers.Go(func() { fromUS = putAndDelete(t, us, 90) })
		time.Sleep(time.Second)
		eu.Split("orders")
		if err := us.Replicator().Pause("eu"); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second) // a backlog builds up
		eu.Split("orders")
		us.Split("orders")
		writers.Wait()
		if err := us.Replicator().Resume("eu"); err != nil {
			t.Error(err)
		}
		want := slices.Sorted(slices.Values(append(fromEU, fromUS...)))
		d.Await("the regions to converge", func() bool { return slices.Equal(keysAt(eu), want) && slices.Equal(keysAt(us), want) })

		d.Await("a comparison", func() bool {
			run, err := eu.Replicator().Repairer().Verify(t.Context(), "orders", "")
			if err != nil || !run.Done || run.Results[0].Failure != "" {
				return false
			}
			if got := run.Results[0]; got.Local+got.Remote > 0 {
				t.Errorf("replication had left items to repair: %+v", got)
			}
			return run.Results[0].Items == len(want)
		})

		// A round begins five minutes after the replica was added.
		time.Sleep(4 * time.Minute)
		d.Await("a tombstone GC round in both regions", func() bool {
			members := eu.Record("orders").Global.Members
			return members["eu"].Turn.Done > members["eu"].Turn.Base && members["us"].Turn.Done > members["us"].Turn.Base
		})
	})
}
