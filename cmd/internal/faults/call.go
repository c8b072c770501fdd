package faults

import (
	"context"
	"encoding/json"
	"hash/fnv"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// maxAnnounced bounds Injector.announced. Beyond it, tables are announced again.
const maxAnnounced = 1024

// call is a request that may get a fault.
type call struct {
	in                   *Injector
	operation, accessKey string
	number, digest       uint64
	retry                bool
	// drawn is the fault from the mixture, which the request gets if it reaches a point where that is possible.
	drawn Rule
	// fault is the one that it has got. in.mu guards it, because the parts of a batch run concurrently.
	fault pending
	// unread has the keys that a BatchGetItem leaves unprocessed. It is set before they are read.
	unread map[tableKey]bool
	// matched says that the page can no longer be empty. A SELECT may read several ranges for one.
	matched bool
}

type tableKey struct{ table, key string }

type callKey struct{}

// callOf returns nil for a request that began without faults.
func callOf(ctx context.Context) *call {
	c, _ := ctx.Value(callKey{}).(*call)
	return c
}

// Operation implements items.Interceptor.
func (in *Injector) Operation(name string, next awsjson.Operation) awsjson.Operation {
	if kindsOf[name] == nil {
		return next
	}
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		if !in.active.Load() || !overNetwork(r) {
			return next(ctx, r, dst)
		}
		c := in.begin(name, r)
		start := len(dst)
		dst, err := next(context.WithValue(ctx, callKey{}, c), r, dst)
		switch {
		case err != nil:
			return dst, err
		case c.fault.Kind == ErrorAfterWrite:
			return dst, errAfterWrite
		case c.fault.Kind == Reorder:
			reordered, err := reorder(dst[start:])
			return append(dst[:start], reordered...), err
		}
		return dst, nil
	}
}

// overNetwork is false for the requests that the process makes itself, such as those that fill new tables. They are
// not the application's, so they get no faults and no place in its sequence.
func overNetwork(r *awsjson.Request) bool {
	return r.HTTP != nil && r.HTTP.Context().Value(http.LocalAddrContextKey) != nil
}

func (in *Injector) begin(operation string, r *awsjson.Request) *call {
	digest := fnv.New64a()
	digest.Write([]byte(operation))
	digest.Write(r.Body)
	c := &call{in: in, operation: operation, digest: digest.Sum64()}
	c.accessKey, c.retry = auth.SignedAccessKey(r.HTTP), isRetry(r.HTTP.Header.Get("Amz-Sdk-Request"))
	in.mu.Lock()
	defer in.mu.Unlock()
	in.requests++
	if c.number = in.requests; in.mixture != nil {
		c.drawn = in.mixture.draw(c)
	}
	return c
}

// choose returns the request's fault if it is of a kind that is possible now, and for one of some tables. If the
// request has none yet, it may get one, and then isNew is set.
func (c *call) choose(tables []*catalog.Table, possible ...Kind) (fault pending, isNew bool) {
	in := c.in
	in.mu.Lock()
	defer in.mu.Unlock()
	c.announceExpiryLocked(tables)
	if c.fault.Kind == "" {
		c.fault = c.takeLocked(tables, possible)
		isNew = c.fault.Kind != ""
	}
	at := covered(&c.fault.Rule, tables)
	if at < 0 || !slices.Contains(possible, c.fault.Kind) {
		return pending{}, false
	}
	if isNew {
		c.logFault(&c.fault.Rule, tables[at])
	}
	return c.fault, isNew
}

// takeLocked uses up one fault of a rule, or else the one that was drawn. The mixture leaves out the requests
// that a rule is waiting for, so that a test gets what it has asked for and no more.
func (c *call) takeLocked(tables []*catalog.Table, possible []Kind) pending {
	in, awaited := c.in, false
	for i, r := range in.rules {
		if !r.coversCall(c) || covered(&r.Rule, tables) < 0 {
			continue
		}
		if awaited = true; !slices.Contains(possible, r.Kind) {
			continue
		}
		taken := *r
		if r.Count--; r.Count == 0 {
			in.rules = slices.Delete(in.rules, i, i+1)
			in.updateLocked()
		}
		if in.mixture != nil {
			in.mixture.spare(c.digest)
		}
		return taken
	}
	if awaited || !slices.Contains(possible, c.drawn.Kind) {
		return pending{}
	}
	if fails(c.drawn.Kind) {
		in.mixture.spare(c.digest)
	}
	return pending{Rule: c.drawn}
}

// awaits reports whether a rule asks for a kind of fault in this request.
func (c *call) awaits(kind Kind, tables ...*catalog.Table) bool {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	return slices.ContainsFunc(c.in.rules, func(r *pending) bool {
		return r.Kind == kind && r.coversCall(c) && covered(&r.Rule, tables) >= 0
	})
}

// mixed reports whether a fault is from the mixture.
func (p *pending) mixed() bool { return p.Count == 0 }

// covered returns the index of the first table that a rule applies to, or -1.
func covered(r *Rule, tables []*catalog.Table) int {
	return slices.IndexFunc(tables, func(t *catalog.Table) bool { return r.coversTable(t.Name) })
}

// announceExpiryLocked logs LateExpiry at a table's first request. The background work that it holds back would
// log it at a different point in each run.
func (c *call) announceExpiryLocked(tables []*catalog.Table) {
	in := c.in
	for _, t := range tables {
		if t.Expires == "" || !t.Local() || in.announced[t.ID] || !in.alwaysLocked(LateExpiry, t.Name) {
			continue
		}
		if len(in.announced) >= maxAnnounced {
			clear(in.announced)
		}
		in.announced[t.ID] = true
		c.logFault(&Rule{Kind: LateExpiry, Delay: expiryLag}, t)
	}
}

func (c *call) logFault(r *Rule, t *catalog.Table) {
	attributes := []any{"fault", string(r.Kind), "operation", c.operation, "table", t.Name, "sequence", c.number}
	if r.Delay > 0 {
		attributes = append(attributes, "delay", r.Delay)
	}
	c.in.log.Warn("injected a fault", attributes...)
}

// errAfterWrite looks like any internal error. Its cause keeps the server from logging it as one.
var errAfterWrite = &awsjson.Exception{
	Status: http.StatusInternalServerError, Name: "InternalServerError", Message: "Internal server error",
	Err: errAmbiguous,
}

// reorder reverses the items of each table in the response to a BatchGetItem.
func reorder(response []byte) ([]byte, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(response, &members); err != nil {
		return nil, err
	}
	var tables map[string][]json.RawMessage
	err := json.Unmarshal(members["Responses"], &tables)
	if err != nil {
		return nil, err
	}
	for _, items := range tables {
		slices.Reverse(items)
	}
	if members["Responses"], err = json.Marshal(tables); err != nil {
		return nil, err
	}
	return json.Marshal(members)
}
