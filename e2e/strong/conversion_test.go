package strong

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// The origin is cut off just before it would commit the conversion.
func TestInterruptedConversionKeepsStream(t *testing.T) {
	for name, end := range map[string]func(*world){
		"commit": func(w *world) {
			w.Net.HealAll()
			w.At("ap").AwaitActive("sessions")
			if table := w.At("ap").Record("sessions"); table.Strong == nil || len(table.Partitions) > 0 {
				w.t.Errorf("the table is %+v", table)
			}
		},
		"rollback": func(w *world) {
			w.Await("the others to give up", func() bool { return w.At("eu").Record("sessions") == nil })
			w.Net.HealAll()
			w.awaitRegional("sessions")
		},
		"forced recovery": func(w *world) {
			w.Stop("eu", "us")
			w.recoverAP()
			w.awaitRegional("sessions")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, processtest.Options{Durable: true}, func(w *world) {
				ap := w.At("ap")
				expire := func(name string) {
					ap.Put("sessions", expiring(name, 0))
					w.Await(name+" to expire", func() bool { return len(ap.Scan("sessions")) == 0 })
				}
				ap.CreateTable("sessions", tagged, streamed)
				w.must(w.setTTL("ap", "sessions", true))
				expire("before")
				must.Get(ap.Client.UpdateTable(w.t.Context(), &dynamodb.UpdateTableInput{
					TableName: aws.String("sessions"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
					ReplicaUpdates: []types.ReplicationGroupUpdate{
						{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("eu")}},
						{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
					},
				}))
				must.Get(ap.Node().Catalog().Await(w.t.Context(), func(s *catalog.State) bool { return s.Tables["sessions"].HandedOver() }))
				w.Net.Cut("ap-1", "eu-1")
				w.Net.Cut("ap-1", "us-1")
				time.Sleep(10 * time.Second)
				end(w)
				ap.AwaitActive("sessions")
				expire("after")
				time.Sleep(time.Second) // for this region's peer to apply it
				w.wantExpiries("ap", "sessions", 2)
				if ap.Record("sessions").Committing {
					w.t.Error("the conversion has not ended")
				}
			})
		})
	}
}
