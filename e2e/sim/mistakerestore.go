package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

const (
	// minOutage exceeds the timeout of the clients' waits, so that none spans a restore.
	minOutage = 3 * time.Second
	// liveCounters are few enough that a restored region increments some whose increments it has lost.
	liveCounters = 8
)

// restore puts the victim's disks back to a copy, around a change of the third region's replica.
func (m *mistakeRun) restore(ctx context.Context) error {
	copied := time.Now()
	err := inOrder(ctx, m.copyVictim, m.changeReplica(beforeOutage), m.lasting(m.copyAge),
		m.stopVictim, m.changeReplica(duringOutage), m.lasting(minOutage))
	if err != nil {
		return err
	}
	if !m.Harmless {
		if err := m.persist(ctx, func(ctx context.Context) error { return m.excuseUnsent(ctx, copied) }); err != nil {
			return fmt.Errorf("read what the other regions have received: %w", err)
		}
		m.log.Notef("the disks of %s are restored", regionNames[m.victim])
		for _, n := range m.Regions[m.victim].Nodes {
			n.disk.putBack()
		}
	}
	m.Regions[1-m.victim].operate(ctx, "the first wait after the restore", m.checkRecovered)
	if !m.startsIsolated {
		return inOrder(ctx, m.startVictim, m.changeReplica(afterRestore))
	}
	restored := time.Now()
	if err := errors.Join(m.applyToVictim(ctx, Isolate), inOrder(ctx, m.startVictim, m.changeReplica(afterRestore))); err != nil {
		return err
	}
	err = m.advanceUntil(ctx, 10*time.Second, func() bool {
		m.isolatedIncrements = len(m.counters.since(m.victim, restored))
		return m.isolatedIncrements >= liveCounters
	})
	return errors.Join(err, m.applyToVictim(ctx, HealRegions))
}

// changeReplica returns a step that begins the plan's replica change, if this is its time.
func (m *mistakeRun) changeReplica(now changeTime) func(context.Context) error {
	return func(ctx context.Context) error {
		if now != m.changeAt {
			return nil
		}
		m.log.Notef("begin: %v", m.change)
		m.moving.Add(1)
		m.background(func() {
			defer m.moving.Add(-1)
			m.log.Notef("end: %v: %v", m.change, m.replicaSet.change(ctx, m.change))
		})
		if m.change.Action != DeleteReplica || now == afterRestore {
			return nil
		}
		gone := func() bool { return m.Regions[m.change.Region].lacks(Orders) }
		if now == duringOutage {
			return m.advanceUntil(ctx, 15*time.Second, gone)
		}
		// The deleted replica may have left its last writes to the victim alone.
		return m.persist(ctx, func(ctx context.Context) error {
			if !gone() {
				return errors.New("the replica is not deleted")
			}
			return m.waitForAll(ctx)
		})
	}
}

// excuseUnsent tells the checkers what the restore may lose: the victim's writes since the copy, unless
// a region that keeps its replica has them.
func (m *mistakeRun) excuseUnsent(ctx context.Context, copied time.Time) error {
	survivors := []*Region{m.Regions[1-m.victim]}
	if m.changeAt == "" || m.change.Action == AddReplica && m.Regions[2].holds(Orders) {
		survivors = append(survivors, m.Regions[2])
	}
	log := &m.acks[m.victim]
	unsent, increments := log.before(time.Now())[len(log.before(copied)):], m.counters.since(m.victim, copied)
	m.received = nil
	for _, r := range survivors {
		has, lacks, err := r.findWrites(ctx, unsent)
		if err != nil {
			return err
		}
		m.received, unsent = append(m.received, has...), lacks
		sums, err := r.readCounters(ctx)
		if err != nil {
			return err
		}
		increments = slices.DeleteFunc(increments, func(i counterIncrement) bool { return i.in(sums[i.item][attributeNumber]) })
	}
	for _, i := range increments {
		i.record(check.Unknown)
	}
	log.undoSince(copied)
	return nil
}

// undoSince exempts writes from the claims about one pair of regions, since neither may know of them.
func (l *ackLog) undoSince(t time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.Clone(l.all) // readers hold the old one
	for i := range l.all {
		l.all[i].undone = !l.all[i].at.Before(t)
	}
}

// checkRecovered checks that a wait for all replicas covers the writes that the victim must get back.
func (m *mistakeRun) checkRecovered(ctx context.Context, p *Process) error {
	var out struct{ Replicas []string }
	if err := p.post(ctx, waitRoute, "", &out); err != nil {
		return err
	}
	for _, name := range out.Replicas {
		if err := m.requireWrites(ctx, m.Regions[slices.Index(regionNames, name)], WaitsHold, m.received); err != nil {
			return err
		}
	}
	return nil
}

// counterLog has the increments of merged counters. It is safe for concurrent use.
type counterLog struct {
	sums *check.Merged

	mu           sync.Mutex
	acknowledged []counterIncrement
}

type counterIncrement struct {
	region       int
	at           time.Time
	item, amount string
	record       func(check.Outcome)
}

// in reports whether a sum includes the increment, which is a power of ten.
func (i counterIncrement) in(sum string) bool {
	digit := len(sum) - len(i.amount)
	return digit >= 0 && sum[digit] != '0'
}

func (l *counterLog) add(i counterIncrement) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i.record(check.Done)
	l.acknowledged = append(l.acknowledged, i)
}

func (l *counterLog) since(region int, t time.Time) []counterIncrement {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.acknowledged), func(i counterIncrement) bool { return i.region != region || i.at.Before(t) })
}

// incrementCounters is a region's client of the counters. It replaces those that are full.
func (m *mistakeRun) incrementCounters(ctx context.Context, r *Region) {
	random := rand.New(rand.NewPCG(m.plan.Seed, uint64(0xc0+r.index)))
	var generations [liveCounters]int
	for loop.Sleep(ctx, upTo(random, 600*time.Millisecond)) {
		if len(r.processes()) == 0 {
			continue
		}
		slot := random.IntN(liveCounters)
		name := fmt.Sprintf("counter-%d-%d", slot, generations[slot])
		amount, record, ok := m.counters.sums.Increment(name, attributeNumber, false)
		if !ok {
			generations[slot]++
			continue
		}
		err := r.request(ctx, dynamoDB+"UpdateItem", incrementBody(Orders, m.keyIn(Orders, name), amount), nil)
		if refusal, ok := errors.AsType[*apiError](err); ok && refusal.status == http.StatusBadRequest {
			record(check.Refused)
		} else if err == nil {
			m.counters.add(counterIncrement{r.index, time.Now(), name, amount, record})
		}
	}
}

func incrementBody(table, key, amount string) string {
	return fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "UpdateExpression": "ADD %s :x", "ExpressionAttributeValues": {":x": {"N": %q}}}`,
		table, key, attributeNumber, amount)
}

// readCounters returns a region's counters as check.Merged takes them.
func (r *Region) readCounters(ctx context.Context) (map[string]map[string]string, error) {
	sums := map[string]map[string]string{}
	for start := ""; ; {
		var page struct {
			Items            []map[string]struct{ S, N string }
			LastEvaluatedKey json.RawMessage
		}
		body := fmt.Sprintf(`{"TableName": %q, "ConsistentRead": true, "FilterExpression": "attribute_exists(%s)"%s}`, Orders, attributeNumber, start)
		if err := r.request(ctx, dynamoDB+"Scan", body, &page); err != nil {
			return nil, fmt.Errorf("%s: %w", r.Name, err)
		}
		for _, item := range page.Items {
			sums[item["id"].S] = map[string]string{attributeNumber: item[attributeNumber].N}
		}
		if page.LastEvaluatedKey == nil {
			return sums, nil
		}
		start = `, "ExclusiveStartKey": ` + string(page.LastEvaluatedKey)
	}
}
