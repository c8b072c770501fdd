package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// writeRegions makes the first region the only one that accepts writes, for a part of the storm. A node
// that knows of it must refuse writes, and they must change nothing.
var writeRegions = &workloadKind{
	name: "write regions", tables: onlyGlobal, percent: 20,
	build: func(s *simulation) workload {
		s.readOnlyRegions = true
		var writes outcomeLog
		random := randomFor(s.plan.Seed, "write regions")
		return workload{
			run: func(ctx context.Context) {
				loop.Sleep(ctx, upTo(random, s.plan.Storm/2))
				restricted, cancel := context.WithTimeout(ctx, s.plan.Storm/3)
				defer cancel()
				// The tag needs all regions, so the faults may keep it from being set.
				_ = s.alter(restricted, source{0, Orders}, "TagResource", fmt.Sprintf(`"ResourceArn": $ARN, "Tags": [{"Key": %q, "Value": %q}]`, catalog.WriteRegionsTag, regionNames[0]))
				for n := 0; loop.Sleep(restricted, s.plan.Pause); n++ {
					s.writeToReadOnlyReplica(restricted, fmt.Sprint("read-only ", n), &writes)
				}
				_ = s.allowAllWriters(ctx) // drain repeats it
			},
			drain: s.allowAllWriters,
			check: func(ctx context.Context) error {
				return s.checkReplicas(ctx, func(items map[string]image) error { return checkReadOnly(writes.all(), items) })
			},
			report: func() int { return writes.count(check.Refused) },
		}
	},
}

// ReadOnlyRefuses is the guarantee that the workload of write regions checks.
const ReadOnlyRefuses = "a node that knows its replica to be read-only refuses writes"

func (p *Process) knowsWriteRegions() bool {
	t, ok := p.Node.Router().Table(Orders)
	return ok && t.WriteRegions() != nil
}

func (s *simulation) writeToReadOnlyReplica(ctx context.Context, name string, writes *outcomeLog) {
	p := s.Regions[1].anyProcess()
	if p == nil || !p.knowsWriteRegions() {
		return
	}
	err := p.post(ctx, dynamoDB+"PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s}}`, Orders, s.key(name)), nil)
	if err == nil {
		writes.add(name, check.Done)
	} else if isException(err, "ReadOnlyRegionException") {
		writes.add(name, check.Refused)
	}
}

// allowAllWriters removes the tag, until no node has it.
func (s *simulation) allowAllWriters(ctx context.Context) error {
	return s.retry(ctx, func(ctx context.Context) error {
		err := s.alter(ctx, source{0, Orders}, "UntagResource", fmt.Sprintf(`"ResourceArn": $ARN, "TagKeys": [%q]`, catalog.WriteRegionsTag))
		for _, r := range s.Regions {
			if slices.ContainsFunc(r.processes(), (*Process).knowsWriteRegions) {
				return errors.Join(err, fmt.Errorf("%s still has the tag", r.Name))
			}
		}
		return err
	})
}

func checkReadOnly(outcomes map[string]check.Outcome, items map[string]image) error {
	for name, outcome := range outcomes {
		if outcome == check.Done || items[name] != nil {
			return &check.Violation{Promise: ReadOnlyRefuses, Detail: fmt.Sprintf("%s had the outcome %v, and is %v", name, outcome, items[name])}
		}
	}
	return nil
}
