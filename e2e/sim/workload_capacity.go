package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The metered table gets one write of itemUnits a second in the first region. Its policy aims at 50%.
const (
	metered     = "metered"
	itemUnits   = 3
	minUnits    = 1
	neededUnits = 2 * itemUnits
)

// autoScaling checks auto scaling, provisioned throttling, the metric history and Contributor Insights. It has a
// table of its own, because it must know all traffic exactly. It is rarely combined, because it takes minutes.
var autoScaling = &workloadKind{
	name: "auto scaling and metrics", percent: 4, patience: 30 * time.Minute,
	draw: (*drawer).maxUnits,
	build: func(s *simulation) workload {
		m := &meter{simulation: s}
		return workload{
			configure: func(_ *Process, c *process.Config) { c.MetricHistory = true },
			setUp:     func(ctx context.Context) error { return inOrder(ctx, m.createMetered, m.startMetered) },
			check:     m.checkMetered,
		}
	},
}

func (d *drawer) maxUnits() { d.plan.maxUnits = []int{neededUnits - 2, neededUnits + 4}[d.IntN(2)] }

// meter is the history of a provisioned table with auto scaling, throttling and Contributor Insights.
type meter struct {
	*simulation
	began time.Time
	stop  func()

	mu sync.Mutex
	// outcomes has check.Refused for throttled writes.
	outcomes map[string]check.Outcome
	// capacities has the write capacities that DescribeTable has shown, in order.
	capacities []int
}

// meteredRegions are those with a replica of the metered table.
func (m *meter) meteredRegions() []*Region {
	if m.plan.Strong != nil && !m.plan.Strong.Witness {
		return m.Regions
	}
	return m.Regions[:min(2, len(m.Regions))]
}

// createMetered makes the table regional, global or strong, like the plan's shared table.
func (m *meter) createMetered(ctx context.Context) error {
	const target = `"ServiceNamespace": "dynamodb", "ResourceId": "table/metered", "ScalableDimension": "dynamodb:table:WriteCapacityUnits"`
	m.began = time.Now().Truncate(time.Second)
	units := minUnits
	if m.plan.long {
		units++
	}
	requests := [][2]string{
		{dynamoDB + "CreateTable", fmt.Sprintf(`{"TableName": "metered", %s, "Tags": [{"Key": "roundtable:throttling", "Value": "enforce"}],
			"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": %d}}`, keyedByID, units)},
		{awsjson.AutoScalingPrefix + "RegisterScalableTarget", fmt.Sprintf(`{%s, "MinCapacity": %d, "MaxCapacity": %d}`, target, minUnits, m.plan.maxUnits)},
		{awsjson.AutoScalingPrefix + "PutScalingPolicy", `{` + target + `, "PolicyName": "writes", "PolicyType": "TargetTrackingScaling",
			"TargetTrackingScalingPolicyConfiguration": {"TargetValue": 50, "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBWriteCapacityUtilization"}}}`},
		{dynamoDB + "UpdateContributorInsights", `{"TableName": "metered", "ContributorInsightsAction": "ENABLE"}`},
	}
	const birch, cedar = `{"Create": {"RegionName": "birch"}}`, `{"Create": {"RegionName": "cedar"}}`
	replicas := `"ReplicaUpdates": [` + birch + `]`
	if strong := m.plan.Strong; strong != nil && strong.Witness {
		replicas += `, "MultiRegionConsistency": "STRONG", "GlobalTableWitnessUpdates": [` + cedar + `]`
	} else if strong != nil {
		replicas = `"MultiRegionConsistency": "STRONG", "ReplicaUpdates": [` + birch + `, ` + cedar + `]`
	}
	if len(m.Regions) > 1 {
		requests = append(requests, [2]string{dynamoDB + "UpdateTable", `{"TableName": "metered", ` + replicas + `}`})
	}
	for _, r := range requests {
		if err := m.request(ctx, 0, r[0], r[1], nil); err != nil {
			return err
		}
		if _, err := m.awaitActive(ctx, source{0, metered}); err != nil {
			return err
		}
	}
	return nil
}

// observeCapacity records the table's write capacity, and reports an error unless all replicas have it.
func (m *meter) observeCapacity(ctx context.Context, regions []*Region) (units int, _ error) {
	for i, r := range regions {
		t, err := m.awaitActive(ctx, source{r.index, metered})
		if err != nil {
			return 0, err
		}
		got := t.ProvisionedThroughput.WriteCapacityUnits
		m.mu.Lock()
		m.capacities = slices.Compact(append(m.capacities, got))
		m.mu.Unlock()
		if i > 0 && got != units {
			return 0, fmt.Errorf("%w: %s has %d units, and %s has %d", errUnscaled, regions[0].Name, units, r.Name, got)
		}
		units = got
	}
	return units, nil
}

// startMetered waits until the idle table is at its minimum, uses up its burst, and starts the
// steady traffic. It returns half a storm before the policy is due to scale out.
func (m *meter) startMetered(ctx context.Context) error {
	if m.plan.long {
		loop.Sleep(ctx, 15*time.Minute)
	}
	if err := poll(ctx, 4*time.Minute, func() error {
		units, err := m.observeCapacity(ctx, m.meteredRegions())
		if err == nil && units != minUnits {
			return fmt.Errorf("%w: the idle table has %d units", errUnscaled, units)
		}
		return err
	}); err != nil {
		return err
	}
	m.outcomes = map[string]check.Outcome{}
	due := time.Now().Truncate(time.Minute).Add(2*time.Minute + 10*time.Second)
	for n := 0; m.writeMetered(ctx, fmt.Sprint("burst ", n)) != check.Refused; n++ {
		if n*itemUnits > 2*300*minUnits {
			return errors.New("twice the burst capacity was not throttled")
		}
	}
	steady, cancel := context.WithCancel(m.life)
	var clients sync.WaitGroup
	m.stop = func() { cancel(); clients.Wait() }
	clients.Go(func() {
		for n := 0; loop.Sleep(steady, time.Second); n++ {
			clients.Go(func() { m.writeMetered(m.life, fmt.Sprint("steady ", n)) })
		}
	})
	clients.Go(func() {
		for loop.Sleep(steady, 5*time.Second) {
			_, _ = m.observeCapacity(steady, m.Regions[:1]) // fails only at the end
		}
	})
	m.background(clients.Wait)
	return m.pause(ctx, time.Until(due)-m.plan.Storm/2)
}

func (m *meter) writeMetered(ctx context.Context, key string) check.Outcome {
	body := fmt.Sprintf(`{"TableName": "metered", "Item": {"id": {"S": %q}, "v": {"S": "%*s"}}}`, key, itemUnits*1024-100, "")
	err := m.Regions[0].call(ctx, func(ctx context.Context, p *Process) error { return p.post(ctx, dynamoDB+"PutItem", body, nil) })
	outcome := check.Unknown
	if err == nil {
		outcome = check.Done
	} else if isException(err, "ProvisionedThroughputExceededException") {
		outcome = check.Refused
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outcomes[key] = outcome
	return outcome
}

func (m *meter) checkMetered(ctx context.Context) error {
	if err := poll(ctx, patience, func() error {
		_, err := m.observeCapacity(ctx, m.meteredRegions())
		m.mu.Lock()
		defer m.mu.Unlock()
		return cmp.Or(err, checkCapacities(m.capacities, m.plan.maxUnits))
	}); err != nil {
		return fmt.Errorf("auto scaling: %w", err)
	}
	m.stop()
	const lastWrites = 4
	for n := range lastWrites {
		if time.Sleep(2 * time.Second); m.writeMetered(ctx, fmt.Sprint("last ", n)) != check.Done {
			return errors.New("throttling: a write within the new capacity was not admitted")
		}
	}
	table, err := m.scan(ctx, source{0, metered})
	if err := cmp.Or(err, checkThrottled(m.outcomes, table)); err != nil {
		return fmt.Errorf("throttling: %w", err)
	}
	count := map[check.Outcome]int{}
	for _, outcome := range m.outcomes {
		count[outcome]++
	}
	// A node that stops may take its counts with it, and a wrong clock files them under another time.
	least, most := count[check.Done], count[check.Done]+count[check.Unknown]
	if slices.ContainsFunc(m.plan.Events, func(e Event) bool {
		return e.Region == 0 && slices.Contains([]Kind{Kill, PowerLoss, KillLeader, KillAll, PowerLossAll, Restart, Boot, BootAll, RemoveNode, Clock}, e.Kind)
	}) || m.plan.has(KillStrongLeader) {
		least = lastWrites
	}
	return poll(ctx, 2*time.Minute, func() error { return m.checkMetrics(ctx, least, most) })
}

// checkMetrics compares the metric history and Contributor Insights with the number of admitted writes.
func (m *meter) checkMetrics(ctx context.Context, least, most int) error {
	period := fmt.Sprintf(`"Period": 60, "StartTime": %d, "EndTime": %d`, m.began.Add(-maxAhead).Unix(), time.Now().Add(maxAhead).Unix())
	var out struct {
		ContributorInsightsRuleList []string
		Datapoints                  []struct{ Sum float64 }
		AggregateValue              float64
	}
	if err := errors.Join(
		m.request(ctx, 0, dynamoDB+"DescribeContributorInsights", `{"TableName": "metered"}`, &out),
		m.request(ctx, 0, awsjson.CloudWatchPrefix+"GetMetricStatistics", `{"Namespace": "AWS/DynamoDB", "MetricName": "ConsumedWriteCapacityUnits",
			"Dimensions": [{"Name": "TableName", "Value": "metered"}], "Statistics": ["Sum"], `+period+`}`, &out),
	); err != nil {
		return err
	}
	for _, rule := range out.ContributorInsightsRuleList {
		if !strings.Contains(rule, "-PKC-") {
			continue
		}
		if err := m.request(ctx, 0, awsjson.CloudWatchPrefix+"GetInsightRuleReport", fmt.Sprintf(`{"RuleName": %q, %s}`, rule, period), &out); err != nil {
			return err
		}
	}
	consumed := 0
	for _, p := range out.Datapoints {
		consumed += int(p.Sum)
	}
	const writeWeight = 3 // of a write unit in Contributor Insights
	return errors.Join(
		labeled("metric history", checkCount(consumed/itemUnits, least, most)),
		labeled("Contributor Insights", checkCount(int(out.AggregateValue)/writeWeight/itemUnits, least, most)),
	)
}
