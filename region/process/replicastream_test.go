package process_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func (r *region) setStream(t *testing.T, view types.StreamViewType) error {
	t.Helper()
	spec := &types.StreamSpecification{StreamEnabled: aws.Bool(view != ""), StreamViewType: view}
	_, err := r.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String("orders"), StreamSpecification: spec})
	if err == nil {
		r.until(t, "the stream's change", func(s *catalog.State) bool { return s.Tables["orders"].Status == catalog.Active })
	}
	return err
}

func (r *region) putOrder(t *testing.T, key string) {
	t.Helper()
	in := &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": str(key)}}
	if _, err := r.client.PutItem(t.Context(), in); err != nil {
		t.Fatal(err)
	}
}

// streamViews lists the view types of the streams of table "orders", oldest first.
func streamViews(s *catalog.State) (views []string) {
	for _, stream := range s.Tables["orders"].Streams {
		views = append(views, stream.View)
	}
	return views
}

func retainedRecords(n int) string {
	return fmt.Sprintf(`roundtable_stream_retained_records{table="orders"} %d`, n)
}

// Nobody reads the streams here, and each still records the writes of both regions.
func TestReplicaStreamsRecordFromTheStart(t *testing.T) {
	regions := start(t, "eu", "us")
	eu, us := regions[0], regions[1]
	table(t, regions, "orders")
	eu.putOrder(t, "a")
	us.putOrder(t, "b")
	shows(t, eu, retainedRecords(2))
	shows(t, us, retainedRecords(2))

	if err := us.setStream(t, types.StreamViewTypeKeysOnly); err != nil {
		t.Fatal(err)
	}
	for _, r := range regions {
		r.until(t, "the chosen view type", func(s *catalog.State) bool {
			return slices.Equal(streamViews(s), []string{"NEW_AND_OLD_IMAGES", "KEYS_ONLY"}) && s.Tables["orders"].Status == catalog.Active
		})
		if err := r.setStream(t, types.StreamViewTypeNewImage); err == nil {
			t.Errorf("region %s replaced a stream that a client had chosen", r.name)
		}
	}
}

// The replica set remembers that the stream was disabled, which must not end the stream of later replicas.
func TestReplicaOfATableWhoseStreamWasDisabled(t *testing.T) {
	regions := start(t, "eu", "us")
	eu, us := regions[0], regions[1]
	table(t, regions, "orders")
	update := func(u types.ReplicationGroupUpdate) {
		t.Helper()
		in := &dynamodb.UpdateTableInput{TableName: aws.String("orders"), ReplicaUpdates: []types.ReplicationGroupUpdate{u}}
		if _, err := eu.client.UpdateTable(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		eu.until(t, "the replica's change", func(s *catalog.State) bool { return s.Tables["orders"].Status == catalog.Active })
	}
	update(types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &us.name}})
	us.until(t, "the deletion", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
	// Asking for the view type that it has keeps the stream.
	for _, view := range []types.StreamViewType{types.StreamViewTypeNewAndOldImages, ""} {
		if err := eu.setStream(t, view); err != nil {
			t.Fatal(err)
		}
	}
	if s := eu.node.Catalog().State(); len(streamViews(s)) != 1 || s.Tables["orders"].OpenStream() != nil {
		t.Fatalf("after disabling the stream: %+v", s.Tables["orders"].Streams)
	}
	eu.putOrder(t, "backfilled")
	update(types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &us.name}})
	eu.putOrder(t, "replicated")
	shows(t, eu, retainedRecords(1))
	shows(t, us, retainedRecords(2))
	if got := streamViews(us.node.Catalog().State()); len(got) != 1 {
		t.Errorf("the new replica has the streams %v, want one", got)
	}
}
