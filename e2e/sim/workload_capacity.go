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

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/region/awsjson"
)

// The metered table gets one write of itemUnits a second in the first region. Its policy aims at 50%.
const (
	metered     = "metered"
	itemUnits   = 3
	minUnits    = 1
	neededUnits = 2 * itemUnits
)

// meter is the history of a provisioned table with auto scaling, throttling and Contributor Insights.
type meter struct {
	maxUnits int
	stop     func()

	mu sync.Mutex
	// outcomes has check.Refused for throttled writes.
	outcomes map[string]check.Outcome
	// capacities has the write capacities that DescribeTable has shown, in order.
	capacities []int
}

// meteredRegions are those with a replica of the metered table.
func (d *Delivery) meteredRegions() []*Region {
	if d.Plan.Strong != nil && d.Plan.Strong.Witness {
		return d.Regions[:strongRegions-1]
	}
	return d.Regions
}

// createMetered makes the table regional, global or strong, like the plan's shared table.
func (d *Delivery) createMetered(ctx context.Context) error {
	const target = `"ServiceNamespace": "dynamodb", "ResourceId": "table/metered", "ScalableDimension": "dynamodb:table:WriteCapacityUnits"`
	units := minUnits
	if d.Long {
		units++
	}
	requests := [][2]string{
		{dynamoDB + "CreateTable", fmt.Sprintf(`{"TableName": "metered", %s, "Tags": [{"Key": "roundtable:throttling", "Value": "enforce"}],
			"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": %d}}`, keyedByID, units)},
		{awsjson.AutoScalingPrefix + "RegisterScalableTarget", fmt.Sprintf(`{%s, "MinCapacity": %d, "MaxCapacity": %d}`, target, minUnits, d.meter.maxUnits)},
		{awsjson.AutoScalingPrefix + "PutScalingPolicy", `{` + target + `, "PolicyName": "writes", "PolicyType": "TargetTrackingScaling",
			"TargetTrackingScalingPolicyConfiguration": {"TargetValue": 50, "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBWriteCapacityUtilization"}}}`},
		{dynamoDB + "UpdateContributorInsights", `{"TableName": "metered", "ContributorInsightsAction": "ENABLE"}`},
	}
	const birch, cedar = `{"Create": {"RegionName": "birch"}}`, `{"Create": {"RegionName": "cedar"}}`
	replicas := `"ReplicaUpdates": [` + birch + `]`
	if strong := d.Plan.Strong; strong != nil && strong.Witness {
		replicas += `, "MultiRegionConsistency": "STRONG", "GlobalTableWitnessUpdates": [` + cedar + `]`
	} else if strong != nil {
		replicas = `"MultiRegionConsistency": "STRONG", "ReplicaUpdates": [` + birch + `, ` + cedar + `]`
	}
	if len(d.Regions) > 1 {
		requests = append(requests, [2]string{dynamoDB + "UpdateTable", `{"TableName": "metered", ` + replicas + `}`})
	}
	for _, r := range requests {
		if err := d.request(ctx, 0, r[0], r[1], nil); err != nil {
			return err
		}
		if _, err := d.awaitActive(ctx, source{0, metered}); err != nil {
			return err
		}
	}
	return nil
}

// observeCapacity records the table's write capacity, and reports an error unless all replicas have it.
func (d *Delivery) observeCapacity(ctx context.Context, regions []*Region) (units int, _ error) {
	for i, r := range regions {
		t, err := d.awaitActive(ctx, source{r.index, metered})
		if err != nil {
			return 0, err
		}
		got := t.ProvisionedThroughput.WriteCapacityUnits
		d.meter.mu.Lock()
		d.meter.capacities = slices.Compact(append(d.meter.capacities, got))
		d.meter.mu.Unlock()
		if i > 0 && got != units {
			return 0, fmt.Errorf("%w: %s has %d units, and %s has %d", errUnscaled, regions[0].Name, units, r.Name, got)
		}
		units = got
	}
	return units, nil
}

// startMetered waits until the idle table is at its minimum, uses up its burst, and starts the
// steady traffic. It returns half a storm before the policy is due to scale out.
func (d *Delivery) startMetered(ctx context.Context) error {
	if d.Long {
		duty.Sleep(ctx, 15*time.Minute)
	}
	if err := poll(ctx, 4*time.Minute, func() error {
		units, err := d.observeCapacity(ctx, d.meteredRegions())
		if err == nil && units != minUnits {
			return fmt.Errorf("%w: the idle table has %d units", errUnscaled, units)
		}
		return err
	}); err != nil {
		return err
	}
	d.meter.outcomes = map[string]check.Outcome{}
	due := time.Now().Truncate(time.Minute).Add(2*time.Minute + 10*time.Second)
	for n := 0; d.writeMetered(ctx, fmt.Sprint("burst ", n)) != check.Refused; n++ {
		if n*itemUnits > 2*300*minUnits {
			return errors.New("twice the burst capacity was not throttled")
		}
	}
	steady, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	d.meter.stop = func() { cancel(); clients.Wait() }
	clients.Go(func() {
		for n := 0; duty.Sleep(steady, time.Second); n++ {
			clients.Go(func() { d.writeMetered(ctx, fmt.Sprint("steady ", n)) })
		}
	})
	clients.Go(func() {
		for duty.Sleep(steady, 5*time.Second) {
			_, _ = d.observeCapacity(steady, d.Regions[:1]) // fails only at the end
		}
	})
	d.background(clients.Wait)
	return d.pause(ctx, time.Until(due)-d.Plan.Storm/2)
}

func (d *Delivery) writeMetered(ctx context.Context, key string) check.Outcome {
	body := fmt.Sprintf(`{"TableName": "metered", "Item": {"id": {"S": %q}, "v": {"S": "%*s"}}}`, key, itemUnits*1024-100, "")
	err := d.Regions[0].call(ctx, func(ctx context.Context, p *Process) error { return p.post(ctx, dynamoDB+"PutItem", body, nil) })
	outcome := check.Unknown
	if err == nil {
		outcome = check.Done
	} else if isException(err, "ProvisionedThroughputExceededException") {
		outcome = check.Refused
	}
	d.meter.mu.Lock()
	defer d.meter.mu.Unlock()
	d.meter.outcomes[key] = outcome
	return outcome
}

func (d *Delivery) checkMetered(ctx context.Context) error {
	m := &d.meter
	if err := poll(ctx, patience, func() error {
		_, err := d.observeCapacity(ctx, d.meteredRegions())
		m.mu.Lock()
		defer m.mu.Unlock()
		return cmp.Or(err, checkCapacities(m.capacities, m.maxUnits))
	}); err != nil {
		return fmt.Errorf("auto scaling: %w", err)
	}
	m.stop()
	const lastWrites = 4
	for n := range lastWrites {
		if time.Sleep(2 * time.Second); d.writeMetered(ctx, fmt.Sprint("last ", n)) != check.Done {
			return errors.New("throttling: a write within the new capacity was not admitted")
		}
	}
	table, err := d.scan(ctx, source{0, metered})
	if err := cmp.Or(err, checkThrottled(m.outcomes, table)); err != nil {
		return fmt.Errorf("throttling: %w", err)
	}
	count := map[check.Outcome]int{}
	for _, outcome := range m.outcomes {
		count[outcome]++
	}
	// A node that stops may take its counts with it, and a wrong clock files them under another time.
	least, most := count[check.Done], count[check.Done]+count[check.Unknown]
	if slices.ContainsFunc(d.Plan.Events, func(e Event) bool {
		return e.Region == 0 && slices.Contains([]Kind{Kill, PowerLoss, KillLeader, KillAll, PowerLossAll, Restart, Boot, BootAll, RemoveNode, Clock}, e.Kind)
	}) || d.Plan.has(KillStrongLeader) {
		least = lastWrites
	}
	return poll(ctx, 2*time.Minute, func() error { return d.checkMetrics(ctx, least, most) })
}

// checkMetrics compares the metric history and Contributor Insights with the number of admitted writes.
func (d *Delivery) checkMetrics(ctx context.Context, least, most int) error {
	period := fmt.Sprintf(`"Period": 60, "StartTime": %d, "EndTime": %d`, d.since.Add(-maxAhead).Unix(), time.Now().Add(maxAhead).Unix())
	var out struct {
		ContributorInsightsRuleList []string
		Datapoints                  []struct{ Sum float64 }
		AggregateValue              float64
	}
	if err := errors.Join(
		d.request(ctx, 0, dynamoDB+"DescribeContributorInsights", `{"TableName": "metered"}`, &out),
		d.request(ctx, 0, awsjson.CloudWatchPrefix+"GetMetricStatistics", `{"Namespace": "AWS/DynamoDB", "MetricName": "ConsumedWriteCapacityUnits",
			"Dimensions": [{"Name": "TableName", "Value": "metered"}], "Statistics": ["Sum"], `+period+`}`, &out),
	); err != nil {
		return err
	}
	for _, rule := range out.ContributorInsightsRuleList {
		if !strings.Contains(rule, "-PKC-") {
			continue
		}
		if err := d.request(ctx, 0, awsjson.CloudWatchPrefix+"GetInsightRuleReport", fmt.Sprintf(`{"RuleName": %q, %s}`, rule, period), &out); err != nil {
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
