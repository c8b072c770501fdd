package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// maxWriteUnits is more than the API clients of all other workloads need in one region.
	maxWriteUnits = 100
	// ballastUnits is the size of an item whose failed writes use up the capacity.
	ballastUnits = 40
)

// throttling enforces an on-demand maximum on the shared table in the first region, and exceeds it again and
// again. The API clients of other workloads are then throttled too.
var throttling = &workloadKind{
	name: "throttling", percent: 25,
	build: func(s *simulation) workload {
		table := source{0, s.plan.sharedTable()}
		var writes outcomeLog
		var throttled atomic.Int64
		ballast := fmt.Sprintf(`{"TableName": %q, "Item": {%%s, "ballast": {"S": "%*s"}}}`, table.table, ballastUnits*1024-100, "")
		return workload{
			define: func(ctx context.Context) error {
				return errors.Join(
					s.alter(ctx, table, "UpdateTable", fmt.Sprintf(`"TableName": $TABLE, "OnDemandThroughput": {"MaxWriteRequestUnits": %d}`, maxWriteUnits)),
					s.alter(ctx, table, "TagResource", `"ResourceArn": $ARN, "Tags": [{"Key": "roundtable:throttling", "Value": "enforce"}]`))
			},
			setUp: func(ctx context.Context) error {
				return s.request(ctx, 0, dynamoDB+"PutItem", fmt.Sprintf(ballast, s.key("ballast")), nil)
			},
			run: func(ctx context.Context) {
				for n := 0; loop.Sleep(ctx, 2*time.Second); n++ {
					throttled.Add(int64(s.exceedLimit(ctx, n, &writes)))
				}
			},
			check: func(ctx context.Context) error {
				stored, err := s.scan(ctx, table)
				if err := cmp.Or(err, checkThrottled(writes.all(), stored)); !errors.Is(err, errIdle) {
					return err
				}
				return nil // faults may have kept the client from reaching the limit
			},
			report: func() int { return int(throttled.Load()) },
		}
	},
}

// exceedLimit alternates expensive writes that fail their condition with small ones that it records. It
// returns how many of the latter were throttled.
func (s *simulation) exceedLimit(ctx context.Context, round int, writes *outcomeLog) (throttled int) {
	r, table := s.Regions[0], s.plan.sharedTable()
	for i := 0; i < 3*maxWriteUnits/ballastUnits && throttled < 2 && ctx.Err() == nil; i++ {
		_, _ = r.attempt(ctx, "DeleteItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "ConditionExpression": "attribute_not_exists(id)"}`, table, s.key("ballast")), nil)
		name := fmt.Sprint("metered ", round, " ", i)
		outcome, err := r.attempt(ctx, "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s}}`, table, s.key(name)), nil)
		writes.add(name, outcome)
		if isException(err, "ThrottlingException") {
			throttled++
		} else if err != nil {
			break
		}
	}
	return throttled
}
