package main

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/status"
)

func TestStatusShowsEachWaitOnce(t *testing.T) {
	s := status.Status{Replication: []status.RemoteStatus{{Region: "ap", LinkProblem: "eu cannot reach ap"}}}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		s.Tables = append(s.Tables, status.TableStatus{Name: name, Waits: map[string][]string{"us": {"us has paused"}, "sa": {"us has paused"}}})
	}
	var out strings.Builder
	if err := new(statusFilter).show(&out, s); err != nil {
		t.Fatal(err)
	}
	const want = "- eu cannot reach ap a, b, c and 2 more us has paused"
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasSuffix(got, want) {
		t.Errorf("the status is %q, want it to end with %q", got, want)
	}
}
