package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// MinTakeoverAfter keeps an election or the restart of a node from counting as the loss of a region.
const MinTakeoverAfter = 10 * time.Second

// takeoverEpochs is what a takeover adds to an epoch.
const takeoverEpochs = 1 << 32

// TakenOverSince reports whether a region has taken over the clients of an earlier record.
func (cl *Clients) TakenOverSince(a *catalog.Assignment) bool {
	now := cl.Assignment(a.Region)
	return now != nil && now.Epoch/takeoverEpochs > a.Epoch/takeoverEpochs
}

// AwaitServer reports whether clients whose server could not be reached have one now. It waits until the
// deadline only if some region takes over automatically. With untilSilent, it also returns true once the server is silent.
func (cl *Clients) AwaitServer(ctx context.Context, a *catalog.Assignment, untilSilent bool, deadline time.Time) bool {
	const pause = 100 * time.Millisecond
	failed := time.Now()
	automatic := cl.options.TakeoverAfter > 0 || slices.ContainsFunc(cl.env.LinkedRegions(), func(region string) bool {
		return region != a.Server && cl.contact(region).TakeoverAfter > 0
	})
	for !cl.TakenOverSince(a) {
		if !automatic || time.Now().After(deadline) || !loop.Sleep(ctx, pause) {
			return false
		}
		if c := cl.contact(a.Server); c.err == nil && c.answered.After(failed) || untilSilent && cl.Silent(a.Server) {
			break
		}
	}
	return true
}

// TakenOver is the response to a takeover.
type TakenOver struct {
	// Clients has those that the lost region served, and its own if others serve them. Unchanged says that it served none.
	Clients   []status.Assignment `json:"clients"`
	Unchanged bool                `json:"unchanged,omitempty"`
	// Watermarks say which of the lost region's writes may be missing here.
	Watermarks []status.Watermark `json:"watermarks"`
	// ReadOnly lists the tables that this region does not accept writes to.
	ReadOnly []string `json:"readOnly,omitempty"`
	// Unpublished lists those whose policy and tags in the lost region are unknown, so its clients are refused.
	Unpublished []string `json:"unpublished,omitempty"`
	// Untold lists the other regions that have not learned of the takeover yet.
	Untold []string `json:"untold,omitempty"`
}

func (cl *Clients) serveTakeover(ctx context.Context, r *http.Request) (any, error) {
	p := parseParams(r, "force")
	lost, force := r.PathValue("region"), p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	if err := cl.node.Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	// Another region may have taken over already.
	contacts := cl.exchangeAll(ctx)
	if err := cl.checkLost(lost, contacts, force); err != nil {
		return nil, err
	}
	taken, err := cl.takeOver(ctx, lost)
	if err != nil {
		return nil, err
	}
	result := &TakenOver{Unchanged: len(taken) == 0, Clients: []status.Assignment{}, Watermarks: []status.Watermark{}}
	for region, c := range cl.exchangeAll(ctx) {
		if c.err != nil && region != lost {
			result.Untold = append(result.Untold, region)
		}
	}
	slices.Sort(result.Untold)
	for _, a := range cl.knownAssignments() {
		if a.Region == lost || slices.Contains(taken, a.Region) {
			result.Clients = append(result.Clients, shown(a))
		}
	}
	state := cl.state()
	for _, w := range cl.AllWatermarks() {
		if w.Source != lost {
			continue
		}
		result.Watermarks = append(result.Watermarks, w)
		if t := state.Tables[w.Table]; t != nil && cl.fenceOf(state, t).name != "" {
			result.ReadOnly = append(result.ReadOnly, t.Name)
		}
	}
	for _, t := range (scope{}).tables(state) {
		if Moves(t, lost, cl.env.Region) && cl.obstacle(t, lost, cl.env.Region) != "" {
			result.Unpublished = append(result.Unpublished, t.Name)
		}
	}
	return result, nil
}

// checkLost returns why this region cannot take over from another.
func (cl *Clients) checkLost(lost string, contacts map[string]contact, force bool) error {
	c, linked := contacts[lost]
	serves := slices.ContainsFunc(cl.knownAssignments(), func(a *catalog.Assignment) bool { return a.Server == lost })
	switch {
	case lost == cl.env.Region:
		return storage.Validationf("this node is in region %s: use the endpoint of a region that is to take over", lost)
	case !linked && !serves:
		return storage.Validationf("region %q is not linked", lost)
	case cl.Assignment(lost) == nil && !serves:
		return storage.Validationf("region %s has not used a global endpoint with this one. That needs routing-listen in one of them, and a finalized upgrade in both", lost)
	case cl.evacuated(cl.state()):
		return storage.Validationf("region %s is evacuated: resume it first", cl.env.Region)
	case linked && c.err == nil && serves && !force:
		return opsguard.WithStatus(http.StatusConflict, fmt.Errorf("region %s answers, so evacuate it instead: that loses no writes. --force takes over anyway", lost))
	}
	return nil
}

// takeOver makes this region the server of the clients that another has served, and returns their regions.
func (cl *Clients) takeOver(ctx context.Context, lost string) (taken []string, _ error) {
	self := cl.env.Region
	err := cl.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		taken = nil
		// A region that was evacuated before it was lost has no clients to take, but handovers wait for its writes.
		cl.updateServed(txn, func(a *catalog.Assignment) bool {
			if a.Region != lost || a.Lost == lost || cl.contact(lost).err == nil {
				return false
			}
			a.Lost, a.Epoch, taken = lost, a.Epoch+1, append(taken, lost)
			return true
		})
		for _, a := range cl.knownAssignments() {
			if a.Server != lost {
				continue
			}
			taken = append(taken, a.Region)
			next := &catalog.Assignment{
				Region: a.Region, Server: self, Epoch: a.Epoch + takeoverEpochs, Lost: lost,
				Former: formerServers(a.Former, lost, self), SinceMillis: cl.node.Now().UnixMilli(),
			}
			if a.Lost == a.Region && a.Region != self { // see givenUp
				next.Lost = a.Lost
			}
			txn.PutAssignment(next)
		}
		return nil
	})
	if err == nil && len(taken) > 0 {
		cl.env.Logger.Warn("failover: took over the clients of another region; its latest writes may be missing", "remote_region", lost, "clients_of", taken)
	}
	return taken, err
}

// takeOverSilent takes over from the regions that most others have not heard from either.
func (cl *Clients) takeOverSilent(ctx context.Context) (err error) {
	if cl.options.TakeoverAfter == 0 || cl.evacuated(cl.state()) {
		return nil
	}
	for _, a := range cl.knownAssignments() {
		// The first look is at what the periodic exchanges have brought.
		if !cl.elected(a.Server, cl.contact) {
			continue
		}
		contacts := cl.exchangeAll(ctx)
		if cl.elected(a.Server, func(region string) contact { return contacts[region] }) {
			_, failure := cl.takeOver(ctx, a.Server)
			err = errors.Join(err, failure)
			cl.exchangeAll(ctx)
		}
	}
	return err
}

// elected reports whether most of three or more regions have lost another, and this one is the first of those that would take over.
func (cl *Clients) elected(lost string, contacts func(region string) contact) bool {
	self, linked, delay := cl.env.Region, cl.env.LinkedRegions(), cl.options.TakeoverAfter
	if !slices.Contains(linked, lost) || contacts(lost).err == nil || time.Since(cl.contact(lost).answered) < delay {
		return false
	}
	agree, tables := 1, cl.tableCounts()[lost]
	for _, region := range linked {
		c := contacts(region)
		if region == lost || c.err != nil || c.Silent[lost] < delay {
			continue
		}
		// After an outage of all links, the lost region's may just be the last to connect.
		if time.Since(c.answeringSince) >= MinTakeoverAfter {
			agree++
		}
		rank := cmp.Or(cmp.Compare(c.TakeoverAfter, delay), cmp.Compare(tables, c.Tables[lost]), cmp.Compare(region, self))
		if c.TakeoverAfter > 0 && !c.Evacuated && c.Tables[lost] > 0 && rank < 0 {
			return false
		}
	}
	return tables > 0 && 2*agree > 1+len(linked)
}

// tableCounts counts the tables that this region could serve for each linked one.
func (cl *Clients) tableCounts() map[string]int {
	counts, state := map[string]int{}, cl.state()
	for _, region := range cl.env.LinkedRegions() {
		counts[region] = cl.writableTables(state, region, cl.env.Region)
	}
	return counts
}
