package process_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/repair/versionreset"
	"github.com/roundtabledb/roundtable/region/process"
)

func (r *region) resetVersions(t *testing.T, table string) (result versionreset.Progress, refusal string) {
	t.Helper()
	response, err := http.Post(r.url+"/replication/"+table+"/reset-versions", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(body, &result) != nil {
		return result, fmt.Sprintf("%d %s", response.StatusCode, body)
	}
	return result, ""
}

// A new region has met no other region that could veto its fast clock.
func TestRegionWithAFastClock(t *testing.T) {
	var ahead atomic.Int64
	ahead.Store(int64(5 * time.Hour))
	d := onLoopback(t, func(c *process.Config) {
		c.Node.ID, c.Node.Clock.Every = "a", 50*time.Millisecond
		if c.Node.Region == "eu" {
			c.Node.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}
	}, "eu", "us")
	us, eu := startRegion(d, "us"), startRegion(d, "eu")
	shows(t, us, `roundtable_replication_link_up{remote_region="eu"} 1`)
	table(t, []*region{us}, "orders")
	name := aws.String("orders")
	_, err := us.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: name, ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &eu.name}}},
	})
	if err == nil || !strings.Contains(err.Error(), "ValidationException: The times of regions us and eu differ by") {
		t.Fatalf("adding a replica while the clocks disagree: %v", err)
	}
	// A node of an older release invites without that check.
	_, err = us.process.Replicator().Tables().UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
		now := time.Now().UnixMilli()
		t.Global, t.Status = &catalog.Global{ID: t.ID, Members: map[string]catalog.Member{}}, catalog.Updating
		t.Global.Members["us"] = catalog.Member{Version: t.Global.Next("us", now), Present: true, Status: catalog.ReplicaActive}
		t.Global.Invite("eu", "us", now)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []*region{eu, us} {
		r.until(t, "the replica", func(s *catalog.State) bool {
			return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
		})
	}
	put := func(r *region, pk string, expires time.Duration) {
		t.Helper()
		_, err := r.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: name, Item: map[string]types.AttributeValue{
			"pk": &types.AttributeValueMemberS{Value: pk}, "ttl": &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Add(expires).Unix())},
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	holds := func(n int, regions ...*region) {
		t.Helper()
		for _, r := range regions {
			shows(t, r, fmt.Sprintf(`roundtable_table_items{table="orders"} %d`, n))
		}
	}
	put(us, "live", time.Hour)
	put(us, "expired", -time.Hour)
	holds(2, eu)
	spec := &types.TimeToLiveSpecification{AttributeName: aws.String("ttl"), Enabled: aws.Bool(true)}
	if _, err := us.client.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{TableName: name, TimeToLiveSpecification: spec}); err != nil {
		t.Fatal(err)
	}
	eu.until(t, "TTL", func(s *catalog.State) bool { return s.Tables["orders"].Expires != "" })
	shows(t, eu, "roundtable_ttl_suspended_tables 1")
	holds(1, us, eu)
	if s := eu.process.Status(t.Context()).Clocks; !strings.Contains(s.TTLSuspended["orders"], "ahead") || s.Remotes["us"].Ahead.Round(time.Hour) != -5*time.Hour {
		t.Errorf("status: %+v", s)
	}
	for i := range 10 {
		put(eu, fmt.Sprint(i), time.Hour)
	}
	for _, r := range []*region{us, eu} {
		if _, refusal := r.resetVersions(t, "orders"); !strings.Contains(refusal, "409") || !strings.Contains(refusal, "differ by") {
			t.Errorf("a reset in %s while the clocks disagree: %q", r.name, refusal)
		}
	}

	ahead.Store(0)
	shows(t, eu, "roundtable_ttl_suspended_tables 0", "roundtable_future_version_tables 1")
	if _, refusal := eu.resetVersions(t, "missing"); !strings.Contains(refusal, "not found") {
		t.Errorf("a reset of a missing table: %q", refusal)
	}
	if got, refusal := eu.resetVersions(t, "orders"); got.Partitions != 2 || got.Renewed != 10 || got.Next != nil {
		t.Errorf("first pass: %+v %s", got, refusal)
	}
	if got, refusal := eu.resetVersions(t, "orders"); got.Partitions+got.Renewed != 0 || got.Scanned != 12 {
		t.Errorf("second pass: %+v %s", got, refusal)
	}
	shows(t, eu, "roundtable_future_version_tables 0")
	put(eu, "new", time.Hour)
	holds(12, us, eu)
}
