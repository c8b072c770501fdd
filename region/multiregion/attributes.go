package multiregion

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	attributesTimeout = 20 * time.Second
	// maxBodyBytes has room for the longest key with every byte escaped.
	maxBodyBytes = 32 << 10
)

// attributeSources is the response of POST /attributes/{table}. The request is {"key": …} in DynamoDB JSON.
// The key is in the body because URLs are logged.
type attributeSources struct {
	Region string `json:"region"`
	Exists bool   `json:"exists"`
	// Merged is false if the item has no merge metadata, so that all of it counts as its last write.
	Merged bool `json:"merged"`
	// Attributes is in order of name, and leaves out the key.
	Attributes []attributeReport `json:"attributes"`
}

type attributeReport struct {
	Name string `json:"name"`
	// Written is absent for a counter that has only increments.
	Written *Write `json:"written,omitempty"`
	Removed bool   `json:"removed,omitempty"`
	// Base and the sums of Increments add up to a counter's value.
	Base       string       `json:"base,omitempty"`
	Increments []increments `json:"increments,omitempty"`
}

// increments is one region's sum, with its latest increment.
type increments struct {
	Write
	Sum string `json:"sum"`
}

// AttributesFeature shows operators which writes the attributes of an item come from.
func AttributesFeature(env *service.Env) (service.Service, error) {
	return service.Service{Routes: []opsguard.Route{{
		Pattern: "POST /attributes/{table}", Class: opsguard.Operator, Action: "ReadConflicts", ForMembers: true,
		Resource: func(r *http.Request) string { return arn.Table(env.Region, env.Account, r.PathValue("table")) },
		Handler: opsguard.JSON(attributesTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
			return readAttributeSources(ctx, env, r)
		}),
	}}}, nil
}

func readAttributeSources(ctx context.Context, env *service.Env, r *http.Request) (any, error) {
	name := r.PathValue("table")
	if err := access.CheckKeys(ctx, name, ""); err != nil {
		return nil, err
	}
	// Unlike the conflict log, this reads an item of the caller's choice.
	getAny := access.FullScan(name, " (the result may show any item)")
	getAny.Action = "GetItem"
	needs := []access.Need{getAny}
	if member, _ := schema.SplitName(name); member != opsguard.Member(r) {
		needs = access.OfOperator(getAny, arn.Table(env.Region, env.Account, name))
	}
	if err := access.Require(ctx, needs...); err != nil {
		return nil, err
	}
	t, err := env.Node().Lookup(name)
	if err != nil {
		return nil, err
	}
	key, err := readKey(t, r.Body)
	if err != nil {
		return nil, err
	}
	stored, err := env.Node().Router().Stored(ctx, t, key, true)
	if err != nil {
		return nil, err
	}
	all, err := machine.AttributeSources(&stored)
	if err != nil {
		return nil, err
	}
	out := attributeSources{Region: env.Region, Exists: stored.Exists, Merged: stored.Metadata != nil, Attributes: []attributeReport{}}
	for _, s := range all {
		if s.Name != t.Partition.Name && (t.Sort == nil || s.Name != t.Sort.Name) {
			out.Attributes = append(out.Attributes, attributeOf(s))
		}
	}
	return out, nil
}

func readKey(t *catalog.Table, body io.Reader) ([]byte, error) {
	var request struct{ Key json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(body, maxBodyBytes)).Decode(&request); err == nil && request.Key != nil {
		if key, err := awsjson.EncodeItem(request.Key); err == nil {
			return t.EncodeKeyOf(key)
		}
	}
	return nil, storage.Validationf(`the body must be {"key": KEY}, with the key in DynamoDB JSON`)
}

func attributeOf(s crdt.Source) attributeReport {
	a := attributeReport{Name: s.Name, Removed: s.Removed}
	if !s.Version.IsZero() {
		a.Written = new(WriteOf(s.Version))
	}
	for _, added := range s.Increments {
		a.Base, a.Increments = s.Base.String(), append(a.Increments, increments{WriteOf(added.Last), added.Sum.String()})
	}
	return a
}
