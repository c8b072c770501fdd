package testkit

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// DefaultTimeout is how long a wait for convergence or expiry takes at most.
	DefaultTimeout = 30 * time.Second
	maxTimeout     = time.Hour
	// maxOffset stays below five years, after which TTL ignores an item instead of deleting it.
	maxOffset = 4 * 365 * 24 * time.Hour
)

// Each operation takes the access key of a deployment, which matters only if keys are isolated. An
// empty key then means all deployments, for the operations whose result a new one starts with.

// one runs an operation on the deployment of an access key.
func (k *Kit) one(ctx context.Context, accessKey string, f func(context.Context, *deployment) error) error {
	if k.o.IsolateKeys && accessKey == "" {
		return badRequest("accessKeyId is required, because access keys are isolated")
	}
	return k.use(ctx, k.deploymentID(accessKey), f)
}

// selected returns the existing deployments that an access key selects.
func (k *Kit) selected(accessKey string) []*deployment {
	k.mu.Lock()
	defer k.mu.Unlock()
	if accessKey == "" {
		return slices.Collect(maps.Values(k.deployments))
	}
	if d := k.deployments[k.deploymentID(accessKey)]; d != nil {
		return []*deployment{d}
	}
	return nil
}

// each runs an operation on the running regions of the selected deployments.
func (k *Kit) each(ctx context.Context, accessKey string, f func(context.Context, *Regions) error) error {
	return errors.Join(loop.Map(k.selected(accessKey), func(d *deployment) error {
		_, err := d.tryUse(ctx, func(ctx context.Context, d *deployment) error {
			return errors.Join(loop.Map(d.running(), func(r *Regions) error { return f(ctx, r) })...)
		})
		return err
	})...)
}

func (k *Kit) changeLinks(ctx context.Context, accessKey string, regions []string, change func(*Regions, pair)) error {
	if len(k.o.Regions) < 2 {
		return errNoLinks
	}
	if err := checkRegions(k.o.Regions, regions); err != nil {
		return err
	}
	return k.one(ctx, accessKey, func(_ context.Context, d *deployment) error {
		r, err := d.regions("")
		if err != nil {
			return err
		}
		for _, link := range pairs(k.o.Regions, regions) {
			change(r, link)
		}
		return nil
	})
}

// Cut cuts the links among some regions in both directions. A single region is cut off from all.
func (k *Kit) Cut(ctx context.Context, accessKey string, regions []string) error {
	if len(regions) == 0 {
		return badRequest("name two regions to cut their link, or one to isolate it")
	}
	return k.changeLinks(ctx, accessKey, regions, (*Regions).cut)
}

// Delay sets the one-way delay of the links that Cut would select, or of all for no regions.
func (k *Kit) Delay(ctx context.Context, accessKey string, regions []string, delay time.Duration) error {
	if delay < 0 || delay > maxDelay {
		return badRequest("the delay must be from 0s to %v, not %v: cut the link to hold writes back for longer", maxDelay, delay)
	}
	return k.changeLinks(ctx, accessKey, regions, func(r *Regions, link pair) { r.delay(link, delay) })
}

// Heal removes the cuts and delays of the links that Delay would select.
func (k *Kit) Heal(ctx context.Context, accessKey string, regions []string) error {
	if err := checkRegions(k.o.Regions, regions); err != nil {
		return err
	}
	return k.each(ctx, accessKey, func(_ context.Context, r *Regions) error {
		for _, link := range pairs(k.o.Regions, regions) {
			r.heal(link)
		}
		return nil
	})
}

// Converge returns once all replicas are active and have every write acknowledged before the call.
func (k *Kit) Converge(ctx context.Context, accessKey string, timeout time.Duration) error {
	if timeout <= 0 || timeout > maxTimeout {
		return badRequest("the timeout must be positive and at most %v, not %v", maxTimeout, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, d := range k.selected(accessKey) {
		d.faults.Converge()
	}
	return k.each(ctx, accessKey, func(ctx context.Context, r *Regions) error { return r.converge(ctx) })
}

// AdvanceTime moves the clock of all regions forward. It returns once the items whose TTL has passed,
// and the records whose retention has, are deleted.
func (k *Kit) AdvanceTime(ctx context.Context, accessKey string, by time.Duration) error {
	if k.o.Dir != "" {
		return badRequest("advancing the time needs --in-memory, because a restart would move it back")
	}
	if by <= 0 || by > maxOffset {
		return badRequest("the time can advance by a positive duration of at most %v (4 years), not by %v", maxOffset, by)
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	return k.one(ctx, accessKey, func(ctx context.Context, d *deployment) error {
		d.mu.Lock()
		offset := time.Duration(d.offset.Load()) + by
		if offset <= maxOffset {
			d.offset.Store(int64(offset))
		}
		d.mu.Unlock()
		if offset > maxOffset {
			return badRequest("the time would be %v ahead, and the limit is %v (4 years): reset first", offset, maxOffset)
		}
		return errors.Join(loop.Map(d.running(), func(r *Regions) error { return r.expire(ctx, d.now()) })...)
	})
}

// Reset replaces the regions by empty ones, with healed links, no faults but the seed's, and the machine's time.
// Those of an isolated access key start again only when the key is next used.
func (k *Kit) Reset(ctx context.Context, accessKey string) error {
	ids, err := k.resetIDs(accessKey)
	if err != nil {
		return err
	}
	err = errors.Join(loop.Map(ids, func(id string) error {
		d, err := k.deployment(id, false)
		if err != nil {
			return err
		}
		return d.stop(true)
	})...)
	if err != nil {
		return err
	}
	if err := k.startDefault(ctx); !errors.Is(err, errReset) { // a later reset starts it instead
		return err
	}
	return nil
}

// resetIDs includes the deployments that have data on disk but are not running.
func (k *Kit) resetIDs(accessKey string) (ids []string, err error) {
	if accessKey != "" {
		return []string{k.deploymentID(accessKey)}, nil
	}
	for _, d := range k.selected("") {
		ids = append(ids, d.id)
	}
	if k.o.Dir != "" {
		var entries []os.DirEntry
		entries, err = os.ReadDir(filepath.Join(k.o.Dir, isolatedDir))
		for _, e := range entries {
			if e.IsDir() && isDeploymentID(e.Name()) { // the user chose Dir, and may keep other files there
				ids = append(ids, e.Name())
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), err
}

// State is the response of the control routes.
type State struct {
	Endpoints
	Links []LinkState `json:"links"`
	// Time is that of the regions, and TimeOffset how far it has been advanced.
	Time       time.Time `json:"time"`
	TimeOffset string    `json:"timeOffset"`
	// Faults are those that have been requested and are still pending.
	Faults []PendingFault `json:"faults"`
}

// LinkState is the state of the link between two regions.
type LinkState struct {
	Regions [2]string `json:"regions"`
	Cut     bool      `json:"cut"`
	Delay   string    `json:"delay"`
}

// State describes the deployment of an access key, without starting it.
func (k *Kit) State(accessKey string) State {
	k.mu.Lock()
	d := k.deployments[k.deploymentID(accessKey)]
	k.mu.Unlock()
	var offset time.Duration
	var regions *Regions
	if d != nil {
		offset, regions = time.Duration(d.offset.Load()), d.lookup("")
	}
	s := State{Endpoints: k.endpoints, Links: []LinkState{}, Time: time.Now().Add(offset).UTC(), TimeOffset: offset.String()}
	if s.Faults = []PendingFault{}; d != nil {
		s.Faults = pendingFaults(d.faults, accessKey)
	}
	for _, link := range pairs(k.o.Regions, nil) {
		cut, delay := false, time.Duration(0)
		if regions != nil {
			cut, delay = regions.wan.Way(link[0], link[1])
		}
		s.Links = append(s.Links, LinkState{link, cut, delay.String()})
	}
	return s
}
