package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// DefaultMaxBacklogBytes is the default of Registration.MaxBacklogBytes.
const DefaultMaxBacklogBytes = 1 << 30

// ErrNotRegistered means that a partition of the table does not have the consumer.
var ErrNotRegistered = errors.New("the journal consumer is not registered")

// Client manages the consumers of a region from any of its nodes. Its methods take the region's
// record of a table, act on all partitions, follow splits, and are idempotent. Each region of a
// strong table has its own consumer names.
type Client struct {
	clusters func() hosted.List
	// fixed is set by At.
	fixed *hosted.Located
	// registered wakes the Runner of this process, if there is one. Others notice at their next poll.
	registered chan struct{}
}

// NewClient returns a client for the clusters of a process.
func NewClient(clusters func() hosted.List) *Client { return &Client{clusters: clusters} }

// At returns a client that addresses the given partitions, wherever the catalog has the table.
func (c *Client) At(at hosted.Located) *Client {
	return &Client{clusters: c.clusters, fixed: &at, registered: c.registered}
}

// Registration describes a consumer.
type Registration struct {
	// Name is "kind" or "kind/instance". The kind selects the Handler.
	Name string
	// OldImages requests Record.Old.
	OldImages bool
	// MaxBacklogBytes bounds the undelivered records of each partition. Beyond it they become a Gap.
	MaxBacklogBytes int64
	// State is the sink's initial state.
	State []byte
	// AfterMillis is below the time of every change that the consumer gets.
	AfterMillis int64
}

// Status is the committed progress of a consumer in one partition.
type Status struct {
	Partition *catalog.Partition
	// Registered is false if the partition does not have the consumer, as after a table has moved
	// to other partitions. The fields below are then zero.
	Registered bool
	OldImages  bool
	// Cursor is the last record committed, and Head the last one written.
	Cursor, Head journal.Position
	// State, SinceMillis and ResolvedMillis are those of the last committed batch.
	State                       []byte
	SinceMillis, ResolvedMillis int64
	BacklogBytes                int64
	// Gap is a gap that has not been delivered yet.
	Gap *Gap
	// Inherited says that a child has committed no batch yet. State and ResolvedMillis are then
	// those that its parent had at the split.
	Inherited bool
	// Drained says that a retired partition's final batch is committed. No record follows, so
	// ResolvedMillis is math.MaxInt64, and none was later than RetiredMillis.
	Drained       bool
	RetiredMillis int64

	journal *journal.State
}

// Contradicts reports whether a position that was obtained before s is not in the partition's
// history. Whatever was built from the records up to that position must then be rebuilt.
func (s *Status) Contradicts(p journal.Position) bool {
	return s.journal == nil || !s.journal.Contains(p)
}

// History tells which positions a partition had at one moment. It can be stored as JSON.
type History struct {
	Head   journal.Position `json:"head"`
	Epochs []journal.Epoch  `json:"epochs,omitempty"`
}

// History returns the history of a partition that has the consumer.
func (s *Status) History() History { return History{Head: s.Head, Epochs: s.journal.Epochs} }

// Contains is the opposite of Status.Contradicts.
func (h History) Contains(p journal.Position) bool {
	s := journal.State{Group: h.Head.Group, End: command.JournalOffset{Seq: h.Head.Seq}, Epochs: h.Epochs}
	return s.Contains(p)
}

// Consumers returns the names of the region's consumers in the table's first partition.
func (c *Client) Consumers(ctx context.Context, t *catalog.Table) (names []string, err error) {
	var s *journal.State
	err = c.withPartitions(ctx, t, func(at hosted.Located) error {
		s, err = partition{at.Table.Partitions[0], at.Node}.journal(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, consumer := range s.Consumers {
		if consumer.Region == c.region() {
			names = append(names, consumer.Name)
		}
	}
	return names, nil
}

// Register adds a consumer to the partitions that lack it, and returns a Barrier. Every change
// after that time is delivered. A partition that has too many consumers refuses with storage.Full.
func (c *Client) Register(ctx context.Context, t *catalog.Table, r Registration) (millis int64, err error) {
	defer loop.Signal(c.registered)
	return c.barrier(ctx, t, command.JournalRequest{
		Op: command.JournalRegister, Name: r.Name, OldImages: r.OldImages, State: r.State, Millis: r.AfterMillis + 1,
		MaxBacklog: uint64(cmp.Or(r.MaxBacklogBytes, DefaultMaxBacklogBytes)),
	})
}

// SetOldImages switches a consumer's old images, and returns a Barrier. The setting holds for every
// change after that time.
func (c *Client) SetOldImages(ctx context.Context, t *catalog.Table, name string, on bool) (millis int64, err error) {
	return c.barrier(ctx, t, command.JournalRequest{Op: command.JournalSetImages, Name: name, OldImages: on})
}

// Barrier returns a commit time. Writes acknowledged before the call are at or below it, and writes
// that start after the call are above it. All changes up to it have been applied.
func (c *Client) Barrier(ctx context.Context, t *catalog.Table) (millis int64, err error) {
	return c.barrier(ctx, t, command.JournalRequest{Op: command.JournalTick})
}

// barrier may repeat either step after a split. Children inherit the clock, the locks and the effect
// of the first request.
func (c *Client) barrier(ctx context.Context, t *catalog.Table, first command.JournalRequest) (int64, error) {
	at, err := c.locate(t)
	if err != nil {
		return 0, err
	}
	var clocks []int64
	err = acrossSplits(ctx, at, func(at hosted.Located) error {
		clocks = make([]int64, len(at.Table.Partitions))
		return each(ctx, at, func(ctx context.Context, i int, p partition) error {
			reply, err := c.execute(ctx, p, first)
			if err == nil && reply.Locked {
				// A lock may belong to an acknowledged transaction that got a later time in another table.
				reply, err = c.resolve(ctx, p, reply.Clock)
			}
			clocks[i] = reply.Clock
			return err
		})
	})
	if err != nil {
		return 0, err
	}
	millis := slices.Max(clocks)
	return millis, acrossSplits(ctx, at, func(at hosted.Located) error {
		return each(ctx, at, func(ctx context.Context, _ int, p partition) error {
			_, err := c.resolve(ctx, p, millis)
			return err
		})
	})
}

// resolve moves a partition's clock past millis, and waits for the locks taken until then.
func (c *Client) resolve(ctx context.Context, p partition, millis int64) (command.JournalReply, error) {
	for pause := pollBackoff(); ; {
		reply, err := c.execute(ctx, p, command.JournalRequest{Op: command.JournalTick, Millis: millis + 1})
		if err != nil || reply.Resolved >= millis {
			return reply, err
		}
		if !pause.Sleep(ctx) {
			return reply, context.Cause(ctx)
		}
	}
}

// Flush requests immediate delivery, and waits until the consumer's resolved time has reached millis
// in every partition. While the sink fails, that is until ctx ends. The result is that of Status.
func (c *Client) Flush(ctx context.Context, t *catalog.Table, name string, millis int64) (all []Status, err error) {
	err = c.withPartitions(ctx, t, func(at hosted.Located) error {
		err := each(ctx, at, func(ctx context.Context, _ int, p partition) error {
			_, err := c.execute(ctx, p, command.JournalRequest{Op: command.JournalFlush, Name: name, Millis: millis})
			return err
		})
		if err != nil {
			return err
		}
		all, err = c.statuses(ctx, at, name, func(ctx context.Context, p partition, name string) (Status, error) {
			return c.awaitResolved(ctx, p, name, millis)
		})
		return err
	})
	return all, err
}

func (c *Client) awaitResolved(ctx context.Context, p partition, name string, millis int64) (Status, error) {
	for pause := pollBackoff(); ; {
		status, err := c.status(ctx, p, name)
		switch {
		case err != nil:
			return status, err
		case !status.Registered:
			return status, fmt.Errorf("%s: %w", name, ErrNotRegistered)
		case status.ResolvedMillis >= millis:
			return status, nil
		}
		if !pause.Sleep(ctx) {
			return status, context.Cause(ctx)
		}
	}
}

// Remove removes a consumer and its backlog.
func (c *Client) Remove(ctx context.Context, t *catalog.Table, name string) error {
	remove := func(ctx context.Context, _ int, p partition) error {
		if _, err := c.execute(ctx, p, command.JournalRequest{Op: command.JournalRemove, Name: name}); err != nil || p.Retired() {
			return err
		}
		// A partition that has just split accepts the request too, but its children keep the consumer.
		_, err := p.journal(ctx)
		return err
	}
	return c.withPartitions(ctx, t, func(at hosted.Located) error {
		// Children come first, because they would start to deliver once their parent lacks the consumer.
		if err := each(ctx, at, remove); err != nil {
			return err
		}
		return eachRetired(ctx, at, remove)
	})
}

// Status is a consistent read of a consumer in each partition. It lists the retired partitions that
// still have the consumer, parents first, and then the current ones in key order. A child's resolved
// time is never later than a record that an ancestor has yet to deliver.
func (c *Client) Status(ctx context.Context, t *catalog.Table, name string) ([]Status, error) {
	return c.StatusOfRange(ctx, t, name, nil, nil)
}

// StatusOfRange is Status for the partitions that overlap the keys from lo up to, but excluding, hi.
// An empty bound is open.
func (c *Client) StatusOfRange(ctx context.Context, t *catalog.Table, name string, lo, hi []byte) (all []Status, err error) {
	err = c.withPartitions(ctx, t, func(at hosted.Located) error {
		at.Table = &catalog.Table{Partitions: overlapping(at.Table.Partitions, lo, hi), Retired: overlapping(at.Table.Retired, lo, hi)}
		all, err = c.statuses(ctx, at, name, c.status)
		return err
	})
	return all, err
}

// statuses reads the retired partitions last, so that their state covers their children's progress.
func (c *Client) statuses(ctx context.Context, at hosted.Located, name string, readCurrent func(context.Context, partition, string) (Status, error)) ([]Status, error) {
	current, retired := make([]Status, len(at.Table.Partitions)), make([]Status, len(at.Table.Retired))
	err := each(ctx, at, func(ctx context.Context, i int, p partition) (err error) {
		current[i], err = readCurrent(ctx, p, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = eachRetired(ctx, at, func(ctx context.Context, i int, p partition) (err error) {
		retired[i], err = c.status(ctx, p, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return append(slices.DeleteFunc(retired, func(s Status) bool { return !s.Registered }), current...), nil
}

func (c *Client) status(ctx context.Context, p partition, name string) (Status, error) {
	s, err := p.journal(ctx)
	if err != nil {
		return Status{Partition: p.Partition}, err
	}
	found := s.Consumer(c.region(), name)
	if found == nil {
		return Status{Partition: p.Partition}, nil
	}
	status := Status{
		Partition: p.Partition, Registered: true, OldImages: found.OldImages,
		Cursor: s.Position(found.Cursor.Seq), Head: s.Position(s.End.Seq),
		State: slices.Clone(found.State), SinceMillis: found.Since, ResolvedMillis: found.Resolved,
		BacklogBytes: s.Backlog(found), Gap: gapOf(found), Inherited: found.Inherited, journal: s,
	}
	if found.Drained {
		status.Drained, status.RetiredMillis, status.ResolvedMillis = true, s.ClockFloor, math.MaxInt64
	}
	return status, nil
}

func gapOf(c *journal.Consumer) *Gap {
	if c.Gap == command.NoGap {
		return nil
	}
	return &Gap{AfterMillis: c.Resolved, UntilMillis: c.GapUntil, Reason: c.Gap}
}

func (c *Client) region() string { return c.clusters()[0].Node().Region() }

func (c *Client) locate(t *catalog.Table) (at hosted.Located, err error) {
	if c.fixed != nil {
		at = *c.fixed
	} else if at, err = c.clusters().Locate(t); err != nil {
		return at, err
	}
	if at.Node == nil || len(at.Table.Partitions) == 0 {
		return at, storage.Errorf(storage.Unavailable, "the partitions of table %s are not available yet", t.Name)
	}
	return at, nil
}

// execute sends a request about one of the region's consumers.
func (c *Client) execute(ctx context.Context, p partition, req command.JournalRequest) (command.JournalReply, error) {
	req.Region = c.region()
	reply, err := p.execute(ctx, req)
	if err == nil && !reply.Applied && (req.Op == command.JournalSetImages || req.Op == command.JournalFlush) {
		err = fmt.Errorf("%s: %w", req.Name, ErrNotRegistered)
	}
	return reply, err
}

func execute(ctx context.Context, g node.GroupClient, req command.JournalRequest) (command.JournalReply, error) {
	res, err := g.Execute(ctx, &command.Command{Kind: command.Journal, Journal: &req})
	if err != nil {
		return command.JournalReply{}, err
	}
	if res.Err != nil {
		return command.JournalReply{}, res.Err
	}
	return res.JournalReply(), nil
}

func pollBackoff() loop.Backoff {
	return loop.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}
}
