package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

// regions is a deployment of single-node regions in this process. Cases run against the first.
type regions []*Endpoint

func startRegions(t *testing.T, partitions int, names ...string) regions {
	t.Helper()
	if os.Getenv("ENDPOINT") != "" {
		t.Skip("this test starts its own regions")
	}
	d := deploy(t, partitions, group.Tuning{}, names...)
	var all regions
	for _, name := range names {
		all = append(all, &Endpoint{dynamo.Endpoint{
			URL: d.At(name).URL, Region: name, Client: d.HTTP,
			Credentials: aws.Credentials{AccessKeyID: "conformance", SecretAccessKey: "conformance"},
		}})
		eventually(t, func() string {
			for _, r := range d.At(name).Status(t.Context()).Replication {
				if r.Linked == 0 {
					return "no link to " + r.Region
				}
			}
			return ""
		})
	}
	return all
}

// poll calls check until it reports no problem or the timeout expires, and returns its last result.
func poll(timeout time.Duration, check func() string) string {
	deadline := time.Now().Add(timeout)
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		if problem := check(); problem == "" || time.Now().After(deadline) {
			return problem
		}
		<-time.After(pause)
	}
}

func eventually(t *testing.T, check func() string) {
	t.Helper()
	if problem := poll(2*time.Minute, check); problem != "" {
		t.Fatal(problem)
	}
}

// must sends a request that has to succeed.
func (e *Endpoint) must(t *testing.T, operation, format string, args ...any) []byte {
	t.Helper()
	body := fmt.Sprintf(format, args...)
	status, got, err := e.Call(context.Background(), operation, body)
	if err != nil || status != http.StatusOK {
		t.Fatalf("%s: %s %s: %d %s, %v", e.Region, operation, short(body), status, got, err)
	}
	return got
}

// replicate creates a table and requests a replica in every other region.
func (rs regions) replicate(t *testing.T, table Table, consistency string) {
	t.Helper()
	if err := rs[0].Create(t.Context(), table); err != nil {
		t.Fatal(err)
	}
	var updates []string
	for _, r := range rs[1:] {
		updates = append(updates, fmt.Sprintf(`{"Create":{"RegionName":%q}}`, r.Region))
	}
	rs[0].must(t, "UpdateTable", `{"TableName":%q,"MultiRegionConsistency":%q,"ReplicaUpdates":[%s]}`, table.Name, consistency, strings.Join(updates, ","))
}

// awaitReplicas waits until every region shows the table and all its replicas as ACTIVE.
func (rs regions) awaitReplicas(t *testing.T, table Table) {
	t.Helper()
	active, err := parseAnswer(http.StatusOK, expand(fmt.Sprintf(`has {"Table":{"TableStatus":"ACTIVE","Replicas":[<<%d, {"ReplicaStatus":"ACTIVE"}>>]}}`, len(rs)-1)))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rs {
		eventually(t, func() string {
			status, got, err := r.Call(t.Context(), "DescribeTable", fmt.Sprintf(`{"TableName":%q}`, table.Name))
			if err != nil {
				t.Fatal(err)
			}
			return Step{Answers: []Answer{active}}.mismatch(status, got)
		})
	}
}

// scan returns the set of a table's items.
func (e *Endpoint) scan(t *testing.T, table Table, consistent bool) map[string]bool {
	t.Helper()
	items := map[string]bool{}
	for start := ""; ; {
		var page struct {
			Items            []json.RawMessage
			LastEvaluatedKey json.RawMessage
		}
		if err := json.Unmarshal(e.must(t, "Scan", `{"TableName":%q,"ConsistentRead":%t%s}`, table.Name, consistent, start), &page); err != nil {
			t.Fatal(err)
		}
		for _, item := range page.Items {
			items[string(item)] = true
		}
		if page.LastEvaluatedKey == nil {
			return items
		}
		start = `,"ExclusiveStartKey":` + string(page.LastEvaluatedKey)
	}
}
