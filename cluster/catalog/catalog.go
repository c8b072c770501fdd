package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Source is where a catalog reads and writes its records.
type Source interface {
	// Local returns this node's own peer of the catalog group, nil when it has
	// none.
	Local() *machine.Partition
	// Watch asks another node for what changed after a revision. It waits
	// there until something has, or for a few seconds.
	Watch(ctx context.Context, after uint64) (Delta, error)
	// Get reads a record as the leader of the catalog group has it.
	Get(ctx context.Context, key []byte) (layout.Record, error)
	// Execute runs a command at the leader of the catalog group, exactly once.
	Execute(ctx context.Context, cmd *command.Command) (command.Result, error)
}

// Catalog follows the region's catalog and changes it. It is safe for
// concurrent use.
type Catalog struct {
	source Source
	logger *slog.Logger
	now    func() time.Time // nil without UseClock
	state  atomic.Pointer[State]

	mu struct {
		sync.Mutex
		changed chan struct{} // closed and replaced when state moves
		recent  [recentRevisions]pastRecords
	}

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	following sync.WaitGroup
	// born has room for one signal that a local peer was made.
	born chan struct{}
	// writer is held by the Update that is proposing. Without that queue, a job that changes one
	// table after the other would overtake this node's other changes until they time out.
	writer chan struct{}
}

// retryEvery is how long the follower waits before it asks again after a
// failure, and before it looks for a local peer that was not there.
const retryEvery = 200 * time.Millisecond

// New makes a catalog that knows nothing until Follow. The caller must Close it.
func New(source Source, logger *slog.Logger) *Catalog {
	c := &Catalog{source: source, logger: logger, born: make(chan struct{}, 1), writer: make(chan struct{}, 1)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.changed = make(chan struct{})
	c.state.Store(emptyState())
	return c
}

// Follow starts following the catalog. Its source is asked from now on.
func (c *Catalog) Follow() { c.following.Go(func() { c.follow(c.ctx) }) }

// Close stops following and waits for it.
func (c *Catalog) Close() {
	c.cancel()
	c.following.Wait()
}

// State is the newest revision that this node holds.
func (c *Catalog) State() *State { return c.state.Load() }

// Changed returns a channel that is closed at the next change of State. To
// miss none, take the channel before looking at State.
func (c *Catalog) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.changed
}

// Await waits until State satisfies a condition, and returns that state.
func (c *Catalog) Await(ctx context.Context, ok func(*State) bool) (*State, error) {
	for range loop.Changes(ctx, c.Changed) {
		if s := c.State(); ok(s) {
			return s, nil
		}
	}
	return nil, context.Cause(ctx)
}

// follow keeps the state up to date until ctx ends: from this node's own peer
// of the catalog group where there is one, else by asking a node that has one.
func (c *Catalog) follow(ctx context.Context) {
	for ctx.Err() == nil {
		var err error
		if local := c.source.Local(); local != nil {
			err = c.followLocal(ctx, local)
		} else {
			err = c.followRemote(ctx)
		}
		if err != nil && ctx.Err() == nil {
			c.logger.Debug("failed to refresh the catalog, will retry", "error", err)
			loop.Wait(ctx, retryEvery, c.born)
		}
	}
}

// Born says that the source has a local peer now, so that it is not found only later.
func (c *Catalog) Born() { loop.Signal(c.born) }

// followLocal waits for one change of the local peer and takes it over.
func (c *Catalog) followLocal(ctx context.Context, local *machine.Partition) error {
	changed := local.Changed()
	stored, err := local.Get([]byte(headKey))
	if err != nil {
		return fmt.Errorf("catalog: read the newest revision: %w", err)
	}
	newest, err := revisionOfHead(stored)
	if err != nil {
		return err
	}
	if old := c.State(); newest > old.Revision {
		delta, err := readChanges(local, old)
		if err != nil {
			return err
		}
		if err := c.advance(old, delta); err != nil {
			return err
		}
	}
	// The peer may be replaced by a snapshot that it receives, so look again
	// now and then even when this one says nothing.
	loop.Wait(ctx, time.Second, changed)
	return nil
}

func (c *Catalog) followRemote(ctx context.Context) error {
	old := c.State()
	delta, err := c.source.Watch(ctx, old.Revision)
	if err != nil {
		return err
	}
	if err = c.advance(old, delta); errors.Is(err, errDiverged) {
		c.logger.Warn("the cached catalog differs from the region's; reading it again", "revision", old.Revision)
		return c.Reload(ctx)
	}
	return err
}

// advance moves from a state to the revision of delta, unless it is not newer, or the
// state was forgotten meanwhile.
func (c *Catalog) advance(old *State, d Delta) error {
	if d.Revision <= old.Revision {
		return nil
	}
	next, err := old.apply(d)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.State() != old {
		return nil
	}
	c.publishLocked(next)
	return nil
}

// publishLocked makes s the state and wakes those who wait for a change.
func (c *Catalog) publishLocked(s *State) {
	c.mu.recent[s.Revision%recentRevisions] = pastRecords{s.Revision, s.records}
	c.state.Store(s)
	close(c.mu.changed)
	c.mu.changed = make(chan struct{})
}

// Delta is how one revision of the catalog differs from an earlier one.
type Delta struct {
	// Revision is the revision it leads to.
	Revision uint64 `json:"revision"`
	// Keys names every record of that revision, unless the delta is Partial.
	Keys []string `json:"keys"`
	// Changed is the records written after the earlier revision.
	Changed map[string]record `json:"changed"`
	// Partial says that Deleted names the records that are gone, and that all others remain.
	Partial bool     `json:"partial,omitempty"`
	Deleted []string `json:"deleted,omitempty"`
	// Checksum covers all records of the revision, or is 0. It reveals an earlier revision that
	// belongs to another history.
	Checksum uint64 `json:"checksum,omitempty"`
}

// State is the catalog of a Delta from revision 0.
func (d Delta) State() (*State, error) { return emptyState().apply(d) }

// Forget has the catalog start over from what its source holds: revisions may mean
// another thing there than they did.
func (c *Catalog) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.mu.recent[:])
	c.publishLocked(emptyState())
}

// Reload replaces the state by a complete copy from another node. Unlike Forget, it never leaves the
// catalog empty or older than it was.
func (c *Catalog) Reload(ctx context.Context) error {
	delta, err := c.source.Watch(ctx, 0)
	if err != nil {
		return err
	}
	next, err := delta.State()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if next.Revision < c.State().Revision {
		return storage.Errorf(storage.Unavailable, "catalog: the other node has an older revision")
	}
	clear(c.mu.recent[:])
	c.publishLocked(next)
	return nil
}

// WatchLocal answers a Watch of another node: it waits until this node holds a
// revision after the one given, or for a few seconds.
func (c *Catalog) WatchLocal(ctx context.Context, after uint64) (Delta, error) {
	s, err := c.awaitAfter(ctx, after)
	if s == nil {
		return Delta{Revision: after}, err
	}
	d := Delta{Revision: s.Revision, Changed: map[string]record{}, Checksum: s.records.checksum}
	for key, rec := range s.records.all {
		d.Keys = append(d.Keys, key)
		if rec.Revision > after {
			d.Changed[key] = rec
		}
	}
	return d, nil
}

// awaitAfter returns a state after a revision, or nil if there is none within a few seconds.
func (c *Catalog) awaitAfter(ctx context.Context, revision uint64) (*State, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	s, err := c.Await(ctx, func(s *State) bool { return s.Revision > revision })
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	return s, err
}

// The attributes of a record's item.
const (
	revisionAttribute = "revision"
	bodyAttribute     = "body"
	keyAttribute      = "key"
)

// Read reads the catalog that a peer of its group holds.
func Read(p *machine.Partition) (*State, error) {
	d, err := readAll(p, 0)
	if err != nil {
		return nil, err
	}
	return d.State()
}

// readAll reads the catalog from a peer, all of it at one applied index.
func readAll(p *machine.Partition, after uint64) (Delta, error) {
	page, err := p.Page(machine.PageRequest{MaxBytes: math.MaxInt})
	if err != nil {
		return Delta{}, fmt.Errorf("catalog: read records: %w", err)
	}
	d := Delta{Changed: map[string]record{}}
	for _, e := range page.Items {
		if err := d.add(e, after); err != nil {
			return Delta{}, err
		}
	}
	return d, nil
}

// add takes in a stored item, with its body if that was written after a revision.
func (d *Delta) add(e item.Encoded, after uint64) error {
	it, err := e.Decode()
	if err != nil {
		return fmt.Errorf("catalog: read records: %w", err)
	}
	key := strings.Clone(it.Get(keyAttribute).Str()) // or it would keep the body in memory
	revision, err := revisionOf(it)
	if err != nil {
		return fmt.Errorf("catalog: record %q: %w", key, err)
	}
	if len(d.Keys) == 0 || d.Keys[len(d.Keys)-1] != key { // else it is a further chunk
		d.Keys = append(d.Keys, key)
	}
	d.Revision = max(d.Revision, revision)
	if revision > after {
		d.Changed[key] = record{Revision: revision, Body: append(d.Changed[key].Body, it.Get(bodyAttribute).Str()...)}
	}
	return nil
}

func revisionOf(it item.Item) (uint64, error) {
	v := it.Get(revisionAttribute)
	if v.Kind() != item.N {
		return 0, storage.Errorf(storage.Corrupt, "catalog: no revision")
	}
	n, err := strconv.ParseUint(v.Number().String(), 10, 64)
	if err != nil {
		return 0, storage.Errorf(storage.Corrupt, "catalog: revision %s: %w", v.Number(), err)
	}
	return n, nil
}

// Refresh waits until this node holds the newest revision that there was when
// it was called.
func (c *Catalog) Refresh(ctx context.Context) error {
	newest, err := c.newest(ctx)
	if err != nil {
		return err
	}
	if _, err := c.Await(ctx, func(s *State) bool { return s.Revision >= newest }); err != nil {
		return fmt.Errorf("catalog: wait for revision %d: %w", newest, err)
	}
	return nil
}

// verdict is what a refusal that rests on s comes to: nil if s is outdated, the
// refusal if it is not, and another error where nobody can tell.
func (c *Catalog) verdict(ctx context.Context, s *State, refusal error) error {
	if err := c.Refresh(ctx); err != nil {
		return fmt.Errorf("%w; according to the cached catalog: %v", err, refusal)
	}
	if c.State().Revision > s.Revision {
		return nil
	}
	return refusal
}

// newest asks the leader of the catalog group for the newest revision.
func (c *Catalog) newest(ctx context.Context) (uint64, error) {
	stored, err := c.source.Get(ctx, []byte(headKey))
	if err != nil {
		return 0, fmt.Errorf("catalog: ask for the newest revision: %w", err)
	}
	return revisionOfHead(stored)
}

// revisionOfHead is the newest revision, by the record that every change writes;
// 0 before the first.
func revisionOfHead(stored layout.Record) (uint64, error) {
	if !stored.Exists {
		return 0, nil
	}
	it, err := stored.Item.Decode()
	if err != nil {
		return 0, fmt.Errorf("catalog: the newest revision: %w", err)
	}
	return revisionOf(it)
}

// Holds asks the leader of the catalog group whether a peer still belongs to a
// group. It is for decisions that cannot be taken back, which a node must not
// take by the revision it happens to hold.
func (c *Catalog) Holds(ctx context.Context, group cluster.GroupID, peer cluster.PeerID) (bool, error) {
	stored, err := c.source.Get(ctx, []byte(groupKey(group)))
	if err != nil {
		return false, fmt.Errorf("catalog: ask for group %s: %w", group, err)
	}
	if !stored.Exists && group == cluster.CatalogGroup {
		return true, nil // no initial member has registered yet
	}
	if !stored.Exists || stored.Tombstone {
		// The child of a split in progress has no record of its own.
		if err := c.Refresh(ctx); err != nil {
			return false, err
		}
		p := c.State().GroupOrPending(group)
		return p != nil && slices.Contains(p.Peers, peer), nil
	}
	it, err := stored.Item.Decode()
	if err != nil {
		return false, fmt.Errorf("catalog: group %s: %w", group, err)
	}
	var p Partition
	if err := json.Unmarshal([]byte(it.Get(bodyAttribute).Str()), &p); err != nil {
		return false, fmt.Errorf("catalog: group %s: %w", group, err)
	}
	return slices.Contains(p.Peers, peer), nil
}
