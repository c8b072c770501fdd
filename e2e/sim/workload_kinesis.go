package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/process"
)

// kinesis streams the changes of each source to Kinesis.
var kinesis = &workloadKind{
	name: "Kinesis", percent: 30, needs: []*workloadKind{history},
	build: func(s *simulation) workload {
		s.destinations()
		return workload{
			configure: func(p *Process, c *process.Config) { c.Destinations.Kinesis.Client = sinkClient{s, p} },
			setUp:     s.enableKinesis,
			check: func(ctx context.Context) error {
				return s.checkSinks(ctx, func(to *sink, h tableHistory) error { return s.checkKinesis(ctx, to, h) })
			},
			report: func() int { return s.countDelivered(func(to *sink) int { return len(to.kinesis.Records(to.name)) }) },
		}
	},
}

func (s *simulation) enableKinesis(ctx context.Context) error {
	if err := s.history.takeBaselines(ctx); err != nil {
		return err
	}
	for _, to := range s.sinks {
		enable := fmt.Sprintf(`{"TableName": %q, "StreamArn": %q}`, to.table, kinesistest.ARNPrefix+to.name)
		if err := s.request(ctx, to.region, dynamoDB+"EnableKinesisStreamingDestination", enable, nil); err != nil {
			return err
		}
	}
	for _, to := range s.sinks {
		if _, err := s.awaitKinesis(ctx, to); err != nil {
			return err
		}
	}
	return nil
}

// awaitKinesis waits until the destination is ACTIVE, and returns the gap that it reports, if any.
func (w *World) awaitKinesis(ctx context.Context, s *sink) (gap string, _ error) {
	err := w.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		var out struct {
			KinesisDataStreamDestinations []struct{ DestinationStatus, DestinationStatusDescription string }
		}
		err := p.post(ctx, dynamoDB+"DescribeKinesisStreamingDestination", fmt.Sprintf(`{"TableName": %q}`, s.table), &out)
		if all := out.KinesisDataStreamDestinations; len(all) == 1 && all[0].DestinationStatus == "ACTIVE" {
			gap = all[0].DestinationStatusDescription
			return nil
		}
		return cmp.Or(err, fmt.Errorf("%s has %+v", s.name, out))
	})
	return gap, err
}

func checkKinesisGap(gap string, explained bool) error {
	if gap != "" && !explained {
		return fmt.Errorf("no fault explains the gap: %s", gap)
	}
	return nil
}

func (s *simulation) checkKinesis(ctx context.Context, to *sink, h tableHistory) error {
	gap, err := s.awaitKinesis(ctx, to)
	if err != nil {
		return err
	}
	if err := checkKinesisGap(gap, s.history.gapExplained(to.region)); err != nil {
		return err
	}
	to.mu.Lock()
	defer to.mu.Unlock()
	var streamed []change
	for _, entry := range to.kinesis.Records(to.name) {
		var r streamRecord
		if err := json.Unmarshal(entry.Data, &r); err != nil {
			return err
		}
		c := r.DynamoDB.change(r.EventID)
		c.sharedCall = to.unordered[*entry.PartitionKey]
		streamed = append(streamed, c)
	}
	return h.checkRecords(streamed, gap != "")
}

func (c sinkClient) DescribeStreamSummary(ctx context.Context, in *sdk.DescribeStreamSummaryInput, _ ...func(*sdk.Options)) (*sdk.DescribeStreamSummaryOutput, error) {
	return new(kinesistest.Service).DescribeStreamSummary(ctx, in)
}

func (c sinkClient) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (out *sdk.PutRecordsOutput, _ error) {
	if err := c.do(ctx, *in.StreamName, func(s *sink) (err error) {
		s.kinesis.SetFault(kinesistest.Healthy)
		if c.s.faultActive(destinationsPartial) {
			s.kinesis.SetFault(kinesistest.Throttling)
		}
		count := map[string]int{}
		for _, r := range in.Records {
			if count[*r.PartitionKey]++; count[*r.PartitionKey] > 1 {
				s.unordered[*r.PartitionKey] = true
			}
		}
		out, err = s.kinesis.PutRecords(context.WithoutCancel(ctx), in)
		return err
	}); err != nil {
		return nil, err
	}
	return out, nil
}
