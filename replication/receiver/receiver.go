// Package receiver applies what other regions ship: it turns the states of a
// shipment into Merge commands on this region's own keys and has the router
// carry them out.
//
// A shipment is done when every state in it is committed here or has lost to a
// newer one. Everything else (a table that is not there yet, a region that is
// not a member, a partition without a leader, a clock far ahead) is answered
// with a time to come again, never with a loss: the sender keeps its cursor.
// Duplicates and reordering are harmless, because a Merge is idempotent and commutative.
// The package does not know how shipments travel or when they are sent.
package receiver

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Applier is the tables of this region.
type Applier interface {
	// ExecuteAll carries out commands, side by side.
	ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome
	// Stored reads the state of a key, a tombstone included.
	Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error)
}

var _ Applier = (*router.Router)(nil)

// Options says what a Receiver stands on.
type Options struct {
	// Region is this region's name.
	Region string
	// Table finds this region's table of a global table by its global id.
	Table func(globalID string) (*catalog.Table, bool)
	// Applier carries out the merges.
	Applier Applier
	// Level is the cluster version of the region. Default: the newest.
	Level func() command.ClusterVersion
	// MaxSkew is how far a version may be ahead of this node's clock. A state
	// further ahead is parked: it comes again until its time has come. Taking
	// it over at once would let a clock that is wrong win against every write
	// of the time until then. Default 500 ms.
	MaxSkew time.Duration
	// Now is this node's clock, or the Unix epoch while the time is unknown. Default time.Now.
	Now func() time.Time
	// Events is told about items that anti-entropy repair has restored.
	Events cluster.EventFunc
	// Logger hears of parked states and failed merges. Default: none.
	Logger *slog.Logger
}

const (
	// applyTimeout bounds the merges of one shipment.
	applyTimeout = 10 * time.Second

	// When a shipment should come again: soon where only this region's
	// partitions were not ready, later where the catalog must change first.
	retryMerge  = 200 * time.Millisecond
	retryTable  = 500 * time.Millisecond
	retryBroken = 2 * time.Second
	minPark     = 50 * time.Millisecond
	maxPark     = 5 * time.Second
)

// Counters is what became of the states that one region shipped for one table.
type Counters struct {
	// Accepted replaced what was here. Behind were older than what was here:
	// conflicts that this region's state won, or late deliveries. Identical
	// were here already.
	Accepted, Behind, Identical uint64
	// WriteUnits is the capacity that those accepted have consumed.
	WriteUnits uint64
	// Conflicts is how many, of both kinds, met a write that had not seen them, nor they it.
	Conflicts uint64
	// Repaired is how many of those accepted were found to be missing here when the regions
	// were compared.
	Repaired uint64
	// Parked counts states that were too far ahead of the clock, each time
	// that they came. Failed counts states whose merge was not done.
	Parked, Failed uint64
	// Waiting is how many states are parked now, as far as they have come within seconds.
	Waiting uint64
	// Ahead is by how much the newest version of the last shipment was ahead
	// of this node's clock; not positive when all is well.
	Ahead time.Duration
}

// Source is a region that ships and a global table that it ships for.
type Source struct {
	Region  string
	TableID string
}

// Receiver applies shipments. It is safe for concurrent use.
type Receiver struct {
	options Options

	mu struct {
		sync.Mutex
		counters map[Source]*Counters
		parked   map[parking]parked
		// configured is the settings that all partitions of a new replica are known to have.
		configured map[Source]settingsID
	}
}

// parking is where states wait: a partition of a region that ships, and the first of them.
type parking struct {
	source Source
	group  uint64
	first  hlc.Version
}

// parked is how many wait there, and until when they are expected to come again.
type parked struct {
	states int
	until  time.Time
}

// New makes a receiver.
func New(o Options) *Receiver {
	if o.MaxSkew == 0 {
		o.MaxSkew = 500 * time.Millisecond
	}
	if o.Level == nil {
		o.Level = func() command.ClusterVersion { return command.NewestVersion }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Receiver{options: o}
	r.mu.counters = map[Source]*Counters{}
	r.mu.parked = map[parking]parked{}
	r.mu.configured = map[Source]settingsID{}
	return r
}

// Receive applies a shipment and returns the verdict on it. It keeps nothing
// of s.
func (r *Receiver) Receive(ctx context.Context, from string, s *link.Shipment) link.Verdict {
	table, err := r.Admit(from, s)
	if err != nil {
		return later(retryTable, "%v", err)
	}
	if r.options.Now().Unix() == 0 { // every version would seem decades ahead
		return later(retryMerge, "region %s is starting, and does not know its time yet", r.options.Region)
	}
	m, err := r.merges(table, s)
	if err != nil {
		r.options.Logger.Error("receiver: rejected an invalid replication batch", "remote_region", from, "table", table.Name, "group", s.Source, "error", err)
		return later(retryBroken, "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := r.configure(ctx, table, Source{Region: from, TableID: s.Table}); err != nil {
		return later(retryMerge, "%v", err)
	}
	count, failure := m.apply(ctx, r.options.Applier)
	if s.Repair && count.Accepted > 0 {
		count.Repaired = count.Accepted
		r.options.Events.Emit(cluster.Event{Kind: cluster.RepairEvent, Table: table.Name},
			"Anti-entropy repair restored lost items from region %s (%d in this batch).", from, count.Repaired)
		r.options.Logger.Warn("receiver: anti-entropy repair restored items that this region had lost", "remote_region", from, "table", table.Name, "count", count.Repaired)
	}
	r.record(parking{Source{Region: from, TableID: s.Table}, s.Source, m.first}, count)

	verdict := link.Verdict{
		Accepted:  int(count.Accepted),
		Behind:    int(count.Behind),
		Identical: int(count.Identical),
	}
	switch {
	case failure != nil:
		r.options.Logger.Debug("receiver: failed to apply replicated writes", "remote_region", from, "table", table.Name, "count", count.Failed, "error", failure)
		verdict.RetryAfter, verdict.Reason = retryMerge, failure.Error()
	case count.Parked > 0:
		r.options.Logger.Warn("receiver: deferring replicated writes that are ahead of the clock; check the clocks of both regions", "remote_region", from, "table", table.Name, "count", count.Parked, "ahead", count.Ahead)
		verdict.RetryAfter = min(max(count.Ahead-r.options.MaxSkew, minPark), maxPark)
		verdict.Reason = fmt.Sprintf("%d states are up to %v ahead of the clock", count.Parked, count.Ahead)
	default:
		verdict.Done = true
	}
	return verdict
}

func later(d time.Duration, format string, args ...any) link.Verdict {
	return link.Verdict{RetryAfter: d, Reason: fmt.Sprintf(format, args...)}
}

// Admit finds the table of a shipment, and makes sure that both regions are the members of its
// replica set that the sender takes them for.
func (r *Receiver) Admit(from string, s *link.Shipment) (*catalog.Table, error) {
	table, ok := r.options.Table(s.Table)
	if !ok {
		return nil, fmt.Errorf("region %s has no replica of global table %s", r.options.Region, s.Table)
	}
	return table, r.admit(table, from, s)
}

func (r *Receiver) admit(t *catalog.Table, from string, s *link.Shipment) error {
	if t.Status == catalog.Deleting {
		return fmt.Errorf("table %s is being deleted in region %s", t.Name, r.options.Region)
	}
	if slices.Contains(t.Paused, from) {
		return fmt.Errorf("region %s has paused the replication of table %s with region %s", r.options.Region, t.Name, from)
	}
	for _, m := range []struct {
		region string
		joined hlc.Version
	}{{from, s.SourceJoined}, {r.options.Region, s.TargetJoined}} {
		member, ok := t.Global.Members[m.region]
		if !ok || !member.Present || member.Version != m.joined {
			return fmt.Errorf("membership mismatch: the replica in region %s of table %s did not join at %v according to region %s", m.region, t.Name, m.joined, r.options.Region)
		}
	}
	return nil
}

// Recall counts the writes after a time that this region has neither merged nor replaced. Their
// items do not matter, only their keys.
func (r *Receiver) Recall(ctx context.Context, from string, s *link.Shipment, after hlc.Timestamp) (missing int, err error) {
	lost, err := r.find(ctx, from, s, func(_ *catalog.Table, st, here *layout.Record) (bool, error) {
		return st.Version.Time > after && !machine.Includes(here, st.Version), nil
	})
	return len(lost), err
}

// Lack finds the states that this region lacks, by their numbers. It lacks no deletion of an
// item that it does not have: it may have forgotten that. Of a merged state, the writes of a third
// replica do not count, because they may still be on their way.
func (r *Receiver) Lack(ctx context.Context, from string, s *link.Shipment) ([]int, error) {
	return r.find(ctx, from, s, func(t *catalog.Table, st, here *layout.Record) (bool, error) {
		if st.Tombstone && !here.Exists {
			return false, nil
		}
		return machine.IsMissingWrites(here, st, func(region string) bool {
			return st.Metadata == nil || region == from || region == r.options.Region || !t.Global.Members[region].Present
		})
	})
}

// OldestWrites returns link.History.Oldest for the keys of some states.
func (r *Receiver) OldestWrites(ctx context.Context, from string, s *link.Shipment) (all []hlc.Timestamp, err error) {
	_, err = r.find(ctx, from, s, func(_ *catalog.Table, _, here *layout.Record) (bool, error) {
		oldest, replaces, err := machine.OldestWrite(here)
		if replaces {
			oldest = 1 // it may follow from any earlier write
		}
		all = append(all, oldest)
		return false, err
	})
	return all, err
}

// find finds the states for which, and for what is here, something holds.
func (r *Receiver) find(ctx context.Context, from string, s *link.Shipment, holds func(t *catalog.Table, st, here *layout.Record) (bool, error)) (found []int, err error) {
	table, err := r.Admit(from, s)
	if err != nil {
		return nil, err
	}
	states, err := s.States()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	here, errs := make([]layout.Record, len(states)), make([]error, len(states))
	var reading sync.WaitGroup // side by side, so that one question to the leader does for many
	for i, st := range states {
		key, err := table.EncodeKeyOf(st.Item)
		if err != nil {
			errs[i] = err
			continue
		}
		reading.Go(func() { here[i], errs[i] = r.options.Applier.Stored(ctx, table, key, true) })
	}
	reading.Wait()
	for i, st := range states {
		if errs[i] != nil {
			return nil, errs[i]
		}
		ok, err := holds(table, &layout.Record{Version: st.Version, Tombstone: st.Tombstone, Metadata: st.Metadata}, &here[i])
		if err != nil {
			return nil, err
		}
		if ok {
			found = append(found, i)
		}
	}
	return found, nil
}

// merges is the work that a shipment makes.
type merges struct {
	commands []router.TableCommand
	// parked is how many states wait, and first the version of the first of them.
	parked int
	first  hlc.Version
	ahead  time.Duration
}

// merges makes the commands of a shipment, without those of states whose time
// has not come.
func (r *Receiver) merges(t *catalog.Table, s *link.Shipment) (*merges, error) {
	states, err := s.States()
	if err != nil {
		return nil, err
	}
	now := r.options.Now()
	m := &merges{commands: make([]router.TableCommand, 0, len(states)), ahead: -1 << 63}
	commands := make([]command.Command, len(states))
	for i, st := range states {
		ahead := time.UnixMilli(st.Version.Time.Millis()).Sub(now)
		m.ahead = max(m.ahead, ahead)
		if ahead > r.options.MaxSkew {
			if m.parked++; m.parked == 1 {
				m.first = st.Version
			}
			continue
		}
		key, err := t.EncodeKeyOf(st.Item)
		if err != nil {
			return nil, fmt.Errorf("state %d of version %v: %w", i, st.Version, err)
		}
		cmd := &commands[i]
		cmd.Kind, cmd.Key, cmd.Version = command.Merge, key, st.Version
		cmd.Metadata, cmd.Turn, cmd.Saw = st.Metadata, s.Turn, st.Saw
		if !st.Tombstone {
			cmd.Item = st.Item
		}
		m.commands = append(m.commands, router.TableCommand{Table: t, Command: cmd})
	}
	return m, nil
}

// apply carries the merges out. The error is that of one which failed.
func (m *merges) apply(ctx context.Context, a Applier) (Counters, error) {
	count := Counters{Parked: uint64(m.parked), Ahead: m.ahead}
	if len(m.commands) == 0 {
		return count, nil
	}
	var failure error
	for i, out := range a.ExecuteAll(ctx, m.commands) {
		if out.Err == nil && out.Result.Err == nil && out.Result.Seq != 0 {
			count.Conflicts++
		}
		switch {
		case out.Err != nil:
			count.Failed++
			failure = out.Err
		case out.Result.Err != nil:
			count.Failed++
			failure = out.Result.Err
		case out.Result.Applied:
			count.Accepted++
			count.WriteUnits += out.Result.WriteUnits()
		case out.Result.Version == m.commands[i].Command.Version:
			count.Identical++
		default:
			count.Behind++
		}
	}
	return count, failure
}

func (r *Receiver) record(at parking, c Counters) {
	r.mu.Lock()
	defer r.mu.Unlock()
	total := r.mu.counters[at.source]
	if total == nil {
		total = &Counters{}
		r.mu.counters[at.source] = total
	}
	if c.Parked > 0 {
		r.mu.parked[at] = parked{int(c.Parked), r.options.Now().Add(2 * maxPark)}
	}
	total.Accepted += c.Accepted
	total.WriteUnits += c.WriteUnits
	total.Behind += c.Behind
	total.Identical += c.Identical
	total.Conflicts += c.Conflicts
	total.Repaired += c.Repaired
	total.Parked += c.Parked
	total.Failed += c.Failed
	total.Ahead = c.Ahead
}

// Forget drops the counters of sources that are gone.
func (r *Receiver) Forget(gone func(Source) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.counters, func(from Source, _ *Counters) bool { return gone(from) })
	maps.DeleteFunc(r.mu.configured, func(from Source, _ settingsID) bool { return gone(from) })
	now := r.options.Now()
	maps.DeleteFunc(r.mu.parked, func(at parking, p parked) bool { return gone(at.source) || !now.Before(p.until) })
}

// Counters is what became of all states received since the node started.
func (r *Receiver) Counters() map[Source]Counters {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[Source]Counters, len(r.mu.counters))
	for from, c := range r.mu.counters {
		all[from] = *c
	}
	now := r.options.Now()
	for at, p := range r.mu.parked {
		if c := all[at.source]; now.Before(p.until) {
			c.Waiting += uint64(p.states)
			all[at.source] = c
		}
	}
	return all
}
