package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// registers runs the clients of Traffic until the storm ends, and checks linearizability, versions and durability.
var registers = &workloadKind{
	name: "registers", tables: exceptStrong, percent: 100, needs: []*workloadKind{convergence}, ledger: true,
	build: func(s *simulation) workload {
		return workload{
			setUp: func(context.Context) error {
				s.traffic = NewTraffic(s.World)
				t, rec := s.traffic, s.rec
				rec.Newest, rec.Versions, rec.Kept, rec.Own = t.Newest, t.Versions, t.Kept, t.Own
				if s.plan.Forget || s.plan.alone() {
					rec.Newest.Forget()
					rec.Versions.Forget()
				}
				return nil
			},
			run: func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, s.plan.Storm)
				defer cancel()
				s.traffic.Run(ctx, s.plan)
				s.rec.Tally = s.traffic.Tally()
			},
			// Regions do not converge before the newest version's time.
			beforeHealing: func(context.Context) error { return s.rec.Versions.CheckTimes() },
			drain:         s.writeInEachRegion,
			check:         s.readRegisters,
			report:        func() int { return s.rec.Tally.Done },
		}
	},
	verdict: checkRegisters,
}

// registerItems matches the keys that Traffic writes in the orders.
var registerItems = regexp.MustCompile(`^` + Orders + `/((` + strings.Join(regionNames, "|") + `)-|s\d$|preloaded\.)`)

func checkRegisters(rec *Record) error {
	if rec.Held == nil {
		return nil // convergence reports it
	}
	errs := []error{rec.Versions.Check()}
	for _, name := range slices.Sorted(maps.Keys(rec.Held)) {
		h := rec.Held[name]
		states := maps.Clone(h.States)
		maps.DeleteFunc(states, func(key string, _ check.State) bool { return rec.Plan.combined && !registerItems.MatchString(key) })
		errs = append(errs, rec.Newest.Check(name, states), rec.checkKept(name, h), labeled(name, check.Linearizable(rec.Histories[name], checkFor)))
	}
	return errors.Join(errs...)
}

// writeInEachRegion shows that the healed regions accept writes.
func (s *simulation) writeInEachRegion(ctx context.Context) error {
	for i, r := range s.Regions {
		last := traffic.Operation{Key: traffic.Key{Table: Orders, Name: r.Name + "-last"}, Kind: check.Write, Tag: r.Name + ".last", Value: r.Name + ".last"}
		if err := s.Await(ctx, glance, func() bool {
			p, ok := r.Nodes[0].Up()
			return ok && r.holds(Orders) && s.traffic.Journals[i].Do(ctx, Store{process: p}, -1, last).Outcome == check.Done
		}); err != nil {
			return fmt.Errorf("%s accepts no write after healing: %w", r.Name, err)
		}
	}
	return nil
}

// readRegisters ends the history of each item with a read.
func (s *simulation) readRegisters(ctx context.Context) error {
	for i, r := range s.Regions {
		j, nodes := s.traffic.Journals[i], r.inService()
		for n, key := range keysOf(j.Linear.Operations()) {
			at := nodes[n%len(nodes)]
			p, ok := at.Up()
			if !ok {
				return fmt.Errorf("%s is down after healing", at.host)
			}
			if a := j.Do(ctx, Store{process: p}, -1, traffic.Operation{Key: key, Kind: check.Read}); a.Outcome != check.Done {
				return fmt.Errorf("%s cannot read %v after healing", at.host, key)
			}
		}
		s.rec.Histories[r.Name] = j.Linear.Operations()
	}
	return nil
}

// keysOf is the items of a history, in order.
func keysOf(history []check.Operation) []traffic.Key {
	var keys []traffic.Key
	for _, op := range history {
		table, name, _ := strings.Cut(op.Key, "/")
		keys = append(keys, traffic.Key{Table: table, Name: name})
	}
	slices.SortFunc(keys, func(a, b traffic.Key) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(keys)
}
