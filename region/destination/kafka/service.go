package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	consumerKind = "kafka"
	// maxDestinations bounds a table's list.
	maxDestinations = 8
	// batchBytes bounds a batch of journal records, and memoryBytes all batches of a node.
	batchBytes, memoryBytes = 2 << 20, 16 << 20
	// statusTimeout bounds the reads of the partitions for a description.
	statusTimeout = 5 * time.Second
)

// Service manages and delivers the Kafka destinations of a region. It is safe for concurrent use.
type Service struct {
	env      service.Env
	clusters map[string]*brokers
	manager  *destination.Manager
	// pages has an element for each page of existing items that a sink holds.
	pages chan struct{}
	// progress has the share of the existing items that is sent, by destination ID, at the catalog's leader.
	progress                atomic.Pointer[map[string]float64]
	sent, skipped, existing atomic.Int64
}

func newService(env service.Env, c Config) (*Service, error) {
	clusters, err := c.parse()
	if err != nil {
		return nil, err
	}
	s := &Service{env: env, clusters: clusters, pages: make(chan struct{}, maxPages)}
	s.progress.Store(&map[string]float64{})
	s.manager = destination.NewManager(env, destination.Kind{
		Consumer: consumerKind, Title: "Kafka", NewSink: s.newSink, BatchBytes: batchBytes, MemoryBytes: memoryBytes, Describe: s.describeRow,
		Waiver: func(t *catalog.Table, id string) string {
			return "run roundtable kafka delete " + byID(t, id).Name + " --discard-backlog"
		},
		List: func(t *catalog.Table) (all []catalog.Delivery) {
			for _, d := range t.Kafka {
				all = append(all, d.Delivery)
			}
			return all
		},
		Put: func(t *catalog.Table, delivery catalog.Delivery) {
			d := edit(t, delivery.ID)
			if d.Status != catalog.KinesisEnabling && !delivery.Live() { // it has waited for the existing items
				d.Loading = false
			}
			d.Delivery = delivery
		},
		Target:  func(t *catalog.Table, id string) string { return byID(t, id).Name },
		Explain: func(error) string { return "The table did not become available in time; see the nodes' logs" },
		State:   func(t *catalog.Table, id string) []byte { return state{loading: byID(t, id).Loading}.encode() },
		Busy: func(data []byte) bool {
			st, _ := decodeState(data) // a sink sends nothing with a state that it cannot read
			return st.loading
		},
	})
	return s, nil
}

// byID returns a destination, or the zero value.
func byID(t *catalog.Table, id string) catalog.KafkaDestination {
	for _, d := range t.Kafka {
		if d.ID == id {
			return d
		}
	}
	return catalog.KafkaDestination{}
}

// edit gives a copy of a table's record its own list, and returns a destination that the list has.
func edit(t *catalog.Table, id string) *catalog.KafkaDestination {
	t.Kafka = slices.Clone(t.Kafka)
	return &t.Kafka[slices.IndexFunc(t.Kafka, func(d catalog.KafkaDestination) bool { return d.ID == id })]
}

// destinationsOf iterates over a region's destinations. A deleted table has only those that are still sending.
func destinationsOf(state *catalog.State) iter.Seq2[*catalog.Table, catalog.KafkaDestination] {
	return func(yield func(*catalog.Table, catalog.KafkaDestination) bool) {
		for t := range destination.Tables(state) {
			for _, d := range t.Kafka {
				if (t.Status != catalog.Deleting || d.Live()) && !yield(t, d) {
					return
				}
			}
		}
	}
}

// byName returns a nil table if there is no such destination. A live one precedes others of its name,
// which a restore can add.
func byName(state *catalog.State, name string) (table *catalog.Table, found catalog.KafkaDestination) {
	for t, d := range destinationsOf(state) {
		if d.Name == name && (table == nil || d.Live()) {
			table, found = t, d
		}
	}
	return table, found
}

// openSession fences the sessions of a destination that have the same suffix.
func (s *Service) openSession(ctx context.Context, d catalog.KafkaDestination, suffix string) (*session, error) {
	b := s.clusters[d.Cluster]
	if b == nil {
		return nil, fmt.Errorf("node %s has no --kafka-cluster named %s", s.env.Node().ID(), d.Cluster)
	}
	return openSession(ctx, b, d.Topic, strings.Join([]string{"roundtable", s.env.Region, d.Name, d.ID, suffix}, "."))
}

// Request describes a new destination.
type Request struct {
	Name, Table, Cluster, Topic string
	ExistingItems               bool
}

func invalid(format string, args ...any) error {
	return storage.Errorf(storage.Validation, format, args...)
}

// Create adds a destination, and returns once it receives every later change. It first checks that this
// node can open a session, which does not prove the right to write. authorize may refuse the table.
func (s *Service) Create(ctx context.Context, r Request, authorize func(*catalog.Table) error) (Description, error) {
	switch {
	case !namePattern.MatchString(r.Name):
		return Description{}, invalid("a destination's name has up to 128 letters, digits, dots, hyphens and underscores, and begins with a letter or digit")
	case !topicPattern.MatchString(r.Topic) || strings.Trim(r.Topic, ".") == "" || strings.HasPrefix(r.Topic, "__"):
		return Description{}, invalid("a topic's name has up to 249 letters, digits, dots, hyphens and underscores, and does not begin with two underscores")
	case s.clusters[r.Cluster] == nil: // the error does not quote it, since it may be a URL
		return Description{}, invalid("the node has no --kafka-cluster of that name")
	}
	c := s.env.Node().Catalog()
	if err := c.Refresh(ctx); err != nil {
		return Description{}, err
	}
	t := c.State().Tables[r.Table]
	if t == nil {
		return Description{}, storage.Errorf(storage.ResourceNotFound, "table %q does not exist", r.Table)
	}
	if err := authorize(t); err != nil {
		return Description{}, err
	}
	if err := admit(c.State(), t, r); err != nil {
		return Description{}, err
	}
	d := catalog.KafkaDestination{Name: r.Name, Cluster: r.Cluster, Topic: r.Topic, ExistingItems: r.ExistingItems, Loading: r.ExistingItems}
	d.ID, d.Status = s.env.NewID(), catalog.KinesisEnabling
	probe, err := s.openSession(ctx, d, "check")
	if err != nil {
		return Description{}, invalid("cannot send to topic %s of Kafka cluster %s: %v", r.Topic, r.Cluster, err)
	}
	probe.close()
	err = s.manager.ChangeTable(ctx, r.Table, func(state *catalog.State, now *catalog.Table) error {
		if now.ID != t.ID {
			return invalid("table %s was deleted", r.Table)
		}
		if byID(now, d.ID).ID != "" { // an attempt whose outcome was unknown
			return nil
		}
		if err := admit(state, now, r); err != nil {
			return err
		}
		d.EnabledMillis = s.env.Node().Now().UnixMilli()
		d.RequestedMillis = d.EnabledMillis
		now.Kafka = append(without(now, func(old catalog.KafkaDestination) bool { return old.Name == r.Name }), d)
		return nil
	})
	if err != nil {
		return Description{}, err
	}
	switch t, d, err = s.await(ctx, t, d.ID, catalog.KinesisEnabling); {
	case err != nil:
		return Description{}, fmt.Errorf("destination %s is still ENABLING; follow it with roundtable kafka describe: %w", r.Name, err)
	case d.ID == "" || t.Status == catalog.Deleting:
		return Description{}, storage.Errorf(storage.ResourceNotFound, "Kafka destination %s or its table has been deleted", r.Name)
	case d.Failure != "":
		return Description{}, errors.Join(invalid("cannot create destination %s: %s", d.Name, d.Failure), s.remove(ctx, t, d.ID))
	}
	return s.describe(ctx, t, d), nil
}

// admit lets a destination replace a disabled one of its name and table.
func admit(state *catalog.State, t *catalog.Table, r Request) error {
	for other, d := range destinationsOf(state) {
		// The records of two destinations would overtake each other.
		sameTopic := d.Live() && other.Name == t.Name && d.Cluster == r.Cluster && d.Topic == r.Topic
		if other.Status == catalog.Deleting && (d.Name == r.Name || sameTopic) {
			return invalid("Kafka destination %s is still sending the backlog of deleted table %s: wait, or run roundtable kafka delete %[1]s --discard-backlog", d.Name, other.Name)
		}
		if sameTopic && d.Name != r.Name {
			return invalid("Kafka destination %s already sends table %s to that topic", d.Name, t.Name)
		}
	}
	if other, d := byName(state, r.Name); other != nil && (d.Live() || other.ID != t.ID) {
		return invalid("Kafka destination %s already exists, for table %s", r.Name, other.Name)
	}
	others := without(t, func(d catalog.KafkaDestination) bool { return d.Name == r.Name })
	switch {
	case t.Status == catalog.Creating || t.Status == catalog.Deleting:
		return invalid("table %s is being created or deleted", t.Name)
	case len(others) >= maxDestinations:
		return invalid("table %s already has %d Kafka destinations", t.Name, maxDestinations)
	}
	return nil
}

func without(t *catalog.Table, unwanted func(catalog.KafkaDestination) bool) []catalog.KafkaDestination {
	return slices.DeleteFunc(slices.Clone(t.Kafka), unwanted)
}

// await returns a destination once it has left a status. That is the zero value if it is gone.
func (s *Service) await(ctx context.Context, t *catalog.Table, id string, status catalog.KinesisStatus) (_ *catalog.Table, d catalog.KafkaDestination, err error) {
	c := s.env.Node().Catalog()
	if err = c.Refresh(ctx); err != nil {
		return nil, d, err
	}
	_, err = c.Await(ctx, func(state *catalog.State) bool {
		d = catalog.KafkaDestination{}
		if latest := state.TableOf(t.ID); latest != nil {
			t, d = latest, byID(latest, id)
		}
		return d.Status != status
	})
	return t, d, err
}

// Delete removes a destination once it has sent its backlog and the existing items, and returns its last
// description. If ctx ends first, the destination goes on sending, and stays listed until Delete is repeated.
func (s *Service) Delete(ctx context.Context, name string) (Description, error) {
	t, d, err := s.lookUp(ctx, name)
	if err != nil {
		return Description{}, err
	}
	err = s.manager.Advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.Delivery) error {
		switch now.Status {
		case catalog.KinesisEnabling:
			now.Status = catalog.KinesisDisabled
		case catalog.KinesisActive:
			now.Status, now.RequestedMillis = catalog.KinesisDisabling, s.env.Node().Now().UnixMilli()
		}
		return nil
	})
	if err != nil && !errors.Is(err, destination.ErrSuperseded) {
		return Description{}, err
	}
	t, last, err := s.await(ctx, t, d.ID, catalog.KinesisDisabling)
	if err != nil {
		return Description{}, fmt.Errorf("destination %s has not sent its backlog yet, and keeps trying. roundtable status shows whether it is failing. "+
			"Run the command again to wait longer, or with --discard-backlog to give up the backlog: %w", name, err)
	}
	if last.ID == "" { // with its deleted table, or by another request
		last, last.Status = d, catalog.KinesisDisabled
	}
	return summarize(t, last), s.remove(ctx, t, d.ID)
}

// Discard removes a destination at once, and returns the description from before. It needs neither Kafka nor
// the table's partitions.
func (s *Service) Discard(ctx context.Context, name string) (Description, error) {
	t, d, err := s.lookUp(ctx, name)
	if err != nil {
		return Description{}, err
	}
	before := s.describe(ctx, t, d)
	if err := s.remove(ctx, t, d.ID); err != nil || !d.Live() {
		return before, err
	}
	s.env.Logger.Warn("deleted a Kafka destination without sending its backlog, at the operator's request", "table", t.Name, "destination", name)
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_ = s.env.Feed.Remove(ctx, t, s.manager.Consumer(d.ID)) // otherwise it is collected as unwanted
	return before, nil
}

func (s *Service) remove(ctx context.Context, t *catalog.Table, id string) error {
	err := s.manager.ChangeStored(ctx, t.ID, func(now *catalog.Table) error {
		now.Kafka = without(now, func(d catalog.KafkaDestination) bool { return d.ID == id })
		return nil
	})
	if errors.Is(err, destination.ErrSuperseded) { // the table is gone
		return nil
	}
	return err
}

func (s *Service) lookUp(ctx context.Context, name string) (t *catalog.Table, d catalog.KafkaDestination, err error) {
	c := s.env.Node().Catalog()
	if err := c.Refresh(ctx); err != nil {
		return nil, d, err
	}
	if t, d = byName(c.State(), name); t == nil {
		return nil, d, storage.Errorf(storage.ResourceNotFound, "Kafka destination %q does not exist", name)
	}
	return t, d, nil
}

// Description is the state of a destination.
type Description struct {
	Name    string `json:"name"`
	Table   string `json:"table"`
	Cluster string `json:"cluster"`
	Topic   string `json:"topic"`
	// State is ENABLING, ACTIVE, DISABLING, DISABLED or ENABLE_FAILED.
	State   string `json:"state"`
	Failure string `json:"failure,omitempty"`
	// ExistingItems says that it began with the table's items, and Loading that some are yet to be sent.
	ExistingItems bool `json:"existingItems"`
	Loading       bool `json:"loading"`
	// Gap describes the latest period whose changes may be missing.
	Gap string `json:"gap,omitempty"`
	// Backlog is nil in a list, for a destination that has ended, and if a partition did not respond.
	Backlog *Backlog `json:"backlog,omitempty"`
}

// Backlog is what a destination has yet to send.
type Backlog struct {
	Bytes int64 `json:"bytes"`
	// Progress is the share of the existing items that has been sent, from 0 to 1.
	Progress float64 `json:"progress"`
}

func summarize(t *catalog.Table, d catalog.KafkaDestination) Description {
	if d.Live() && t.Status == catalog.Deleting {
		d.Status = catalog.KinesisDisabling
	}
	return Description{
		Name: d.Name, Table: t.Name, Cluster: d.Cluster, Topic: d.Topic, State: string(d.Status), Failure: d.Failure,
		ExistingItems: d.ExistingItems, Loading: d.Loading, Gap: destination.DescribeGap(d.Gap),
	}
}

func (s *Service) describe(ctx context.Context, t *catalog.Table, d catalog.KafkaDestination) Description {
	out := summarize(t, d)
	if !d.Live() {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if all, err := s.env.Feed.Status(ctx, t, s.manager.Consumer(d.ID)); err == nil {
		out.Backlog = &Backlog{Progress: 1}
		if d.Loading {
			out.Backlog.Progress, _ = loadProgress(all)
		}
		for _, p := range all {
			out.Backlog.Bytes += p.BacklogBytes
		}
	}
	return out
}

// Describe also reads the backlog from the table's partitions.
func (s *Service) Describe(ctx context.Context, name string) (Description, error) {
	t, d, err := s.lookUp(ctx, name)
	if err != nil {
		return Description{}, err
	}
	return s.describe(ctx, t, d), nil
}

// List returns the region's destinations by name.
func (s *Service) List(ctx context.Context) ([]Description, error) {
	c, all := s.env.Node().Catalog(), []Description{}
	if err := c.Refresh(ctx); err != nil {
		return nil, err
	}
	for t, d := range s.destinations {
		all = append(all, summarize(t, d))
	}
	slices.SortFunc(all, func(a, b Description) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Table, b.Table)) })
	return all, nil
}

// destinations iterates over the destinations in this node's catalog.
func (s *Service) destinations(yield func(*catalog.Table, catalog.KafkaDestination) bool) {
	destinationsOf(s.env.Node().Catalog().State())(yield)
}
