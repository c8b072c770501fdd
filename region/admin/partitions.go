package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
)

// partitionsPath is where operators list and split the partitions of a table:
//
//	GET  /partitions/{table}
//	POST /partitions/{table}/{group}/split?left=…
//
// The responses are a PartitionList and a SplitProgress, as JSON. A split that is not done continues
// in the background. To wait for it, repeat the request with its left child.
const partitionsPath = "/partitions/"

// splitSlice is how long one request waits for a split.
const splitSlice = 5 * time.Second

// Partitions lists and splits the partitions of tables.
type Partitions interface {
	ListPartitions(ctx context.Context, table string) (PartitionList, error)
	// SplitPartition begins to split a partition, unless that has begun, and waits for at most wait.
	// If left is not 0, it only waits for the split with that left child.
	SplitPartition(ctx context.Context, table string, group, left cluster.GroupID, wait time.Duration) (SplitProgress, error)
}

// PartitionList is the partitions of a table.
type PartitionList struct {
	// Partitions own the table's keys, and are in key order.
	Partitions []Partition `json:"partitions"`
	// Retired have split, and are kept for their stream and conflict records.
	Retired []Partition `json:"retired,omitempty"`
}

// Partition describes one partition.
type Partition struct {
	Group  cluster.GroupID `json:"group"`
	Parent cluster.GroupID `json:"parent,omitempty"`
	// FirstHash and LastHash bound its partition key hashes, inclusively, in 16 hexadecimal digits.
	// Neighbours share a hash if their boundary is inside an item collection. Whole boundaries are
	// not shown, because they can contain keys.
	FirstHash string `json:"firstHash"`
	LastHash  string `json:"lastHash"`
	Splitting bool   `json:"splitting,omitempty"`
	// Items and Bytes are the leader's, and 0 without one.
	Items  int64            `json:"items"`
	Bytes  int64            `json:"bytes"`
	Leader cluster.NodeID   `json:"leader,omitempty"`
	Nodes  []cluster.NodeID `json:"nodes"`
	// Requests counts the writes and consistent reads that the leader has served in its Raft Term. It
	// advances once a second. Two readings in the same term give the partition's load.
	Requests uint64 `json:"requests,omitempty"`
	Term     uint64 `json:"term,omitempty"`
}

// SplitProgress is the state of a split.
type SplitProgress struct {
	Left  cluster.GroupID `json:"left"`
	Right cluster.GroupID `json:"right"`
	Done  bool            `json:"done"`
}

func listPartitions(partitions Partitions) http.Handler {
	return partitionsHandler(func(ctx context.Context, r *http.Request) (any, error) {
		if r.URL.RawQuery != "" {
			return nil, storage.Validationf("this route has no parameters")
		}
		return partitions.ListPartitions(ctx, r.PathValue("table"))
	})
}

func splitPartition(partitions Partitions) http.Handler {
	return partitionsHandler(func(ctx context.Context, r *http.Request) (any, error) {
		group, left, err := parseSplit(r)
		if err != nil {
			return nil, err
		}
		return partitions.SplitPartition(ctx, r.PathValue("table"), group, left, splitSlice)
	})
}

func partitionsHandler(serve func(context.Context, *http.Request) (any, error)) http.Handler {
	return opsguard.JSON(changeTimeout+splitSlice, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		result, err := serve(ctx, r)
		if storage.KindOf(err) == storage.ResourceInUse {
			err = opsguard.WithStatus(http.StatusConflict, err)
		}
		return result, err
	})
}

// parseSplit is strict, because a split cannot be undone.
func parseSplit(r *http.Request) (group, left cluster.GroupID, err error) {
	if group, err = parseGroup(r.PathValue("group")); err != nil {
		return 0, 0, err
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return 0, 0, storage.Validationf("invalid query: %v", err)
	}
	for name, values := range query {
		if name != "left" {
			return 0, 0, storage.Validationf("unknown parameter %q", name)
		}
		if len(values) > 1 {
			return 0, 0, storage.Validationf("parameter %q is given more than once", name)
		}
		if left, err = parseGroup(values[0]); err != nil {
			return 0, 0, err
		}
	}
	return group, left, nil
}

func parseGroup(text string) (cluster.GroupID, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || id == 0 {
		return 0, storage.Validationf("%q is not a group number", text)
	}
	return cluster.GroupID(id), nil
}
