package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/multiregion"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/replication/link"
)

// Conflicts is a page of a table's conflict log, the response to GET /conflicts/{table}?region=…&from=….
type Conflicts struct {
	// Region is the region whose log this is: the node's own, unless the request names another. Replicas lists the
	// table's other regions, whose logs may have more conflicts.
	Region    string     `json:"region"`
	Replicas  []string   `json:"replicas,omitempty"`
	Conflicts []Conflict `json:"conflicts"`
	// Next is the from parameter for the next page. More means that this page already has records.
	Next string `json:"next"`
	More bool   `json:"more"`
	// Dropped is in the last part, unless the region cannot tell whether it has dropped any records.
	Dropped *DroppedConflicts `json:"dropped,omitempty"`
}

// DroppedConflicts is how many records a region's conflict log lacks because it was full.
type DroppedConflicts struct {
	Count uint64 `json:"count"`
	// Exact is false if an earlier release may have dropped more.
	Exact bool `json:"exact"`
}

// Conflict is a pair of concurrent writes of an item in two regions. Readers see the later one.
type Conflict struct {
	Table string `json:"table"`
	// Key is the item's key, in DynamoDB JSON.
	Key json.RawMessage `json:"key"`
	// Detected is when the reporting region detected the conflict.
	Detected time.Time         `json:"met"`
	Won      multiregion.Write `json:"won"`
	Lost     multiregion.Write `json:"lost"`
	// Item is the losing item, or nil for a deletion.
	Item json.RawMessage `json:"item"`
	// Equal says that the winning write left the same item, as two equal increments do.
	Equal bool `json:"equal,omitempty"`
	// Attributes names the attributes of Item that were lost, in a table with attribute-level merge.
	// It is empty if the whole write was lost.
	Attributes []string `json:"attributes,omitempty"`
	// Counters names the lost attributes that are now counters of the table. Item has their values as
	// one region saw them, not the increments that were lost.
	Counters []string `json:"counters,omitempty"`
}

func conflictOf(t *catalog.Table, c *link.Conflict) Conflict {
	shown := Conflict{
		Table: t.ShortName(), Key: awsjson.AppendItem(nil, c.Key), Detected: time.UnixMilli(c.DetectedMillis).UTC(),
		Won: multiregion.WriteOf(c.Won), Lost: multiregion.WriteOf(c.Lost), Item: json.RawMessage("null"), Equal: c.Equal, Attributes: c.Attributes,
	}
	if c.Item != nil {
		shown.Item = awsjson.AppendItem(nil, c.Item)
	}
	for _, name := range t.Merge.CounterNames() {
		if len(c.Attributes) == 0 || slices.Contains(c.Attributes, name) {
			shown.Counters = append(shown.Counters, name)
		}
	}
	return shown
}

// readConflicts serves a table's conflict log.
func readConflicts(o Options) http.HandlerFunc {
	guard := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, Now: o.Now}
	return opsguard.JSON(changeTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		table, region := r.PathValue("table"), cmp.Or(r.URL.Query().Get("region"), o.Region)
		if err := checkItemAccess(r, guard, table, region); err != nil {
			return nil, err
		}
		return conflicts(ctx, o, table, region, r.URL.Query().Get("from"))
	})
}

// checkItemAccess refuses a caller whom policies keep from some items or attributes, here or in the
// region of the log, because a lost write may be of any item. Another region's resource policies
// are not known here.
func checkItemAccess(r *http.Request, local *access.Guard, table, region string) error {
	caller := opsguard.Caller(r)
	if err := access.CheckKeys(local.WithCaller(r.Context(), caller), table, ""); err != nil || region == local.Region {
		return err
	}
	remote := &access.Guard{Region: region, Account: local.Account, Now: local.Now}
	return access.CheckKeys(remote.WithCaller(r.Context(), caller), table, "")
}

func conflicts(ctx context.Context, o Options, table, region, from string) (Conflicts, error) {
	t, err := o.Store.Lookup(table)
	if err != nil {
		return Conflicts{}, err
	}
	j, err := o.Conflicts(ctx, t, region, from)
	if err != nil {
		return Conflicts{}, err
	}
	out := Conflicts{Region: region, Replicas: t.Global.Others(region), Conflicts: make([]Conflict, len(j.Conflicts)), Next: j.Next, More: j.More}
	if j.Dropped.Exact || j.Dropped.Count > 0 {
		out.Dropped = &DroppedConflicts{Count: j.Dropped.Count, Exact: j.Dropped.Exact}
	}
	for i := range j.Conflicts {
		out.Conflicts[i] = conflictOf(t, &j.Conflicts[i])
	}
	return out, nil
}
