package objstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ErrNotShared means that a node sees another folder or bucket than its region has used.
var ErrNotShared = errors.New("this node does not see the region's object store")

// errRegistry marks a failure of the region, which says nothing about the store's health.
var errRegistry = errors.New("look up the region's object store marker")

// Registry is where the nodes of a region agree on a marker: an empty object with a random name,
// which the first writer creates. A node that cannot see it is looking at another store.
type Registry interface {
	// Marker returns the region's marker, or "" if it has none yet.
	Marker(ctx context.Context) (string, error)
	// Propose records name unless there is a marker, and returns the one in effect.
	Propose(ctx context.Context, name string) (string, error)
	// Replace records name instead of the marker in effect.
	Replace(ctx context.Context, name string) error
}

const (
	markerPrefix = reserved + "/markers/"
	// recheckAfter is how long the result of a check may be reused.
	recheckAfter = 5 * time.Second
)

// sharedCheck verifies the marker before the store is used.
type sharedCheck struct {
	store    Store
	registry Registry
	// mounted is set for a folder, which can be unmounted at any moment and then looks empty.
	mounted bool
	marker  atomic.Pointer[string]
	// seen is when the store last had the marker, and unmarked when the region last had none.
	seen, unmarked atomic.Pointer[time.Time]
}

func recent(t *time.Time) bool { return t != nil && time.Since(*t) < recheckAfter }

// guard runs an operation on the region's store. A folder is checked before and after: otherwise an
// unmounted one would accept a write that is then lost, or report existing objects as missing.
func (c *sharedCheck) guard(ctx context.Context, op Op, run func() error) error {
	if op == OpGet && c.marker.Load() == nil && recent(c.unmarked.Load()) {
		// Until the region's first write, each check is a consistent read of the registry. An
		// import of many small objects needs one only to explain an object that is missing.
		err := run()
		if Permanent(err) {
			return cmp.Or(c.verify(ctx, false), err)
		}
		return err
	}
	if err := c.verify(ctx, op == OpPut); err != nil {
		return err
	}
	err := run()
	if opened := op == OpGet && err == nil; c.mounted && !opened && (err == nil || Permanent(err)) {
		return cmp.Or(c.verify(ctx, false), err)
	}
	return err
}

// verify creates the marker only before a write, so that read access suffices for a restore.
func (c *sharedCheck) verify(ctx context.Context, write bool) error {
	if c.registry == nil || !c.mounted && recent(c.seen.Load()) {
		return nil
	}
	name, err := c.lookup(ctx, write)
	if err != nil {
		return err
	}
	if name == "" {
		c.unmarked.Store(new(time.Now()))
		return nil
	}
	c.marker.Store(&name)
	key := markerPrefix + name
	r, err := c.store.Get(ctx, key, 0, -1)
	switch {
	case err == nil:
		err = r.Close()
	case errors.Is(err, ErrNotFound):
		err = fmt.Errorf("%w: %s is missing; give all nodes the region's bucket or shared folder, or create that object to adopt a new store", ErrNotShared, key)
	}
	if err == nil {
		c.seen.Store(new(time.Now()))
	}
	return err
}

func (c *sharedCheck) lookup(ctx context.Context, create bool) (string, error) {
	if name := c.marker.Load(); name != nil {
		return *name, nil
	}
	name, err := c.registry.Marker(ctx)
	if err == nil && name == "" && create {
		// The object comes first: a crash must not leave a marker that no store has.
		proposed := rand.Text()
		if err := PutBytes(ctx, c.store, markerPrefix+proposed, nil); err != nil {
			return "", err
		}
		if name, err = c.registry.Propose(ctx, proposed); err == nil && name != proposed {
			_ = c.store.Delete(ctx, markerPrefix+proposed) // harmless if it stays
		}
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", errRegistry, err)
	}
	return name, nil
}

// ReplaceMarker gives the region a new marker, if it has a Registry. From their next
// start, its nodes refuse any other store that has the old one. Running nodes still need that.
func (s *Stores) ReplaceMarker(ctx context.Context, name string) error {
	c := s.shared
	if c.registry == nil {
		return nil
	}
	if err := c.guard(ctx, OpPut, func() error { return PutBytes(ctx, c.store, markerPrefix+name, nil) }); err != nil {
		return err
	}
	return c.registry.Replace(ctx, name)
}
