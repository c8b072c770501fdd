// Package link is the connection between two regions: both ends of it.
//
// A Link belongs to one node and leads to one other region. It keeps a few
// connections (lanes) to whichever nodes of that region answer, and carries
// shipments (states of items of one partition) there and verdicts back. The
// Server is the other end. Between them the package owns everything that meets
// the wire: the protocol's messages, the encoding of states, compression, flow
// control and reconnecting.
//
// A shipment is either answered with the receiver's verdict or reported lost,
// exactly once. Lost says nothing about whether it was applied: ship it again.
// Shipments may overtake each other. The package does not know what states
// mean, which regions replicate which table, or when to ship what.
//
// A Link also forwards client requests to its region: see Link.Forward.
package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Protocol is the version of what regions say to each other. Regions of
// different versions refuse each other.
const Protocol = 1

// Identity is who speaks on a link.
type Identity struct {
	// Region is the name of the speaker's region.
	Region string
	// Cluster is the name that all regions of one deployment share.
	Cluster string
	// Account is the deployment's account ID. Empty means cluster.DefaultAccount.
	Account string
	// Node is the speaking node.
	Node string
	// RegionID tells the region of another speaker from all others of its name.
	// For this side the Registry has it.
	RegionID string
	// Knows is the id by which that region knows this one, empty if it has not met it.
	Knows string
	// Process tells the node from copies of its disk. It is random.
	Process string
}

// Registry knows regions by more than their names.
type Registry interface {
	// ID is the id of this side's region. It waits until there is one.
	ID(ctx context.Context) (string, error)
	// Known is the id of another region that was met, empty if none was.
	Known(region string) string
	// Meet judges a region by what it says. A Validation error refuses it.
	Meet(ctx context.Context, there Identity) error
}

// namesOnly is a Registry for which names are enough.
type namesOnly struct{}

func (namesOnly) ID(context.Context) (string, error)   { return "", nil }
func (namesOnly) Known(string) string                  { return "" }
func (namesOnly) Meet(context.Context, Identity) error { return nil }

// Verdict is what became of a shipment in the other region.
type Verdict struct {
	// Done says that every state of the shipment is durable there or has been
	// superseded there. If it is false the whole shipment must come again.
	Done bool
	// RetryAfter is when it should come again.
	RetryAfter time.Duration
	// Reason is why it was not done, or was done slowly, in words.
	Reason string
	// Accepted is how many states replaced what was there, Behind how many
	// were older than what was there, Identical how many were there already.
	Accepted, Behind, Identical int
}

// Presence is what a region has under the name of a table.
type Presence struct {
	// Exists says that there is a table of that name.
	Exists bool
	// GlobalID is the id of the global table that it belongs to, if any.
	GlobalID string
	// TableID is empty if the region's catalog may be stale.
	TableID string
	// Archive and ArchiveRegionID name the table's point-in-time archive, if it has one.
	Archive, ArchiveRegionID string
	// QuotaRefusal says why the table's account may not have a new replica there, if the table does not exist.
	QuotaRefusal string
}

// Options says where a Link leads and how.
type Options struct {
	// Self is who opens the link.
	Self Identity
	// Remote is the region that it leads to.
	Remote string
	// Addresses is where nodes of that region listen. At least one.
	Addresses []string
	// Registry knows regions by more than their names. Default: names are enough.
	Registry Registry
	// Members, with Self.Process, makes regions check each other's processes. Default: they do not.
	Members Members
	// Inbound accepts the known cluster's processes unconfirmed while none of the addresses answers.
	Inbound bool
	// Level returns this region's cluster version. With it, replication pauses in both directions while the
	// other region is below command.MinVersion. Default: versions are not checked.
	Level func() command.ClusterVersion
	// Dial opens a connection to an address.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Lanes is how many connections the link keeps. They share the addresses
	// among them. Default: one for each address, from 2 to 16.
	Lanes int
	// Window is how many bytes of shipments may wait for their verdict on one
	// lane before Room says no. Default 32 MiB.
	Window int
	// Throttle caps the bandwidth. Default: no limit.
	Throttle Throttle
	// Pacer slows backlogs and backfills for this node's clients. Default: none.
	Pacer *flow.Pacer
	// Events is told when the region cannot be reached, and when it can again.
	Events cluster.EventFunc
	// Logger hears when the region cannot be reached, and when it can again. Default:
	// none.
	Logger *slog.Logger
}

func (o *Options) ensureDefaults() {
	if o.Lanes == 0 {
		o.Lanes = min(max(len(o.Addresses), minLanes), maxLanes)
	}
	if o.Window == 0 {
		o.Window = 32 << 20
	}
	if o.Registry == nil {
		o.Registry = namesOnly{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate reports what is missing.
func (o *Options) Validate() error {
	switch {
	case o.Self.Region == "" || o.Remote == "":
		return fmt.Errorf("link: a region has no name")
	case o.Self.Region == o.Remote:
		return fmt.Errorf("link: region %s cannot be linked to itself", o.Remote)
	case len(o.Addresses) == 0:
		return fmt.Errorf("link: region %s has no address", o.Remote)
	case o.Dial == nil:
		return fmt.Errorf("link: no dialer")
	}
	return nil
}

// Link leads from this node to one other region. It is safe for concurrent
// use.
type Link struct {
	options Options
	codec   *compressor
	away    *transport.OutageLog // of the other region
	// unreachable logs single addresses, while others answer.
	unreachable *transport.OutageLog
	// live admits live changes, and background everything else.
	live, background *flow.Window
	// forwarding has the connections for client requests.
	forwarding forwardConns
	claims     claims

	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup // one for each lane's loop, probe and check of a claim

	mu struct {
		sync.Mutex
		// resumed is closed while the link may connect; paused is closed while
		// it may not.
		resumed, paused chan struct{}
		reached         chan struct{} // closed and replaced by every new connection
		met             chan struct{} // closed and replaced by wakeLanesLocked
		space           chan struct{} // closed and replaced when there may be room again
		// sessions is the lanes that are connected, and failure why the last attempt of one failed.
		sessions []*session
		failure  error
		failedAt string
		// lost is set from a failed attempt without any connection until the next connection.
		lost bool
		// introduced is set once the other region has accepted this process, and rejected if it has refused it since.
		introduced, rejected bool
		foreign              map[string]bool // see Foreign
		// nodes has the node that answers at each address.
		nodes map[string]string
		// slowed is the last reason that the other region gave for merging slowly, and slowedAt when.
		slowed   string
		slowedAt time.Time
		// alive is when the newest successful probe was sent.
		alive time.Time
		// current says that the other region's last report had command.MinVersion. outdatedAt is when it was last
		// found to be below that, or zero.
		current    bool
		outdatedAt time.Time
	}
}

// Open makes a link, which begins to connect at once. The caller must Close
// it.
func Open(o Options) (*Link, error) {
	o.ensureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	codec, err := newCompressor()
	if err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	l := &Link{options: o, codec: codec, away: transport.NewOutageLog(o.Logger, "region")}
	l.unreachable = transport.NewOutageLog(o.Logger.With("remote_region", o.Remote), "peer")
	l.live, l.background = flow.NewPathWindow(liveBounds, nil), flow.NewPathWindow(backgroundBounds, o.Pacer)
	l.mu.space, l.mu.foreign, l.mu.nodes = make(chan struct{}), map[string]bool{}, map[string]string{}
	l.mu.resumed, l.mu.paused = make(chan struct{}), make(chan struct{})
	l.mu.reached, l.mu.met = make(chan struct{}), make(chan struct{})
	close(l.mu.resumed)
	ctx, cancel := context.WithCancel(context.Background())
	l.ctx, l.cancel = ctx, cancel
	l.claims.accepted, l.claims.checks, l.claims.refusals = map[string]claimResult{}, map[claim]*claimCheck{}, map[claim]refusal{}
	l.claims.streams, l.claims.copies = map[claim]int{}, map[claim]bool{}
	for i := range o.Lanes {
		ln := &lane{link: l, index: i}
		l.done.Go(func() { ln.run(ctx) })
	}
	return l, nil
}

// Close ends the link. Shipments under way are reported lost before it
// returns.
func (l *Link) Close() {
	l.claims.Lock() // so that no check starts
	l.cancel()
	l.claims.Unlock()
	l.done.Wait()
	l.forwarding.close()
	l.codec.close()
}

// ErrTooLarge is wrapped by the error of an Exchange whose request or reply exceeds a message.
var ErrTooLarge = errors.New("message too large")

// Exchange hands over this region's view of the global tables, in the encoding
// of package globaltable, and returns the other region's.
func (l *Link) Exchange(ctx context.Context, tables []byte) ([]byte, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	return s.exchange(ctx, tables)
}

// Inquire asks what the other region has under a table's name.
func (l *Link) Inquire(ctx context.Context, table string) (Presence, error) {
	s, err := l.await(ctx)
	if err != nil {
		return Presence{}, err
	}
	return s.inquire(ctx, table)
}

// session returns the connection that has been silent for the shortest time.
func (l *Link) session() (*session, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.sessions) == 0 {
		return nil, l.errDownLocked()
	}
	return slices.MaxFunc(l.mu.sessions, func(a, b *session) int { return a.heard.Compare(b.heard) }), nil
}

// Err returns nil while the link is connected, and otherwise why it is not. The error wraps the
// cause of the last failure, if there was one.
func (l *Link) Err() error {
	_, err := l.session()
	return err
}

// Refused reports whether the link is down because the other region rejects its handshake.
func (l *Link) Refused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.sessions) == 0 && isRefusal(l.mu.failure)
}

func (l *Link) errDownLocked() error {
	if l.outdatedLocked() {
		return storage.Errorf(storage.Unavailable, "region %s cannot be reached: %w", l.options.Remote, errOutdated)
	}
	if l.mu.failure == nil {
		return storage.Errorf(storage.Unavailable, "region %s cannot be reached", l.options.Remote)
	}
	return storage.Errorf(storage.Unavailable, "region %s cannot be reached: %w", l.options.Remote, errors.New(transport.OutageReason(l.mu.failure)))
}

// patience is how long a question waits for a connection. Somebody asks it by hand,
// perhaps when the other region has only just started.
const patience = time.Second

// await returns any lane's connection, as soon as there is one.
func (l *Link) await(ctx context.Context) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		reached := l.Reached()
		s, err := l.session()
		if err == nil {
			return s, nil
		}
		select {
		case <-reached:
		case <-ctx.Done():
			return nil, err
		}
	}
}

// Up reports whether any lane is connected.
func (l *Link) Up() bool { return l.Err() == nil }

// Reached returns a channel that is closed by the next connection to the other
// region, or when a connected node turns out to have restarted.
func (l *Link) Reached() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.reached
}

// Met says that the other region has just connected to this one, so that it can
// probably be reached: a link that waits to try again does so now. A link to
// an outdated region keeps waiting: its attempt would fail, and wake that region's
// link in turn.
func (l *Link) Met() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.outdatedLocked() {
		l.wakeLanesLocked()
	}
}

func (l *Link) wakeLanesLocked() {
	close(l.mu.met)
	l.mu.met = make(chan struct{})
}

func (l *Link) met() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.met
}

// Pause cuts replication, as if the network had failed, until Resume. Forward still works.
func (l *Link) Pause() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isClosed(l.mu.paused) {
		return
	}
	l.mu.resumed = make(chan struct{})
	close(l.mu.paused)
}

// Resume ends a Pause.
func (l *Link) Resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isClosed(l.mu.resumed) {
		return
	}
	l.mu.paused = make(chan struct{})
	close(l.mu.resumed)
}

// gates returns the channels that are closed while the link may connect, and
// while it may not.
func (l *Link) gates() (resumed, paused <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.resumed, l.mu.paused
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
