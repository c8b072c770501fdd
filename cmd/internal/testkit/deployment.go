package testkit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// isolatedDir is the folder of Options.Dir that holds one folder for each deployment.
const isolatedDir = "access-keys"

var (
	errReset  = &statusError{http.StatusConflict, "interrupted by a reset or shutdown"}
	errClosed = &statusError{http.StatusServiceUnavailable, "the server is shutting down"}
)

// deployment is the data and the clock of one access key, or of all if keys are not isolated. Its
// nodes start on first use. A reset replaces it.
type deployment struct {
	kit *Kit
	id  string
	// offset is how far its time is ahead of the machine's.
	offset  atomic.Int64
	objects *objstore.Memory
	faults  *faults.Injector

	// users is held for reading by each request. stop cancels ctx, and then waits for them.
	users  sync.RWMutex
	ctx    context.Context
	cancel context.CancelCauseFunc
	// gone is closed once the Kit no longer lists the deployment.
	gone     chan struct{}
	stopping sync.Once
	stopErr  error

	// starting admits one start of nodes at a time. mu guards started, whose keys are the names of
	// unlinked regions, or "" for the linked ones.
	starting, mu sync.Mutex
	started      map[string]*Regions
}

var isDeploymentID = regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString

// deploymentID is safe as the name of a folder, whatever the access key contains.
func (k *Kit) deploymentID(accessKey string) string {
	if !k.o.IsolateKeys {
		accessKey = ""
	}
	sum := sha256.Sum256([]byte(accessKey))
	return fmt.Sprintf("%x", sum[:16])
}

// deployment returns a deployment, which it creates if necessary. limited refuses that at the limit.
func (k *Kit) deployment(id string, limited bool) (*deployment, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.closed:
		return nil, errClosed
	case k.deployments[id] != nil:
		return k.deployments[id], nil
	case limited && max(k.nodes, len(k.deployments))+max(len(k.o.Regions), 1) > k.o.maxNodes:
		return nil, k.errLimit()
	}
	d := &deployment{kit: k, id: id, objects: objstore.NewMemory(), gone: make(chan struct{}), started: map[string]*Regions{}}
	d.faults = faults.New(k.o.Faults, d.now)
	d.ctx, d.cancel = context.WithCancelCause(k.ctx)
	k.deployments[id] = d
	return d, nil
}

func (k *Kit) errLimit() error {
	return badRequest("too many access keys and regions are in use: each pair takes a node, and the limit is %d nodes. "+
		`Reuse keys, or release one with POST /dev/reset {"accessKeyId":"..."}`, k.o.maxNodes)
}

// reserve counts nodes against the limit. A negative number releases them.
func (k *Kit) reserve(nodes int) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.nodes+nodes > k.o.maxNodes {
		return k.errLimit()
	}
	k.nodes += nodes
	return nil
}

// use calls f with a deployment that does not stop before f returns. A reset cancels f's context.
func (k *Kit) use(ctx context.Context, id string, f func(context.Context, *deployment) error) error {
	for {
		d, err := k.deployment(id, true)
		if err != nil {
			return err
		}
		if used, err := d.tryUse(ctx, f); used {
			return err
		}
		select {
		case <-d.gone:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (d *deployment) tryUse(ctx context.Context, f func(context.Context, *deployment) error) (used bool, err error) {
	d.users.RLock()
	defer d.users.RUnlock()
	if d.ctx.Err() != nil {
		return false, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(d.ctx, func() { cancel(errReset) })()
	return true, f(ctx, d)
}

// regions returns the linked regions, or else the named region on its own. It starts them if necessary.
func (d *deployment) regions(name string) (*Regions, error) {
	names := []string{name}
	if linked := d.kit.o.Regions; len(linked) > 0 {
		name, names = "", linked
	}
	if r := d.lookup(name); r != nil {
		return r, nil
	}
	d.starting.Lock()
	defer d.starting.Unlock()
	if r := d.lookup(name); r != nil {
		return r, nil
	}
	if err := d.kit.reserve(len(names)); err != nil {
		return nil, err
	}
	r, err := d.start(names)
	if err != nil {
		return nil, errors.Join(cmp.Or(context.Cause(d.ctx), err), d.kit.reserve(-len(names)))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.started[name] = r
	return r, nil
}

func (d *deployment) lookup(name string) *Regions {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.started[name]
}

// running returns the regions that have been started.
func (d *deployment) running() []*Regions {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.started))
}

// dir returns a folder of the deployment, or "" if the data is in memory.
func (d *deployment) dir(name string) string {
	if d.kit.o.Dir == "" {
		return ""
	}
	return filepath.Join(d.kit.o.Dir, isolatedDir, d.id, name)
}

func (d *deployment) now() time.Time { return time.Now().Add(time.Duration(d.offset.Load())) }

func (d *deployment) configure(c *process.Config) error {
	o := &d.kit.o
	c.Logger, c.Node.Fatal, c.RemoteOperators = o.Logger, o.Fatal, o.RemoteOperators
	c.MetricHistory, c.ConsoleRouting, c.IdentityStore = true, len(o.Regions) > 1, IdentityStore
	c.ConsoleURLs = map[string]string{}
	for _, r := range d.kit.endpoints.Regions {
		c.ConsoleURLs[r.Name] = r.Endpoint
	}
	// All nodes share one clock. A reading from before a step would make a region seem behind.
	c.Node.Now, c.Node.Clock = d.now, clock.Tuning{Virtual: true, IgnoreRegions: true}
	d.faults.Configure(c)
	if o.Configure != nil {
		o.Configure(c)
	}
	store := &c.ObjectStore
	*store = o.ObjectStore
	store.PretendEncryption = true
	if store.URL != "" {
		return nil
	}
	if store.Buckets == nil {
		store.Buckets = []string{"*"}
	}
	if o.Dir == "" {
		store.Backend = d.objects
		return nil
	}
	dir, err := filepath.Abs(d.dir("objects"))
	store.URL = "file://" + dir
	return err
}

// stop stops the nodes and removes the deployment from the Kit. wipe deletes its files too.
func (d *deployment) stop(wipe bool) error {
	d.stopping.Do(func() {
		defer close(d.gone)
		d.cancel(errReset)
		d.users.Lock()
		defer d.users.Unlock()
		d.stopErr = errors.Join(loop.Map(d.running(), func(r *Regions) error {
			return errors.Join(r.Close(), d.kit.reserve(-len(r.names)))
		})...)
		if dir := d.dir(""); wipe && dir != "" {
			d.stopErr = errors.Join(d.stopErr, os.RemoveAll(dir))
		}
		d.kit.mu.Lock()
		defer d.kit.mu.Unlock()
		delete(d.kit.deployments, d.id)
	})
	return d.stopErr
}
