package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/admin"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// splittingNode is an operations port with one table, whose splits need a second request.
type splittingNode struct {
	sync.Mutex
	partitions []admin.Partition
	// refuses is a group that cannot be split.
	refuses cluster.GroupID
	// moves is how many splits are canceled because their partition is being moved.
	moves int
}

func (n *splittingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.Lock()
	defer n.Unlock()
	if r.Method == http.MethodGet {
		_ = json.NewEncoder(w).Encode(admin.PartitionList{Partitions: n.partitions})
		return
	}
	var group cluster.GroupID
	_, _ = fmt.Sscanf(r.URL.Path, "/partitions/orders/%d/split", (*uint64)(&group))
	i := slices.IndexFunc(n.partitions, func(p admin.Partition) bool { return p.Group == group })
	if i < 0 || group == n.refuses {
		http.Error(w, "cannot split", http.StatusConflict)
		return
	}
	if n.moves > 0 && r.URL.RawQuery != "" {
		n.moves--
		w.Header().Set(errcode.Header, string(errcode.SplitPeersMoving))
		http.Error(w, "any wording", http.StatusServiceUnavailable)
		return
	}
	progress := admin.SplitProgress{Left: group * 10, Right: group*10 + 1}
	if progress.Done = r.URL.RawQuery == fmt.Sprintf("left=%d", uint64(progress.Left)); progress.Done {
		half := n.partitions[i].Bytes / 2
		n.partitions = slices.Replace(n.partitions, i, i+1, admin.Partition{Group: progress.Left, Bytes: half}, admin.Partition{Group: progress.Right, Bytes: half})
	}
	_ = json.NewEncoder(w).Encode(progress)
}

func TestTableCommands(t *testing.T) {
	for _, c := range []struct {
		args, output, sizes string
		splitting, refuses  cluster.GroupID
		moves               int
	}{
		{args: "partitions", output: "g3     active  8-f     0      100    b       a,b", sizes: "[800 100]"},
		{args: "split", output: "split g2 into g20 and g21\norders: has 3 partitions", sizes: "[400 400 100]"},
		{args: "split --partitions 5", output: "has 5 partitions", sizes: "[200 200 200 200 100]"},
		{args: "split --partitions 5", moves: 3, output: "has 5 partitions", sizes: "[200 200 200 200 100]"},
		{args: "split --partitions 3", splitting: 3, output: "has 3 partitions", sizes: "[800 50 50]"},
		{args: "split --partitions 1", output: "has 2 partitions", sizes: "[800 100]"},
		{args: "split --partitions 9", refuses: 21, output: "split g21: cannot split", sizes: "[200 200 400 100]"},
		{args: "split --group g3", output: "split g3 into g30 and g31", sizes: "[800 50 50]"},
		{args: "split --group third", output: "--group must be", sizes: "[800 100]"},
		{args: "split --group=", output: "--group must be", sizes: "[800 100]"},
		{args: "split --partitions 0", output: "between 1 and", sizes: "[800 100]"},
		{args: "split --partitions 4 --group 3", output: "none of the others", sizes: "[800 100]"},
	} {
		node := &splittingNode{refuses: c.refuses, moves: c.moves, partitions: []admin.Partition{
			{Group: 2, Bytes: 800},
			{Group: 3, Bytes: 100, FirstHash: "8", LastHash: "f", Leader: "b", Nodes: []cluster.NodeID{"a", "b"}, Splitting: c.splitting == 3},
		}}
		port := httptest.NewServer(node)
		var out strings.Builder
		cmd := tableCommand()
		cmd.SetArgs(append(strings.Fields(c.args), "orders", "--endpoint", port.URL))
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		port.Close()
		var sizes []int64
		for _, p := range node.partitions {
			sizes = append(sizes, p.Bytes)
		}
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, c.output) || fmt.Sprint(sizes) != c.sizes {
			t.Errorf("%s: printed %q and left %v; want %q and %s", c.args, got, sizes, c.output, c.sizes)
		}
	}
}

func TestEmptyPartitionsSplitByHashRange(t *testing.T) {
	partitions := []admin.Partition{
		{Group: 2, FirstHash: "00", LastHash: "1f"}, {Group: 3, FirstHash: "20", LastHash: "7f"}, {Group: 4, FirstHash: "80", LastHash: "ff"},
	}
	if got := nextSplits(partitions, 3); !slices.Equal(got, []cluster.GroupID{4, 3}) {
		t.Errorf("chose %v", got)
	}
}

func TestNearlyEmptyPartitionsSplitByHashRange(t *testing.T) {
	partitions := []admin.Partition{
		{Group: 2, FirstHash: "00", LastHash: "1f", Items: 1, Bytes: 50}, {Group: 3, FirstHash: "20", LastHash: "ff"},
	}
	if got := nextSplits(partitions, 2); !slices.Equal(got, []cluster.GroupID{3}) {
		t.Errorf("chose %v", got)
	}
}

func TestStatusCountsRecordsOfRetiredPartitions(t *testing.T) {
	holding := func(records uint64) []regionstatus.PartitionStatus {
		return []regionstatus.PartitionStatus{{Retained: status.Retained{StreamRecords: records}}}
	}
	var out strings.Builder
	showRetained(&out, []regionstatus.TableStatus{{Name: "orders", Partitions: holding(1), Retired: holding(40)}})
	if !strings.Contains(out.String(), "\t41\t") {
		t.Errorf("printed %q", out.String())
	}
}
