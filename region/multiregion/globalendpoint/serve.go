package globalendpoint

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// step is what a region does with an authenticated request.
type step struct {
	// wait is for a handover. Otherwise the request goes to the region to, or runs here if that is empty.
	wait bool
	to   string
	// epoch is nil for a request that no fence concerns.
	epoch *command.ClientEpoch
	// home is route.Home.
	home bool
}

// onlyReads has the operations that a handover delays only if a fence refuses them, because they are consistent.
var onlyReads = map[string]bool{"GetItem": true, "BatchGetItem": true, "Query": true, "Scan": true, "SearchVectors": true}

// decide returns the next step of a request. a is not nil, and names lists the request's tables.
func (e *Endpoint) decide(v *visit, a *catalog.Assignment, names func() []string, reads bool) step {
	self, epoch := e.env.Region, &command.ClientEpoch{Region: a.Region, Number: a.Epoch}
	if a.Region == self && a.Server == self && a.To == "" { // most requests, which are parsed only once
		return step{epoch: epoch}
	}
	// other is the region besides the signed one that needs a replica.
	all, other := e.tablesOf(names()), a.Server
	if other == a.Region {
		other = cmp.Or(a.To, other)
	}
	switch {
	case all.allStrong() && all.allMove(a.Region, self) && e.clients.Silent(a.Server):
		if reads {
			return step{}
		}
		lacksOne := func(region string) bool { return !all.allMove(a.Region, region) }
		return step{to: e.clients.Substitute(slices.DeleteFunc(slices.Clone(all[0].Strong.Regions), lacksOne))}
	case a.Region != self && a.Server != self:
		return step{to: a.Server}
	case a.Region != self && !all.allMove(a.Region, self):
		return step{to: a.Region, home: true}
	case a.Region == self && len(all) > 0 && !all.anyMoves(self, other):
		return step{}
	case a.Server == self && a.To != "":
		if a.Fenced {
			epoch.Number-- // a read that need not wait runs under the old one
		}
		return step{wait: true, epoch: epoch}
	case a.Server == self:
		return step{epoch: epoch}
	case v.route.Home || !all.allMove(self, other):
		// The fence refuses to write or consistently read the tables that have moved. It may be older than a.
		epoch.Number = 0
		return step{epoch: epoch}
	}
	return step{to: a.Server}
}

// serve runs an authenticated request, passes it on, or lets it wait for a handover.
func (e *Endpoint) serve(ctx context.Context, v *visit, r *awsjson.Request, dst []byte) ([]byte, error) {
	e.clients.AwaitCurrent(ctx)
	ctx = items.AtGlobalEndpoint(ctx, v.home, e.clients.Assignment(v.home) != nil)
	names := sync.OnceValue(func() []string { return e.namesOf(r) })
	if v.route.Replay {
		return e.movable[r.Target](ctx, r, dst)
	}
	for {
		out, a, again, err := e.attempt(ctx, v, r, names, dst)
		if !again {
			return out, err
		}
		if time.Since(r.Arrived) > maxWait || !e.clients.AwaitChange(ctx, a) || httpserve.Disconnected(ctx) {
			return dst, unavailable("The clients of region %s are moving to another region, which does not have all writes yet. The request was not executed.", v.home)
		}
	}
}

// namesOf lists a request's tables. One that another account shares with nobody counts as missing, so that the choice
// of a region does not reveal it.
func (e *Endpoint) namesOf(r *awsjson.Request) []string {
	names := e.guard.TableNames(r)
	for i, t := range e.tablesOf(names) {
		if t != nil && r.Caller != nil && t.Member() != r.Caller.Member && t.Policies[""].Text == "" {
			names[i] = ""
		}
	}
	return names
}

// attempt acts on the newest assignment, which it returns. With again, the request has not run.
func (e *Endpoint) attempt(ctx context.Context, v *visit, r *awsjson.Request, names func() []string, dst []byte) (_ []byte, _ *catalog.Assignment, again bool, _ error) {
	if r.Operation == "BatchWriteItem" || r.Operation == "BatchExecuteStatement" {
		defer e.clients.BeginBatch(v.home)()
	}
	var next step
	a := e.clients.Assignment(v.home)
	if a != nil {
		next = e.decide(v, a, names, onlyReads[r.Operation])
	}
	if v.home != e.env.Region && (a == nil || next.to == "" && e.pagesDiffer(v.home, r, names)) {
		next = step{to: v.home, home: true}
	}
	switch {
	case next.wait && (!onlyReads[r.Operation] || v.refused.Load()):
		return dst, a, true, nil
	case next.to != "":
		return dst, a, false, e.passOn(r, next.to, route{Assignment: a, Hops: v.route.Hops + 1, Home: next.home})
	case !next.wait && next.epoch != nil && a.Server == e.env.Region:
		if answered, err := e.askFormerServers(ctx, r, a, names); answered || err != nil {
			return dst, a, false, err
		}
	}
	operation, err := e.authorized(v.home, r.Target)
	if err != nil {
		return dst, a, false, err
	}
	v.begin(next.epoch)
	out, err := operation(ctx, r, dst)
	if a == nil || !v.refusedWhole() {
		return out, a, false, err
	}
	if r.DropResult(); next.wait {
		return dst, a, true, nil
	}
	// A fence may be newer than this node's catalog. If the assignment is the same, the replica is read-only.
	e.clients.Refresh(ctx)
	now := e.clients.Assignment(v.home)
	return out, a, now != nil && now != a, err
}

// pagesDiffer reports whether a request's LastEvaluatedKey would mean another position here than in the signed region.
// The hash seed orders the items of a Scan, and those with the same key in a GSI.
func (e *Endpoint) pagesDiffer(home string, r *awsjson.Request, names func() []string) bool {
	if r.Operation != "Scan" && r.Operation != "Query" {
		return false
	}
	return slices.ContainsFunc(e.tablesOf(names()), func(t *catalog.Table) bool {
		if t == nil || !replication.KeyOrderDiffers(t, home) {
			return false
		}
		var in struct{ IndexName string }
		if r.Operation == "Scan" || json.Unmarshal(r.Body, &in) != nil {
			return true
		}
		x := t.Index(in.IndexName)
		return x != nil && !x.Local
	})
}

// passOn makes another region answer a request.
func (e *Endpoint) passOn(r *awsjson.Request, region string, why route) error {
	if why.Hops > maxHops {
		return unavailable("The regions do not agree yet on which of them serves the request. It was not executed.")
	}
	r.PassOn(func(w http.ResponseWriter, r *http.Request) {
		e.forwarder.ServeHTTP(w, routing.Direct(r, e.destination(region, why)))
	})
	return nil
}

func unavailable(format string, args ...any) error {
	err := storage.Errorf(storage.Unavailable, format, args...)
	return &awsjson.Exception{Status: http.StatusServiceUnavailable, Name: "ServiceUnavailable", Message: err.Message, Err: err}
}
