package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// Every node exchanges records with each linked region at this interval, once the region has any.
	exchangeInterval = time.Second
	exchangeTimeout  = 2 * time.Second
	// silentAfter is how long a region may not answer before strong tables are served without it.
	silentAfter = 3 * time.Second
	// outdatedAfter is how long after its last exchange a node may have been paused.
	outdatedAfter = 2 * (exchangeInterval + exchangeTimeout)
)

// exchangeRequest and exchangeResponse are wire formats between regions.
type exchangeRequest struct {
	Assignments []*catalog.Assignment `json:"assignments"`
	// Reclaim asks the called region to hand the caller's own clients back.
	Reclaim bool `json:"reclaim,omitempty"`
}

type exchangeResponse struct {
	Assignments []*catalog.Assignment `json:"assignments"`
	// NoQuorum says that the region's catalog is unavailable, so it counts as silent.
	NoQuorum  bool `json:"noQuorum,omitempty"`
	Evacuated bool `json:"evacuated,omitempty"`
	// Silent says how long ago each linked region has last answered the called node.
	Silent        map[string]time.Duration `json:"silent,omitempty"`
	TakeoverAfter time.Duration            `json:"takeoverAfter,omitempty"`
	// Tables counts the tables that the region could serve for each other one. It is set only with TakeoverAfter.
	Tables map[string]int `json:"tables,omitempty"`
	// Refusal is why a Reclaim has not begun.
	Refusal string `json:"refusal,omitempty"`
}

// contact is what this node knows of a linked region.
type contact struct {
	exchangeResponse
	// err is that of the last exchange, and answered when the last one succeeded.
	err      error
	answered time.Time
	// answeringSince is since when no exchange has failed, and availableSince since when it has not been evacuated either.
	answeringSince, availableSince time.Time
	// tried is when the last exchange began, and tryingSince the first one after a start or a pause. currentAt is
	// tried, once the region has answered since then, or its link has had time to connect.
	tried, tryingSince, currentAt time.Time
}

func (c *contact) noteAttempt(began time.Time, heard bool) {
	if began.Sub(c.tried) > outdatedAfter {
		c.tryingSince = began
	}
	if c.tried = began; heard || time.Since(c.tryingSince) >= exchangeTimeout {
		c.currentAt = began
	}
}

// contacts is safe for concurrent use.
type contacts struct {
	mu      sync.Mutex
	regions map[string]contact
	// currentAt is the oldest of theirs. It is nil until every region has one.
	currentAt atomic.Pointer[time.Time]
}

func (cl *Clients) contact(region string) contact {
	cl.contacts.mu.Lock()
	defer cl.contacts.mu.Unlock()
	if c, ok := cl.contacts.regions[region]; ok {
		return c
	}
	return contact{err: fmt.Errorf("region %s has not answered yet", region), answered: time.Now()}
}

// Silent reports whether a region has not answered for a few seconds, or has no quorum.
func (cl *Clients) Silent(region string) bool {
	return region != cl.env.Region && time.Since(cl.contact(region).answered) > silentAfter
}

// Substitute returns one of some regions that answers and accepts writes, if this one is evacuated. Otherwise it returns "".
func (cl *Clients) Substitute(regions []string) string {
	for _, region := range regions {
		if cl.evacuated(cl.state()) && region != cl.env.Region && !cl.contact(region).availableSince.IsZero() {
			return region
		}
	}
	return ""
}

// AwaitCurrent returns once this node has asked all linked regions for their records. It waits only after a start or
// a pause of the process, during which another region may have taken the clients over.
func (cl *Clients) AwaitCurrent(ctx context.Context) {
	current := func() (bool, error) {
		at := cl.contacts.currentAt.Load()
		return at != nil && time.Since(*at) < outdatedAfter || len(cl.state().Assignments) == 0, nil
	}
	if ok, _ := current(); !ok {
		ctx, cancel := context.WithTimeout(ctx, outdatedAfter)
		defer cancel()
		_ = loop.Poll(ctx, 10*time.Millisecond, current) // an isolated region serves its clients
	}
}

// trackAssignments exchanges records with each linked region, until ctx ends.
func (cl *Clients) trackAssignments(ctx context.Context) {
	var pollers loop.Workers[string, struct{}]
	defer pollers.Wait()
	if _, err := cl.node.Catalog().Await(ctx, func(state *catalog.State) bool { return len(state.Assignments) > 0 }); err != nil {
		return
	}
	for range loop.Repeats(ctx, exchangeInterval) {
		linked := cl.env.LinkedRegions()
		cl.contacts.note(linked, func() {})
		pollers.Sync(ctx, slices.Values(linked), func(ctx context.Context, region string) {
			for pause := time.Duration(0); loop.Sleep(ctx, pause); {
				if pause = exchangeInterval; cl.exchange(ctx, region, false).err != nil {
					pause /= 4 // a link that comes up may bring the news of a takeover
				}
			}
		})
	}
}

// note applies a change, and forgets the regions that are not linked.
func (cs *contacts) note(linked []string, change func()) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	change()
	maps.DeleteFunc(cs.regions, func(region string, _ contact) bool { return !slices.Contains(linked, region) })
	oldest := time.Now()
	for _, region := range linked {
		if at := cs.regions[region].currentAt; at.IsZero() {
			return
		} else if at.Before(oldest) {
			oldest = at
		}
	}
	cs.currentAt.Store(&oldest)
}

// exchange merges records with a region, and returns its new contact.
func (cl *Clients) exchange(ctx context.Context, region string, reclaim bool) (c contact) {
	began := time.Now()
	response, err := cl.send(ctx, region, exchangeRequest{Assignments: cl.knownAssignments(), Reclaim: reclaim})
	cl.Hear(response.Assignments...)
	heard := err == nil
	if heard && response.NoQuorum {
		err = fmt.Errorf("region %s has no quorum", region)
	}
	if err != nil && ctx.Err() != nil { // that says nothing about the region
		return contact{err: err}
	}
	cl.contacts.note(cl.env.LinkedRegions(), func() {
		var known bool
		if c, known = cl.contacts.regions[region]; !known {
			c.answered = began
		}
		c.noteAttempt(began, heard)
		if c.err = err; err == nil {
			c.exchangeResponse, c.answered = response, time.Now()
		}
		c.answeringSince, c.availableSince = since(c.answeringSince, err == nil), since(c.availableSince, err == nil && !c.Evacuated)
		cl.contacts.regions[region] = c
	})
	return c
}

// since returns when a condition began to hold, given the last result. It is zero while the condition does not hold.
func since(last time.Time, holds bool) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case last.IsZero():
		return time.Now()
	}
	return last
}

func (cl *Clients) send(ctx context.Context, region string, request exchangeRequest) (response exchangeResponse, _ error) {
	l := cl.env.Replicator.Link(region)
	if l == nil {
		return response, storage.Errorf(storage.Unavailable, "region %s is not linked", region)
	}
	timeout := exchangeTimeout
	if request.Reclaim {
		timeout += stepTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err == nil {
		body, err = l.ExchangeAssignments(ctx, body)
	}
	if err != nil {
		return response, err
	}
	return response, json.Unmarshal(body, &response)
}

// exchangeAll asks all linked regions at once.
func (cl *Clients) exchangeAll(ctx context.Context) map[string]contact {
	linked, all := cl.env.LinkedRegions(), map[string]contact{}
	for i, c := range loop.Map(linked, func(region string) contact { return cl.exchange(ctx, region, false) }) {
		all[linked[i]] = c
	}
	return all
}

func (cl *Clients) serveExchange(ctx context.Context, from string, body []byte) ([]byte, error) {
	var request exchangeRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	if !cl.supportsEpochs() {
		return nil, storage.Errorf(storage.Unavailable, "its upgrade is not finalized")
	}
	cl.Hear(request.Assignments...)
	brief, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	response := exchangeResponse{Silent: map[string]time.Duration{}, TakeoverAfter: cl.options.TakeoverAfter}
	response.NoQuorum = cl.node.Catalog().Refresh(brief) != nil || cl.storeAssignments(brief) != nil
	if request.Reclaim && !response.NoQuorum {
		if err := cl.beginReturn(ctx, from); err != nil {
			response.Refusal = err.Error()
		}
	}
	response.Assignments, response.Evacuated = cl.knownAssignments(), cl.evacuated(cl.state())
	for _, region := range cl.env.LinkedRegions() {
		response.Silent[region] = time.Since(cl.contact(region).answered)
	}
	if cl.options.TakeoverAfter > 0 {
		response.Tables = cl.tableCounts()
	}
	return json.Marshal(response)
}

func (cl *Clients) evacuated(state *catalog.State) bool {
	return state.Evacuation(cl.env.Region, "") != nil
}
