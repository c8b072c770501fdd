package trigger

import (
	"context"
	"errors"
	"math"
	"regexp"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fanOut is how many partitions a call addresses at a time.
const fanOut = 32

var streamARN = regexp.MustCompile(`^arn:aws[a-z-]*:dynamodb:([^:]+):\d{12}:table/([^/]+)/stream/([^/]+)$`)

var errStreamGone = errors.New("the table has been deleted")

// locate finds the partitions that have a mapping's stream at this moment.
func (s *Service) locate(r *record) (hosted.Located, error) {
	regional := s.opts.Node()
	state := regional.Catalog().State()
	switch t := state.TableOf(r.TableID); {
	case t == nil, !t.Local() && state.Past[t.ID] != nil:
		return hosted.Located{}, errStreamGone
	case t.Local(), t.Moving() == nil && len(t.Partitions) > 0: // the latter is being converted to a strong table
		return hosted.Located{Table: t, Node: regional}, nil
	default:
		return s.opts.Clusters().Locate(t)
	}
}

// findStream sets the table and the stream of a new mapping. It starts the stream of a global table.
func (s *Service) findStream(ctx context.Context, r *record) error {
	missing := errorf(ErrInvalid, "Stream not found: %.300s", r.EventSourceARN)
	parts := streamARN.FindStringSubmatch(r.EventSourceARN)
	if parts == nil {
		return errorf(ErrInvalid, "EventSourceArn must be the ARN of a DynamoDB stream")
	}
	regional := s.opts.Node().Catalog()
	if err := regional.Refresh(ctx); err != nil {
		return err
	}
	t, label := regional.State().Tables[schema.QualifiedName(r.Member, parts[2])], parts[3]
	if t == nil || t.Status == catalog.Deleting || parts[1] != s.opts.Region {
		return missing
	}
	r.Table, r.TableID = t.Name, t.ID
	at, err := s.locateNewest(ctx, r)
	if err != nil {
		return err
	}
	if shown, idle := t.VisibleStream(); idle && shown.Label() == label {
		return errorf(ErrInUse, "The stream of table %s is being enabled. Try again", t.Name)
	}
	i := slices.IndexFunc(at.Table.Streams, func(x schema.Stream) bool { return x.Label() == label })
	if i < 0 || at.Table.StreamExpired(&at.Table.Streams[i], s.now().UnixMilli()) {
		return missing
	}
	r.Stream = at.Table.Streams[i]
	return nil
}

// locateNewest is locate with the newest catalogs. It refuses a table that is about to get other
// partitions, which might not receive a new cursor.
func (s *Service) locateNewest(ctx context.Context, r *record) (hosted.Located, error) {
	at, err := s.opts.Clusters().LocateByName(ctx, r.Table)
	t, _ := s.opts.Node().Catalog().State().TableByID(r.TableID)
	switch {
	case t == nil:
		return at, errorf(ErrInvalid, "Stream not found: %.300s", r.EventSourceARN)
	case t.CuttingOver():
		return at, errorf(ErrInUse, "Table %s is changing its consistency mode. Try again when it is ACTIVE", r.Table)
	}
	return at, err
}

func (s *Service) cursor(r *record, next uint64) command.StreamCursor {
	return command.StreamCursor{Region: s.opts.Region, Name: r.UUID, Stream: r.Stream.ID, Next: next, MaxBytes: MaxHeldBytes}
}

// addCursors gives every partition a cursor at the starting position. It repeats that for the
// partitions that appear meanwhile.
func (s *Service) addCursors(ctx context.Context, r *record) error {
	req := command.CursorRequest{Op: command.AddCursor, StreamCursor: s.cursor(r, 0)}
	if r.StartingPosition == Latest {
		req.Next = math.MaxUint64
	}
	type partitionID struct {
		node  *node.Node
		group cluster.GroupID
	}
	for done := map[partitionID]bool{}; ; {
		at, err := s.locateNewest(ctx, r)
		if err != nil {
			return err
		}
		pending := slices.DeleteFunc(slices.Clone(at.Table.AllPartitions()), func(p *catalog.Partition) bool { return done[partitionID{at.Node, p.Group}] })
		if len(pending) == 0 {
			return nil
		}
		// A worker takes a cursor whose stream the partition does not know for a finished one.
		if err := at.Node.Maintenance.ApplySettings(ctx, at.Table); err != nil {
			return err
		}
		if err := eachPartition(ctx, pending, func(ctx context.Context, p *catalog.Partition) error { return addCursor(ctx, at.Node, p, req) }); err != nil {
			return err
		}
		for _, p := range pending {
			done[partitionID{at.Node, p.Group}] = true
		}
	}
}

// addCursor waits for the catalog to list the children if the partition has split.
func addCursor(ctx context.Context, n *node.Node, p *catalog.Partition, req command.CursorRequest) error {
	res, err := execute(ctx, n, p.Group, req)
	if err != nil && !isDeleted(n, p) {
		return err
	}
	if res.Existed {
		_, err = n.Catalog().Await(ctx, func(s *catalog.State) bool { return s.Groups[p.Group] == nil || s.Groups[p.Group].Retired() })
		return err
	}
	return nil
}

func isDeleted(n *node.Node, p *catalog.Partition) bool {
	return n.Catalog().State().Groups[p.Group] == nil
}

func eachPartition(ctx context.Context, partitions []*catalog.Partition, f func(context.Context, *catalog.Partition) error) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(fanOut)
	for _, p := range partitions {
		tasks.Go(func() error { return f(ctx, p) })
	}
	return tasks.Wait()
}

func execute(ctx context.Context, n *node.Node, id cluster.GroupID, req command.CursorRequest) (command.Result, error) {
	return executeCommand(ctx, n, id, &command.Command{Kind: command.Cursor, Cursor: &req})
}

func executeCommand(ctx context.Context, n *node.Node, id cluster.GroupID, cmd *command.Command) (command.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	res, err := n.GroupClient(id).Execute(ctx, cmd)
	if err == nil && res.Err != nil {
		err = res.Err
	}
	return res, err
}

// readEvents is a consistent read. A retired partition that has been deleted has no cursors.
func readEvents(ctx context.Context, n *node.Node, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	current := n.Catalog().State().Groups[p.Group]
	if current == nil && p.Retired() {
		return journal.Events{}, nil
	}
	if current == nil {
		return journal.Events{}, storage.Errorf(storage.Unavailable, "partition %v no longer has the stream", p.Group)
	}
	return n.Router().Events(ctx, current, req)
}

// span is the records of one shard, from first to before end. end is 0 while the shard is open.
type span struct {
	// shard names the shard and its parent. Its group has the records.
	shard      *catalog.Partition
	first, end uint64
}

// spanOf finds a stream in a shard, given the streams of its group.
func spanOf(p *catalog.Partition, streams []layout.Stream, id uint64) (span, bool) {
	if closed := shard.ClosedSpans(p); closed != nil {
		streams = closed
	}
	for _, x := range streams {
		if x.ID == id {
			return span{p, x.First, x.End}, true
		}
	}
	return span{}, false
}

// spansOf returns a stream's shards in one partition, oldest first. There are several only after a move.
func spansOf(p *catalog.Partition, streams []layout.Stream, id uint64) (spans []span) {
	for _, q := range shard.WithClosed(&catalog.Table{Partitions: []*catalog.Partition{p}}, 0).AllPartitions() {
		if x, ok := spanOf(q, streams, id); ok {
			spans = append(spans, x)
		}
	}
	return spans
}

// ancestorsOf returns the shards that precede p's, youngest first.
func ancestorsOf(t *catalog.Table, p *catalog.Partition) (ancestors []*catalog.Partition) {
	retired := shard.WithClosed(t, 0).Retired
	for {
		i := slices.IndexFunc(retired, func(parent *catalog.Partition) bool { return shard.IsChild(p, parent) })
		if i < 0 {
			return ancestors
		}
		p = retired[i]
		ancestors = append(ancestors, p)
	}
}
