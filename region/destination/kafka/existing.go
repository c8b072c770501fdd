package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// pageItems and pageBytes bound a page of existing items, and maxPages the pages that a node holds.
	pageItems, pageBytes, maxPages = 4096, 1 << 20, 8
	// loadInterval is how often a sink that cannot read a page tries again, and how often the
	// catalog's leader checks the progress.
	loadInterval = 2 * time.Second
)

// page is items that have been read, and wait until the journal has been sent up to that moment.
type page struct {
	items []journal.Record
	// head is at least the last journal record that the items reflect, and seen the last one whose
	// key has been removed from items.
	head, seen uint64
	// next is where the following page begins, or nil.
	next []byte
	// taken says that the current batch sends the page.
	taken bool
}

// loader merges a partition's existing items into its changes. It leaves out an item that changes
// while its page waits, so that a newer state never precedes an older change.
type loader struct {
	service *Service
	source  *feed.Source
	// page holds one of the service's slots.
	page *page
	// next is the position that the state may have only the beginning of.
	next []byte
	// work has not been charged to the background budget yet. No page is read before resume.
	work   time.Duration
	resume time.Time
}

func (l *loader) discard() {
	if l.page != nil {
		l.page = nil
		<-l.service.pages
	}
}

// take returns the items to send after the records of a batch, and moves st past them.
func (l *loader) take(ctx context.Context, b *feed.Batch, st *state) ([]journal.Record, error) {
	if l.page != nil && b.After.Seq > l.page.seen { // a gap may hide changes of its items
		l.discard()
	}
	if l.page == nil && !b.Final && !time.Now().Before(l.resume) {
		if err := l.read(ctx, b, st.next); err != nil {
			return nil, err
		}
	}
	p := l.page
	if p == nil {
		return nil, nil
	}
	changed := make(map[string]bool, len(b.Records))
	for _, r := range b.Records {
		changed[string(r.Key)] = true
	}
	p.items = slices.DeleteFunc(p.items, func(r journal.Record) bool { return changed[string(r.Key)] })
	if p.seen = b.End.Seq; p.seen < p.head {
		return nil, nil
	}
	for i := range p.items {
		p.items[i].Millis = b.ResolvedMillis
	}
	p.taken, st.next, st.loading = true, p.next, p.next != nil
	return p.items, nil
}

// settle follows a batch that was sent, and asks for the next one.
func (l *loader) settle(b *feed.Batch) {
	if l.page != nil && l.page.taken {
		l.next, l.resume, l.work = l.page.next, time.Now().Add(l.source.Charge(l.work)), 0
		l.discard()
	}
	if b.NextWithin = destination.Linger; l.page == nil {
		b.NextWithin = max(time.Until(l.resume), time.Millisecond)
	}
}

// read sets page, unless the sink must try again later.
func (l *loader) read(ctx context.Context, b *feed.Batch, from []byte) error {
	l.resume = time.Now().Add(loadInterval)
	select {
	case l.service.pages <- struct{}{}:
	default:
		return nil
	}
	if len(from) > 0 && bytes.Equal(from, shorten(l.next)) {
		from = l.next
	}
	p, err := l.scan(ctx, b, from)
	if l.page = p; p == nil {
		<-l.service.pages
	}
	if storage.KindOf(err) == storage.WrongPartition { // the children continue
		return nil
	}
	return err
}

func (l *loader) scan(ctx context.Context, b *feed.Batch, from []byte) (*page, error) {
	src, began := l.source, time.Now()
	peer, ok := src.Node.Host().Group(src.Partition.Group)
	if !ok || peer.Machine().Journal().End.Seq < b.End.Seq { // the peer is being replaced
		return nil, nil
	}
	found, err := peer.Machine().Scan(machine.PageRequest{Lo: from, Limit: pageItems, MaxBytes: pageBytes, WithTombstones: true})
	if err != nil {
		return nil, err
	}
	l.work += time.Since(began)
	// The local journal is published after the items, so only a consistent read covers them.
	state, err := src.Node.GroupClient(src.Partition.Group).Journal(ctx)
	if err != nil {
		return nil, err
	}
	// A hand-over waits for the journal, and so for every page that was read before it began.
	catalog := l.service.env.Node().Catalog()
	if err := catalog.Refresh(ctx); err != nil {
		return nil, err
	}
	if t, ok := catalog.State().Stored(src.Table.ID); !ok || t.CuttingOver() || !l.service.serves(t, src) {
		return nil, nil
	}
	p := &page{head: state.End.Seq, seen: b.End.Seq}
	for _, s := range found.Stored {
		if s.Exists {
			p.items = append(p.items, journal.Record{Key: s.Key, Version: s.Version, New: s.Item})
		}
	}
	if found.More {
		p.next = slices.Concat(found.Last, []byte{0})
	}
	return p, nil
}

// serves reports whether a partition is in the cluster that has the items of a table.
func (s *Service) serves(t *catalog.Table, src *feed.Source) bool {
	at, err := s.env.Clusters().Locate(t)
	return err == nil && at.Node == src.Node
}

// loadProgress returns the share of the key space whose existing items are sent. Keys begin with a
// hash, so that is close to the share of the items.
func loadProgress(all []feed.Status) (share float64, done bool) {
	position := func(key []byte) float64 {
		var prefix [8]byte
		copy(prefix[:], key)
		return float64(binary.BigEndian.Uint64(prefix[:])) / math.MaxUint64
	}
	done = true
	for _, p := range all {
		if p.Partition.Retired() {
			continue
		}
		lo, hi := position(p.Partition.Lo), 1.0
		if len(p.Partition.Hi) > 0 {
			hi = position(p.Partition.Hi)
		}
		if st, err := decodeState(p.State); err != nil || st.loading {
			hi, done = min(max(position(st.next), lo), hi), false
		}
		share += hi - lo
	}
	return share, done
}

// watchLoads lets the catalog's leader follow the destinations that are sending existing items.
func (s *Service) watchLoads(ctx context.Context) {
	for c := s.env.Node().Catalog(); ctx.Err() == nil; {
		changed, loading, progress := c.Changed(), false, map[string]float64{}
		for t, d := range s.destinations {
			if !d.Loading || !d.Live() || d.Status == catalog.KinesisEnabling {
				continue
			}
			if loading = true; s.env.LeadsCatalog() {
				progress[d.ID] = s.checkLoad(ctx, t, d)
			}
		}
		if s.progress.Store(&progress); loading {
			loop.Sleep(ctx, loadInterval)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// checkLoad returns the progress, and records the end. After a failure, the next check does that.
func (s *Service) checkLoad(ctx context.Context, t *catalog.Table, d catalog.KafkaDestination) float64 {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	all, err := s.env.Feed.Status(ctx, t, s.manager.Consumer(d.ID))
	if err != nil {
		return (*s.progress.Load())[d.ID]
	}
	share, done := loadProgress(all)
	if !done {
		return share
	}
	err = s.manager.Advance(ctx, t, d.ID, func(now *catalog.Table, _ *catalog.Delivery) error {
		edit(now, d.ID).Loading = false
		return nil
	})
	if err == nil {
		s.env.Logger.Info("sent the existing items to Kafka", "table", t.Name, "destination", d.Name)
	} else if !errors.Is(err, destination.ErrSuperseded) {
		s.env.Logger.Warn("failed to record that the existing items are sent to Kafka, will retry", "destination", d.Name, "error", err)
	}
	return share
}
