package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// The guarantees that runs with replica changes check. The workloads "TTL" and "mistake" share some.
const (
	ChangesFinish    = "every replica change finishes"
	CreationCancels  = "the creation of a replica can be canceled at any time"
	NoEarlyExpiry    = "no item expires early in a region whose clock is right"
	NoFutureVersions = "a region issues future versions only if its clock is wrong and no other can tell it the time"
	ExpiredItemsGo   = "expired items are deleted"
	WritesSurvive    = "an acknowledged write is lost only to a later one"
)

// violated reports a broken guarantee, once.
func (w *World) violated(promise, format string, args ...any) {
	if err := w.Surprises(); err == nil || !strings.Contains(err.Error(), promise) {
		w.unexpected(&check.Violation{Promise: promise, Detail: fmt.Sprintf(format, args...)})
	}
}

// writeLog records what the writers were told. It judges by values, because the repair of versions
// that lie in the future may change them.
type writeLog struct {
	mu    sync.Mutex
	items map[string]*itemWrites // by name
	// newest also has the versions of the items without TTL.
	newest *check.Newest
	tally  Tally
}

// itemWrites has the tags that an item may end up with. That of a deletion is empty.
type itemWrites struct {
	// acknowledged is the last acknowledged write of each region, whose writes are sequential.
	acknowledged map[string]string
	unknown      []string
	// expiry is set for items with TTL, which are written once.
	expiry time.Time
}

func newWriteLog() *writeLog {
	l := &writeLog{items: map[string]*itemWrites{}, newest: check.NewNewest()}
	l.newest.Forget() // a table with one replica keeps no tombstones
	return l
}

func (l *writeLog) add(r *Region, op traffic.Operation, expiry time.Time, a traffic.Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.Outcome == check.Refused {
		l.tally.Refused++
		return
	}
	w := l.items[op.Key.Name]
	if w == nil {
		w = &itemWrites{acknowledged: map[string]string{}, expiry: expiry}
		l.items[op.Key.Name] = w
	}
	if op.Kind == check.Delete {
		op.Tag = ""
	}
	if a.Outcome == check.Unknown {
		l.tally.Unknown++
		w.unknown = append(w.unknown, op.Tag)
		l.newest.Unknown(op.Key.String(), op.Tag)
		return
	}
	l.tally.Done++
	w.acknowledged[r.Name] = op.Tag
	if expiry.IsZero() {
		l.newest.Ack(op.Key.String(), a.State)
	}
}

// unexpired returns the expiry times that have not passed, by item.
func (l *writeLog) unexpired() map[string]time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]time.Time{}
	for name, w := range l.items {
		if w.expiry.After(time.Now()) {
			all[name] = w.expiry
		}
	}
	return all
}

// check compares a replica, which was read after the given time, with the writes. Nothing may write any more.
func (l *writeLog) check(region string, h Holding, read time.Time, versions bool) error {
	findings := map[string][]string{}
	permanent := maps.Clone(h.States)
	for _, name := range slices.Sorted(maps.Keys(l.items)) {
		w, key := l.items[name], traffic.Key{Table: Orders, Name: name}.String()
		tag := h.States[key].Value
		if !w.expiry.IsZero() {
			delete(permanent, key)
		}
		switch acknowledged := slices.Sorted(maps.Values(w.acknowledged)); {
		case !w.expiry.IsZero() && w.expiry.Before(read.Add(time.Minute)):
			// Those that expire soon count too, so that the run goes on until they have gone.
			if tag != "" {
				findings[ExpiredItemsGo] = append(findings[ExpiredItemsGo], fmt.Sprintf("%s is there %v after its expiry", name, read.Sub(w.expiry)))
			}
		case !slices.Contains(acknowledged, tag) && !slices.Contains(w.unknown, tag) && (tag != "" || len(acknowledged) > 0):
			findings[WritesSurvive] = append(findings[WritesSurvive], fmt.Sprintf("%s holds %q, want one of %q", name, tag, acknowledged))
		}
	}
	var errs []error
	for _, promise := range slices.Sorted(maps.Keys(findings)) {
		all := findings[promise]
		detail := fmt.Sprintf("%s, %d items: %s", region, len(all), strings.Join(all[:min(len(all), 5)], "; "))
		errs = append(errs, &check.Violation{Promise: promise, Detail: detail, Findings: len(all)})
	}
	if versions {
		errs = append(errs, l.newest.Check(region, permanent))
	}
	return errors.Join(errs...)
}

// converge waits until all replicas are equal and hold what they must. It looks only at their items.
func (r *replicaRun) converge(ctx context.Context, rec *Record) error {
	var last error
	for deadline := time.Now().Add(r.plan.Replicas.Timeout); ; {
		if last = errors.Join(r.agreed(nil), r.splitsEnded(ctx), r.checkReplicas(ctx, rec)); last == nil {
			return nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("%v after the last write: %w", r.plan.Replicas.Timeout, last)
		}
		time.Sleep(2 * time.Second)
	}
}

func (r *replicaRun) checkReplicas(ctx context.Context, rec *Record) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	rec.Held = map[string]Holding{}
	var errs []error
	for _, region := range r.members {
		p, ok := region.Nodes[0].Up()
		if !ok {
			return fmt.Errorf("%s is down", region.Nodes[0].host)
		}
		h, read := Holding{Exact: map[string]string{}, States: map[string]check.State{}, Numbers: map[string]int{}}, time.Now()
		if err := p.hold(ctx, Orders, &h); err != nil {
			return fmt.Errorf("scan in %s: %w", region.Name, err)
		}
		rec.Held[region.Name] = h
		errs = append(errs, r.writes.check(region.Name, h, read, r.plan.Replicas.WrongClock < 0))
	}
	return errors.Join(append(errs, rec.Converged())...)
}
