package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

const (
	// shortLife bounds the time until an item expires in the run. longLife is beyond the end of any run.
	shortLife, longLife = 5 * time.Second, 90 * time.Minute
	expiringPrefix      = "expiring "
)

// ttl writes items that expire during the run, and others that must outlive it. Some of those are renewed just
// as they expire, perhaps after another region has deleted them. All have a vector and an index key.
var ttl = &workloadKind{
	name: "TTL", percent: 35,
	draw: (*drawer).regionAhead,
	build: func(s *simulation) workload {
		var expiring, lasting outcomeLog
		return workload{
			define: s.enableTTL,
			run: func(ctx context.Context) {
				s.inEachRegion(func(r *Region) { s.writeExpiring(ctx, r, &expiring, &lasting) })
			},
			drain: func(ctx context.Context) error {
				return poll(ctx, patience, func() error {
					return s.checkReplicas(ctx, func(items map[string]image) error { return checkExpired(items, time.Now()) })
				})
			},
			check: func(ctx context.Context) error {
				return s.checkReplicas(ctx, func(items map[string]image) error { return checkUnexpired(lasting.all(), items) })
			},
			report: func() int { return expiring.count(check.Done) },
		}
	},
}

// regionAhead sets all clocks of one region ahead by more than longLife, in half of the plans with a strong table.
// It spares the first region, which may be left alone with the table, and those whose copies are judged by their time.
func (d *drawer) regionAhead() {
	if d.plan.Strong == nil || d.IntN(2) == 0 {
		return
	}
	region := strongRegions - 1
	if !slices.Contains(d.plan.Workloads, history.name) {
		region -= d.IntN(2)
	}
	restart := d.IntN(3) > 0 && !d.plan.has(PutBack) // see rollBackVoter
	isolated := restart && d.IntN(2) == 0
	wrong := d.shiftRegion(region, 2*time.Hour+upTo(d.Rand, 4*time.Hour), isolated, restart)
	if isolated {
		// It returns while it still has the wrong time.
		d.add(Event{At: wrong + d.plan.Storm/3, Kind: HealRegions})
	}
}

// enableTTL does nothing if another workload has enabled it.
func (s *simulation) enableTTL(ctx context.Context) error {
	table := s.plan.sharedTable()
	if s.Regions[0].processes()[0].Node.Catalog().State().Tables[table].Expires != "" {
		return nil
	}
	if table == Accounts {
		if err := s.enableStrongExtensions(ctx); err != nil {
			return err
		}
	}
	return s.alter(ctx, source{0, table}, "UpdateTimeToLive",
		fmt.Sprintf(`"TableName": $TABLE, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": %q}`, attributeExpiry))
}

func (s *simulation) writeExpiring(ctx context.Context, r *Region, expiring, lasting *outcomeLog) {
	random := randomFor(s.plan.Seed, "TTL in "+r.Name)
	var renewals sync.WaitGroup
	defer renewals.Wait()
	for n := 0; loop.Sleep(ctx, upTo(random, 4*s.plan.Pause)); n++ {
		name, life, log := fmt.Sprint(expiringPrefix, r.Name, " ", n), upTo(random, shortLife), expiring
		if random.IntN(4) == 0 {
			life, log = longLife, lasting
		}
		outcome, _ := r.attempt(ctx, "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s, %s, %q: {"N": "%d"}}}`,
			s.plan.sharedTable(), s.key(name), indexedAttributes(random), attributeExpiry, time.Now().Add(life).Unix()), nil)
		log.add(name, outcome)
		if outcome != check.Done || log == lasting || random.IntN(3) > 0 {
			continue
		}
		renewals.Go(func() {
			if !loop.Sleep(ctx, life) {
				return
			}
			outcome, _ := r.attempt(ctx, "UpdateItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "UpdateExpression": "SET %s = :end",
				"ConditionExpression": "attribute_exists(id)", "ExpressionAttributeValues": {":end": {"N": "%d"}}}`,
				s.plan.sharedTable(), s.key(name), attributeExpiry, time.Now().Add(longLife).Unix()), nil)
			lasting.add(name, outcome)
		})
	}
}

// checkExpired also objects to items that expire soon, so that the run goes on until they have gone.
func checkExpired(items map[string]image, now time.Time) error {
	for name, it := range items {
		end, _ := strconv.ParseInt(it[attributeExpiry].N, 10, 64)
		if left := time.Unix(end, 0).Sub(now); strings.HasPrefix(name, expiringPrefix) && left <= shortLife {
			return &check.Violation{Promise: ExpiredItemsGo, Detail: fmt.Sprintf("%s is there %v after its expiry", name, -left)}
		}
	}
	return nil
}

// checkUnexpired checks that the items whose long life was acknowledged are there, and whole.
func checkUnexpired(lasting map[string]check.Outcome, items map[string]image) error {
	for name, outcome := range lasting {
		if it := items[name]; outcome == check.Done && (it[attributeExpiry].N == "" || it[attributeTag].S == "") {
			return &check.Violation{Promise: NoEarlyExpiry, Detail: fmt.Sprintf("%s is %v", name, it)}
		}
	}
	return nil
}
