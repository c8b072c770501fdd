package trigger

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Limits on a region's mappings: those of the management account, of one member account, of all member
// accounts, and of one table.
const (
	MaxMappings          = 256
	MaxMemberMappings    = 32
	MaxAllMemberMappings = 512
	MaxTableMappings     = 16
)

// MaxHeldBytes is how much a partition keeps of the expired records that a mapping has not handled.
const MaxHeldBytes = 1 << 30

const (
	// requestTimeout bounds a request to a partition or a catalog.
	requestTimeout = 10 * time.Second
	// createTimeout bounds Create. A mapping that is left in the state Creating expires after twice that.
	createTimeout = time.Minute
	userAction    = "User action"
)

// Functions invokes functions, as function.Client does.
type Functions interface {
	Has(nameOrARN string) bool
	Invoke(ctx context.Context, nameOrARN string, payload []byte) (function.Result, error)
}

// Options configures a Service.
type Options struct {
	service.Env
	Functions Functions
	// MemoryBytes is shared by the batches of all mappings on this node.
	MemoryBytes int64
	// Space measures the disk. The default asks the region's node.
	Space func() (engine.Space, engine.SpaceState)
}

// Service manages the region's mappings and delivers this node's share of them. It is safe for concurrent use.
type Service struct {
	opts Options
	// readers has a slot for each page of records that is being read and encoded.
	readers chan struct{}
	// wake asks the scheduler for a pass.
	wake      chan struct{}
	scheduler feed.Scheduler[workerID, *worker]

	mu struct {
		sync.Mutex
		mappings map[string]*delivery
	}
}

// New returns a Service. Delivery starts with Run.
func New(o Options) *Service {
	if o.Space == nil {
		o.Space = func() (engine.Space, engine.SpaceState) { return o.Node().Host().Space() }
	}
	s := &Service{opts: o, readers: make(chan struct{}, maxReaders), wake: make(chan struct{}, 1)}
	s.mu.mappings = map[string]*delivery{}
	return s
}

func (s *Service) now() time.Time { return s.opts.Node().Now() }

// Create stores a mapping. Its starting position is fixed when it returns.
func (s *Service) Create(ctx context.Context, req CreateRequest) (Mapping, error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if req.StartingPosition != TrimHorizon && req.StartingPosition != Latest {
		return Mapping{}, errorf(ErrInvalid, "StartingPosition must be TRIM_HORIZON or LATEST for a DynamoDB stream")
	}
	settings, err := s.settings(req.Member, req.Change, defaults)
	if err != nil {
		return Mapping{}, err
	}
	r := &record{Mapping: Mapping{
		UUID: uuid.NewString(), Member: req.Member, EventSourceARN: req.EventSourceARN, StartingPosition: req.StartingPosition,
		Settings: settings, State: Creating, StateTransitionReason: userAction, LastModified: s.now(),
	}}
	if err := s.findStream(ctx, r); err != nil {
		return Mapping{}, err
	}
	if err := s.checkLocalWrites(r, defaults); err != nil {
		return Mapping{}, err
	}
	if _, err := s.commit(ctx, r.UUID, func(*record) (*record, error) { return r, nil }); err != nil {
		return Mapping{}, err
	}
	created, err := s.activate(ctx, r)
	if err != nil {
		// If this fails too, the record expires and its cursors are collected.
		_ = s.remove(context.WithoutCancel(ctx), r)
		return Mapping{}, err
	}
	return s.view(created), nil
}

// activate fixes the starting position of a stored mapping, and lets delivery begin.
func (s *Service) activate(ctx context.Context, r *record) (*record, error) {
	// Nodes reload the mappings periodically from here on, even if this one crashes.
	if err := s.announce(ctx); err != nil {
		return nil, err
	}
	if err := s.addCursors(ctx, r); err != nil {
		return nil, err
	}
	return s.change(ctx, r.UUID, func(r *record) error {
		r.State = stateOf(r.Settings)
		return nil
	})
}

func stateOf(s Settings) State {
	if s.Enabled {
		return Enabled
	}
	return Disabled
}

// settings applies a change, and checks what it names. What it leaves alone may no longer be
// configured, which must not keep a mapping from being disabled.
func (s *Service) settings(member string, c Change, old Settings) (Settings, error) {
	next, err := c.apply(old)
	if err != nil {
		return next, err
	}
	// The grants come first, so that an account cannot find out which functions and buckets exist.
	if next.Function != old.Function || next.OnFailure != old.OnFailure || next.Enabled && !old.Enabled {
		if err := s.checkGrants(member, &next); err != nil {
			return next, err
		}
	}
	if next.Function != old.Function && !s.opts.Functions.Has(next.Function) {
		return next, errorf(ErrInvalid, "Function does not exist: %.200s is not configured on this node", next.Function)
	}
	if err := checkSelection(next, old); err != nil {
		return next, err
	}
	if next.OnFailure != old.OnFailure && next.OnFailure != "" {
		if _, _, err := s.failureStore(next.OnFailure); err != nil {
			return next, errorf(ErrInvalid, "Invalid on-failure destination: %v", err)
		}
		if err := s.opts.Stores.CheckExport(); err != nil {
			return next, errorf(ErrInvalid, "Invalid on-failure destination: %v", err)
		}
	}
	return next, nil
}

// checkGrants returns an error unless an account may use a mapping's function and on-failure destination.
func (s *Service) checkGrants(member string, settings *Settings) error {
	if member == "" {
		return nil
	}
	name, _ := function.ParseName(settings.Function) // the API has checked it
	if err := destination.CheckGrant(s.opts.Accounts, member, identity.Function, name.Function); err != nil || settings.OnFailure == "" {
		return err
	}
	bucket, prefix, err := parseOnFailure(settings.OnFailure)
	if err != nil {
		return errorf(ErrInvalid, "Invalid on-failure destination: %v", err)
	}
	return destination.CheckGrant(s.opts.Accounts, member, identity.Bucket, bucket+"/"+prefix+"/", bucket)
}

// Get returns a mapping.
func (s *Service) Get(ctx context.Context, uuid string) (Mapping, error) {
	r, err := s.get(ctx, uuid)
	if err != nil {
		return Mapping{}, err
	}
	return s.view(r), nil
}

// List returns a page of mappings. next is the ListRequest.After of the next page, or empty.
func (s *Service) List(ctx context.Context, req ListRequest) (page []Mapping, next string, err error) {
	all, err := s.list(ctx)
	for _, r := range all {
		if req.Member != nil && r.Member != *req.Member {
			continue
		}
		if r.UUID <= req.After || cmp.Or(req.EventSourceARN, r.EventSourceARN) != r.EventSourceARN || cmp.Or(req.Function, r.Function) != r.Function {
			continue
		}
		if req.Limit > 0 && len(page) == req.Limit {
			return page, page[len(page)-1].UUID, nil
		}
		page = append(page, s.view(r))
	}
	return page, "", err
}

// Update changes the settings of a mapping. Invocations in progress finish with the old ones.
func (s *Service) Update(ctx context.Context, uuid string, change Change) (Mapping, error) {
	r, err := s.change(ctx, uuid, func(r *record) (err error) {
		if change.Check != nil {
			if err := change.Check(r.Mapping); err != nil {
				return err
			}
		}
		if r.State == Creating {
			return errCreating
		}
		old := r.Settings
		if r.Settings, err = s.settings(r.Member, change, old); err != nil {
			return err
		}
		if r.Started = r.started(); !old.Enabled {
			r.Started = time.Time{}
		}
		r.State, r.LastModified = stateOf(r.Settings), s.now()
		return s.checkLocalWrites(r, old)
	})
	if err != nil {
		return Mapping{}, err
	}
	return s.view(r), nil
}

var errCreating = errorf(ErrInUse, "The event source mapping is still being created")

// change edits an existing mapping, and notifies the nodes.
func (s *Service) change(ctx context.Context, uuid string, edit func(*record) error) (*record, error) {
	r, err := s.commit(ctx, uuid, func(r *record) (*record, error) {
		if r == nil {
			return nil, notFound(uuid)
		}
		r.Version++
		return r, edit(r)
	})
	if err == nil {
		_ = s.announce(ctx) // or else the nodes find the change within reloadInterval
	}
	return r, err
}

// Delete removes a mapping, and returns it in the state Deleting.
func (s *Service) Delete(ctx context.Context, uuid string) (Mapping, error) {
	r, err := s.get(ctx, uuid)
	if err == nil && r.State == Creating {
		err = errCreating
	}
	if err == nil {
		err = s.remove(ctx, r)
	}
	if err != nil {
		return Mapping{}, err
	}
	r.State, r.LastModified = Deleting, s.now()
	return s.view(r), nil
}

// remove deletes a record. The steps after that only save time: the nodes do them too.
func (s *Service) remove(ctx context.Context, r *record) error {
	if err := s.opts.System.Delete(ctx, space, r.UUID); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_ = s.announce(ctx)
	if at, err := s.locate(r); err == nil {
		_ = eachPartition(ctx, at.Table.AllPartitions(), func(ctx context.Context, p *catalog.Partition) error {
			_, _ = execute(ctx, at.Node, p.Group, command.CursorRequest{Op: command.RemoveCursor, StreamCursor: s.cursor(r, 0)})
			return nil
		})
	}
	return nil
}

// commit stores what edit makes of a record, which is nil if there is none. It enforces the rules
// that concern several mappings.
func (s *Service) commit(ctx context.Context, uuid string, edit func(*record) (*record, error)) (*record, error) {
	for {
		guard, err := s.opts.System.Get(ctx, space, guardKey)
		if err != nil && !errors.Is(err, systable.ErrNotFound) {
			return nil, err
		}
		others, err := s.list(ctx)
		if err != nil {
			return nil, err
		}
		var r *record
		if i := slices.IndexFunc(others, func(r *record) bool { return r.UUID == uuid }); i >= 0 {
			r = others[i]
			others = slices.Delete(others, i, i+1)
		}
		if r, err = edit(r); err != nil {
			return nil, err
		}
		if err := checkAmong(r, others); err != nil {
			return nil, err
		}
		guard.Key = guardKey
		_, err = s.opts.System.Commit(ctx, systable.Write{Space: space, Record: guard, Compare: true}, systable.Write{Space: space, Record: r.encode(), Compare: true})
		if !errors.Is(err, systable.ErrConflict) {
			return r, err
		}
	}
}

func checkAmong(r *record, others []*record) error {
	var inAccount, inMembers, onTable int
	for _, other := range others {
		if other.Member == r.Member {
			inAccount++
		}
		if other.Member != "" {
			inMembers++
		}
		if other.TableID != r.TableID {
			continue
		}
		if onTable++; other.Stream.ID == r.Stream.ID && other.Function == r.Function {
			return errorf(ErrExists, "The event source arn (%q) and function (%q) provided mapping already exists. "+
				"Please update or delete the existing mapping with UUID %s", r.EventSourceARN, r.Function, other.UUID)
		}
	}
	switch {
	case r.Member == "" && (inAccount >= MaxMappings || onTable >= MaxTableMappings):
		return errorf(ErrLimit, "A region can have at most %d event source mappings, and a table %d", MaxMappings, MaxTableMappings)
	case r.Member != "" && (inAccount >= MaxMemberMappings || inMembers >= MaxAllMemberMappings || onTable >= MaxTableMappings):
		return errorf(ErrLimit, "A member account can have at most %d event source mappings in a region, all member accounts %d, and a table %d",
			MaxMemberMappings, MaxAllMemberMappings, MaxTableMappings)
	}
	return nil
}
