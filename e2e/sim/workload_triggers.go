package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/process"
)

// triggers invokes a function with the stream of each source.
var triggers = &workloadKind{
	name: "triggers", percent: 30, needs: []*workloadKind{history},
	build: func(s *simulation) workload {
		sinks := s.destinations()
		return workload{
			configure: func(p *Process, c *process.Config) {
				functions := &c.Destinations.Functions
				functions.Transport = sinkClient{s, p}
				for _, to := range sinks {
					functions.URLs = append(functions.URLs, to.name+"=http://127.0.0.1/"+to.name)
				}
			},
			define: s.enableStreams,
			setUp:  s.createTriggers,
			check: func(ctx context.Context) error {
				return s.checkSinks(ctx, func(to *sink, h tableHistory) error {
					to.mu.Lock()
					defer to.mu.Unlock()
					return h.checkRecords(to.invoked, false)
				})
			},
			report: func() int { return s.countDelivered(func(to *sink) int { return len(to.invoked) }) },
		}
	},
}

func (s *simulation) enableStreams(ctx context.Context) error {
	for _, to := range s.sinks {
		if to.table != Ledger && to.region > 0 {
			continue // the replica does not exist yet, and will get the table's stream
		}
		if err := s.enableStream(ctx, to.source); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) createTriggers(ctx context.Context) error {
	if err := s.history.takeBaselines(ctx); err != nil {
		return err
	}
	for i, to := range s.sinks {
		t, err := s.awaitActive(ctx, to.source)
		if err != nil {
			return err
		}
		variant := int(s.plan.Seed/3) + i
		if err := s.request(ctx, to.region, "/2015-03-31/event-source-mappings/", fmt.Sprintf(`{"EventSourceArn": %q, "FunctionName": %q, "StartingPosition": "LATEST",
			"BatchSize": %d, "ParallelizationFactor": %d, "BisectBatchOnFunctionError": %t, "FunctionResponseTypes": ["ReportBatchItemFailures"]}`,
			t.LatestStreamArn, to.name, []int{5, 100}[variant%2], 1+variant%3, variant%5 < 2), nil); err != nil {
			return err
		}
	}
	return nil
}

// RoundTrip invokes a function.
func (c sinkClient) RoundTrip(req *http.Request) (*http.Response, error) {
	defer req.Body.Close()
	var event struct{ Records []streamRecord }
	if err := json.NewDecoder(req.Body).Decode(&event); err != nil {
		return nil, err
	}
	response := "{}"
	if err := c.do(req.Context(), req.URL.Path[1:], func(s *sink) error {
		for _, r := range event.Records {
			if c.s.faultActive(destinationsPartial) && c.s.random.below(3) == 0 {
				response = fmt.Sprintf(`{"batchItemFailures": [{"itemIdentifier": %q}]}`, r.DynamoDB.SequenceNumber)
				break
			}
			s.invoked = append(s.invoked, r.DynamoDB.change(r.EventID))
		}
		return nil
	}); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(response))}, nil
}
