package insights

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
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

var method = rpc.Method[request, []result]{
	Number: transport.HotKeys, Lane: transport.Client,
	Malformed: func(err error) error {
		return storage.Errorf(storage.Corrupt, "decode the request for hot keys: %w", err)
	},
}

// request is a wire format. One without rules only makes the node apply Revision.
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

func (s *Service) serve(_ cluster.NodeID, _ cluster.GroupID, req request, reply rpc.Reply[[]result]) {
	s.mu.Lock()
	ctx := s.mu.running
	started := ctx != nil && s.handlers.TryGo(func() error {
		reply(s.localResults(ctx, req))
		return nil
	})
	s.mu.Unlock()
	if !started {
		reply(nil, storage.Errorf(storage.Unavailable, "the node is starting, stopping or busy with other reports"))
	}
}

func (s *Service) localResults(ctx context.Context, req request) ([]result, error) {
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
	return results, nil
}

func (s *Service) sample(ctx context.Context, ids []ruleID, duration time.Duration) (results []result, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	var member string
	if t := s.state().TableOf(ids[0].Table); t != nil { // a sample is of one table
		member = t.Member()
	}
	sample, stop, err := s.tracker.startSample(member, ids, s.node.Now())
	if err != nil {
		return nil, err
	}
	defer stop()
	if !loop.Sleep(ctx, duration) {
		return nil, storage.Errorf(storage.Unavailable, "the node is stopping")
	}
	for _, series := range sample {
		results = append(results, result{series.id, series.created, series.windows(s.node.Now())})
	}
	return results, nil
}

// gather asks all nodes of the region, and concatenates their windows. It fails only if none responds.
func (s *Service) gather(ctx context.Context, req request) (map[ruleID]result, []MissingNode, error) {
	state := s.state()
	req.Revision = state.Revision
	ctx, cancel := context.WithTimeout(ctx, req.SampleFor+callTimeout)
	defer cancel()
	nodes := state.NodeIDs()
	var all []result
	var missing []MissingNode
	for _, r := range method.Gather(ctx, s.node.Transport(), nodes, req) {
		if rpc.IsMalformed(r.Err) {
			r.Err = fmt.Errorf("decode the response: %w", r.Err)
		}
		if r.Err != nil {
			missing = append(missing, MissingNode{Node: string(r.Node), Reason: r.Err.Error()})
		}
		all = append(all, r.Value...)
	}
	if len(missing) > 0 && len(missing) == len(nodes) {
		return nil, nil, storage.Errorf(storage.Unavailable, "no node reported its hot keys: %s", missing[0].Reason)
	}
	results := map[ruleID]result{}
	for _, r := range all {
		earlier, ok := results[r.Rule]
		if ok && earlier.Since.Before(r.Since) {
			r.Since = earlier.Since
		}
		r.Windows = append(earlier.Windows, r.Windows...)
		results[r.Rule] = r
	}
	return results, missing, nil
}
