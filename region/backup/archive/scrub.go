package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// RequestBytes is what a request adds to Scrubber.Cost, so that one rate limits both requests and bytes.
const RequestBytes = 256 << 10

// Cursor is the position of a Scrubber. It stays valid for later manifests of the directory.
type Cursor struct {
	// Chain is the last chain begun, and Page its next index page, if any.
	Chain string `json:"chain,omitempty"`
	Page  Ref    `json:"page,omitzero"`
}

// Scrubber verifies a directory in resumable steps, with one object in memory. Unlike Verify, it
// checks only that each block has the checksum of its reference and that its key is available.
type Scrubber struct {
	// Manifest is set by Open.
	Manifest *Manifest
	// Found is the lost objects, and Skipped why another could not be verified.
	Found   Damage
	Skipped error
	// LostKey names the first archive key that was missing or damaged.
	LostKey string
	// Cost is the bytes downloaded, plus RequestBytes for each download.
	Cost int64

	archive *Archive
}

// NewScrubber returns a Scrubber, which is not safe for concurrent use.
func (a *Archive) NewScrubber() *Scrubber {
	s := new(Scrubber)
	// The keys that a has cached would hide their loss from the store.
	s.archive = New(Config{Store: meteredStore{a.store, &s.Cost}, Keys: a.objects.keys.keys, AcceptUnencrypted: a.objects.acceptUnencrypted})
	s.archive.objects.zstd = a.objects.zstd
	return s
}

// Open reads a directory's manifest. The other methods require it.
func (s *Scrubber) Open(ctx context.Context, dir Dir) (err error) {
	s.Manifest, err = s.archive.ReadManifest(ctx, dir)
	s.LostKey = lostKey(err)
	return err
}

// Intact reports whether a data object has a valid checksum, and the store has its archive key.
func (s *Scrubber) Intact(ctx context.Context, object string) (bool, error) {
	switch err := s.check(ctx, Ref{ID: object}); {
	case IsLoss(err):
		return false, nil
	case err != nil && !errors.As(err, new(*KeyError)):
		return false, err
	}
	return true, nil
}

// check verifies an object's checksum, and opens its archive key.
func (s *Scrubber) check(ctx context.Context, ref Ref) error {
	o, err := s.archive.objects.getObject(ctx, s.Manifest.Dir.in(dataArea)+ref.ID, ref.Sum)
	if err == nil {
		_, err = s.archive.objects.keys.open(ctx, o.keyID)
	}
	return err
}

// Step advances c by at least one index page, and on until Cost reaches a budget or the end.
func (s *Scrubber) Step(ctx context.Context, c *Cursor, budget int64) (done bool, err error) {
	return s.scrub(ctx, c, func(Ref) bool { return true }, func() bool { return s.Cost >= budget })
}

// Confirm verifies one object, if the manifest needs it. It searches the index for it.
func (s *Scrubber) Confirm(ctx context.Context, object string) error {
	if intact, err := s.Intact(ctx, object); intact || errors.Is(err, objstore.ErrInvalid) {
		return nil
	}
	seen := false
	_, err := s.scrub(ctx, new(Cursor), func(ref Ref) bool {
		seen = seen || ref.ID == object
		return ref.ID == object
	}, func() bool { return seen })
	return err
}

// namedChain is a chain with a name that orders it in all versions of the manifest.
type namedChain struct {
	Chain
	name string
	// snapshot is nil for changes, which are needed from a position on.
	snapshot *Snapshot
	from     uint64
}

func (s *Scrubber) scrub(ctx context.Context, c *Cursor, selected func(Ref) bool, stop func() bool) (done bool, _ error) {
	snapshots := slices.SortedFunc(slices.Values(s.Manifest.Snapshots), func(a, b Snapshot) int { return cmp.Compare(chainPrefix(&a), chainPrefix(&b)) })
	for i := 0; i <= len(snapshots); i++ {
		var snapshot *Snapshot
		if i < len(snapshots) {
			snapshot = &snapshots[i]
		}
		chains, err := s.remaining(ctx, snapshot, c)
		if err != nil {
			return false, err
		}
		for len(chains) > 0 {
			if err := s.advance(ctx, chains[0], c, selected); err != nil || stop() {
				return false, err
			}
			if c.Page.ID == "" {
				chains = chains[1:]
			}
		}
	}
	return true, nil
}

func chainPrefix(snapshot *Snapshot) string {
	if snapshot == nil {
		return "partitions/"
	}
	return "items/" + escape(snapshot.ID) + "/"
}

// remaining returns the chains of a snapshot, or else of the partitions, that c has not finished.
func (s *Scrubber) remaining(ctx context.Context, snapshot *Snapshot, c *Cursor) (chains []namedChain, _ error) {
	m, prefix := s.Manifest, chainPrefix(snapshot)
	switch {
	case snapshot == nil:
		chains = m.changeChains()
	case c.Chain < prefix || strings.HasPrefix(c.Chain, prefix):
		parts, err := s.archive.readParts(ctx, m.Dir, *snapshot)
		if err != nil {
			return nil, s.record(snapshot, snapshot.Parts, err)
		}
		for i, p := range parts {
			chains = append(chains, namedChain{Chain: p.Items, name: fmt.Sprintf("%s%08x", prefix, i), snapshot: snapshot})
		}
	}
	if c.Page.ID != "" && strings.HasPrefix(c.Chain, prefix) && !slices.ContainsFunc(chains, func(n namedChain) bool { return n.name == c.Chain }) {
		*c = Cursor{Chain: path.Dir(c.Chain)} // the partition was retired or dropped, so the page may be garbage
	}
	return slices.DeleteFunc(chains, func(n namedChain) bool { return n.name < c.Chain || n.name == c.Chain && c.Page.ID == "" }), nil
}

func (m *Manifest) changeChains() (chains []namedChain) {
	// A group starts another chain after each gap.
	var resumed Time
	if n := len(m.Gaps); n > 0 {
		resumed = m.Gaps[n-1].To
	}
	for _, p := range m.Partitions {
		name := fmt.Sprintf("%s%016x/%016x", chainPrefix(nil), p.Group, cmp.Or(p.Retired, 1<<62+resumed))
		chains = append(chains, namedChain{Chain: p.Changes, name: name, from: firstChange(m.Snapshots)})
	}
	slices.SortFunc(chains, func(a, b namedChain) int { return cmp.Compare(a.name, b.name) })
	return chains
}

// advance verifies one index page of a chain, newest first. The cursor never rests on the newest
// page, which the writer replaces.
func (s *Scrubber) advance(ctx context.Context, chain namedChain, c *Cursor, selected func(Ref) bool) error {
	dir, next, recent := s.Manifest.Dir, chain.Index, chain.Recent
	if c.Chain == chain.name && c.Page.ID != "" {
		next, recent = c.Page, nil
	}
	var p page
	if next.ID != "" && next.Max >= chain.from {
		var err error
		p, err = s.archive.readPage(ctx, dir, next)
		if err := s.record(chain.snapshot, next, err); err != nil {
			return err
		}
	}
	for _, ref := range slices.Concat(p.Refs, recent) {
		if ref.Max < chain.from || !selected(ref) {
			continue
		}
		if err := s.record(chain.snapshot, ref, s.check(ctx, ref)); err != nil {
			return err
		}
	}
	*c = Cursor{Chain: chain.name, Page: p.Previous}
	return nil
}

// record notes the outcome of reading an object, and returns the errors of the store.
func (s *Scrubber) record(snapshot *Snapshot, ref Ref, err error) error {
	switch {
	case !Permanent(err):
		return err
	case !IsLoss(err):
		s.Skipped = cmp.Or(s.Skipped, err)
		return nil
	}
	// An index page has no Min: it is the only way to all earlier segments.
	l := Loss{Object: ref.ID, Missing: errors.Is(err, ErrMissing), From: max(0, Time(ref.Min)-1), To: Time(ref.Max)}
	if snapshot != nil {
		l.Snapshot, l.From, l.To = snapshot.ID, 0, snapshot.Start+1
	}
	l.Key = lostKey(err)
	s.LostKey = cmp.Or(s.LostKey, l.Key)
	s.Found = s.Found.With(s.Manifest, l)
	return nil
}

type meteredStore struct {
	objstore.Store
	cost *int64
}

func (s meteredStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	*s.cost += RequestBytes
	r, err := s.Store.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	return meteredReader{r, s.cost}, nil
}

type meteredReader struct {
	io.ReadCloser
	cost *int64
}

func (r meteredReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	*r.cost += int64(n)
	return n, err
}
