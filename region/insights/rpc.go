package insights

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// callTimeout is how long a node may take besides sampling.
	callTimeout = 2 * time.Second
	// catalogTimeout is how long a node waits for the caller's catalog revision.
	catalogTimeout = time.Second
	// sentWindowBytes keeps a response of about a hundred windows below the transport's limit.
	sentWindowBytes = 24 << 10
)

// request is the body of transport.HotKeys. One without rules only makes the node apply Revision.
type request struct {
	Revision uint64 `json:"revision"`
	// History is the rules to read over Span.
	History []ruleID `json:"history,omitempty"`
	Span    span     `json:"span"`
	// Sample is the rules to count for SampleFor. The node then stops by itself, so a caller that
	// dies leaves nothing behind.
	Sample    []ruleID      `json:"sample,omitempty"`
	SampleFor time.Duration `json:"sampleFor,omitempty"`
}

// result is what one node, or all, have counted for a rule. A response is a list of them.
type result struct {
	Rule ruleID `json:"rule"`
	// Since is when counting began.
	Since   time.Time `json:"since"`
	Windows []window  `json:"windows"`
}

func (s *Service) serve(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	s.mu.Lock()
	ctx := s.mu.running
	started := ctx != nil && s.handlers.TryGo(func() error {
		reply(s.answer(ctx, body))
		return nil
	})
	s.mu.Unlock()
	if !started {
		reply(nil, storage.Errorf(storage.Unavailable, "the node is starting, stopping or busy with other reports"))
	}
}

func (s *Service) answer(ctx context.Context, body []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, storage.Errorf(storage.Corrupt, "decode the request for hot keys: %w", err)
	}
	waiting, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	// A node whose catalog lags still reports what it has.
	_, _ = s.node.Catalog().Await(waiting, func(state *catalog.State) bool { return state.Revision >= req.Revision })
	s.update()

	results, err := s.sample(ctx, req.Sample, min(req.SampleFor, MaxSample))
	if err != nil {
		return nil, err
	}
	for _, id := range req.History {
		if series := s.tracker.seriesOf(id); series != nil {
			results = append(results, result{id, series.created, req.Span.group(series.windows(s.node.Now()))})
		}
	}
	for _, r := range results {
		for i := range r.Windows {
			r.Windows[i].Summary = r.Windows[i].Summary.Trim(sentWindowBytes)
		}
	}
	return json.Marshal(results)
}

func (s *Service) sample(ctx context.Context, ids []ruleID, duration time.Duration) (results []result, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	sample, stop, err := s.tracker.startSample(ids, s.node.Now())
	if err != nil {
		return nil, err
	}
	defer stop()
	if !duty.Sleep(ctx, duration) {
		return nil, storage.Errorf(storage.Unavailable, "the node is stopping")
	}
	for _, series := range sample {
		results = append(results, result{series.id, series.created, series.windows(s.node.Now())})
	}
	return results, nil
}

// gather asks all nodes of the region, and concatenates their windows. It fails only if none answers.
func (s *Service) gather(ctx context.Context, req request) (map[ruleID]result, []MissingNode, error) {
	state := s.state()
	req.Revision = state.Revision
	body, err := json.Marshal(req)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, req.SampleFor+callTimeout)
	defer cancel()
	nodes := state.NodeIDs()
	responses, errs := make([][]result, len(nodes)), make([]error, len(nodes))
	var calls sync.WaitGroup
	for i, id := range nodes {
		calls.Go(func() { responses[i], errs[i] = s.call(ctx, id, slices.Clone(body)) })
	}
	calls.Wait()

	var missing []MissingNode
	for i, err := range errs {
		if err != nil {
			missing = append(missing, MissingNode{Node: string(nodes[i]), Reason: err.Error()})
		}
	}
	if len(missing) > 0 && len(missing) == len(nodes) {
		return nil, nil, storage.Errorf(storage.Unavailable, "no node reported its hot keys: %s", missing[0].Reason)
	}
	results := map[ruleID]result{}
	for _, r := range slices.Concat(responses...) {
		earlier, ok := results[r.Rule]
		if ok && earlier.Since.Before(r.Since) {
			r.Since = earlier.Since
		}
		r.Windows = append(earlier.Windows, r.Windows...)
		results[r.Rule] = r
	}
	return results, missing, nil
}

func (s *Service) call(ctx context.Context, to cluster.NodeID, body []byte) ([]result, error) {
	body, err := s.node.Transport().CallWait(ctx, to, transport.Client, transport.HotKeys, 0, body)
	if err != nil {
		return nil, err
	}
	var results []result
	if err := json.Unmarshal(body, &results); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	return results, nil
}
