package access

import (
	"context"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// readActions are the actions that return a table's items.
var readActions = []string{"Scan", "Query", "GetItem", "BatchGetItem", "PartiQLSelect"}

// call is a request whose caller is subject to policies. It travels in the operation's context.
type call struct {
	guard   *Guard
	request *awsjson.Request
}

type callKey struct{}

// Source is a table whose items an operation copies.
type Source struct {
	// Region is the table's region. Empty means this one.
	Region, Table string
	// Policy is the resource policy that was stored with the data, if any.
	Policy string
	// Definition is the table as it was stored with the data, if it was. Its tags count too.
	Definition *schema.Table
}

// CheckCopy refuses a restore or an export if its caller is explicitly denied reading any part of
// the source, since the copy would reveal it. No Allow is needed.
//
// An operation calls it with its own context once it has resolved the source, so that the data that
// is authorized is the data that is copied.
func CheckCopy(ctx context.Context, source Source) error {
	c, restricted := ctx.Value(callKey{}).(call)
	if !restricted {
		return nil
	}
	tagSources, err := c.guard.tagSourcesOf(source)
	if err != nil {
		return err
	}
	for _, tags := range tagSources {
		need := Need{Resource: "table/" + source.Table, Region: source.Region, Policy: source.Policy, DenyOnly: true, ResourceTags: tags}
		if err := c.checkFullRead(need, c.request.Operation); err != nil {
			return err
		}
	}
	return nil
}

// CheckReplication refuses new replicas of t if a Deny by tags keeps the caller from reading any part
// of it, here or in one of their regions. A region of an older release would not inherit the tags, and
// would reveal the items. Other Denies do not count: as in DynamoDB, a replica needs no permission to read its source.
func CheckReplication(ctx context.Context, t *catalog.Table, regions []string) error {
	c, restricted := ctx.Value(callKey{}).(call)
	if !restricted || len(regions) == 0 {
		return nil
	}
	for _, region := range append([]string{""}, regions...) {
		for _, tags := range tagsOfSource(&t.Table) {
			need := Need{Resource: "table/" + t.Name, Region: region, Table: t, TagDenyOnly: true, ResourceTags: tags}
			if err := c.checkFullRead(need, "a new replica"); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFullRead decides a need for each action that can read a whole table.
func (c call) checkFullRead(need Need, copier string) error {
	need.AllItems, need.Values, need.Hint = true, fullRead, " ("+copier+" copies all items of the table)"
	if c.request.Caller.Unlimited && need.Policy != "" && strings.HasPrefix(copier, "Restore") {
		need.Hint += ". An operator can restore it with roundtable backup restore --archive NAME --target-table TABLE --skip-policies"
	}
	for _, action := range readActions {
		need.Action = action
		if err := c.guard.decide(c.request, &need); err != nil {
			return err
		}
	}
	return nil
}

// tagSourcesOf returns the sets of tags under which a copy must not be denied: the stored ones, which
// outlast the table, and the current ones unless the table is known to be gone.
func (g *Guard) tagSourcesOf(source Source) ([]TagSource, error) {
	if source.Definition == nil {
		return []TagSource{nil}, nil
	}
	sources := tagsOfSource(source.Definition)
	if !g.seesTablesOf(source.Region) {
		return append(sources, func() (map[string]string, error) { return nil, policy.ErrUnknownValue }), nil
	}
	t, err := g.table(source.Table)
	if storage.KindOf(err) == storage.ResourceNotFound {
		return sources, nil
	} else if err != nil {
		return nil, err
	}
	return append(sources, tagsOfSource(&t.Table)...), nil
}

// fullRead returns the condition values of a read of a whole table.
func fullRead(key string) ([]string, error) {
	switch key {
	case "dynamodb:select":
		return []string{"ALL_ATTRIBUTES"}, nil
	case "dynamodb:fulltablescan":
		return []string{"true"}, nil
	}
	return nil, nil
}

// FullScan is the need of a Scan of all items and attributes of a table.
func FullScan(table, hint string) Need {
	return Need{Action: "Scan", Resource: "table/" + table, AllItems: true, Hint: hint, Values: func(key string) ([]string, error) {
		return map[string][]string{"dynamodb:select": {"ALL_ATTRIBUTES"}, "dynamodb:fulltablescan": {"true"}}[key], nil
	}}
}
