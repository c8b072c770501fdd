// Package faults injects API faults into `roundtable dev` and the test kits: throttling, unprocessed items, short
// pages, stale reads and others that DynamoDB may show. With them, an application's tests find bugs that would
// otherwise appear only on AWS.
//
// An Injector wraps each operation on items, and the store below it. The outer wrapper numbers the request. The inner
// one chooses the fault, because only valid requests get that far, with their tables and keys resolved. A request
// has at most one fault, from a Rule or from the seeded mixture. Without either, both wrappers only read a flag.
package faults

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	maxRules = 256
	// expiryLag is how long LateExpiry keeps items. DynamoDB deletes them "within a few days".
	expiryLag = 48 * time.Hour
)

// Options configure an Injector.
type Options struct {
	// Seed turns the mixture on, unless it is nil.
	Seed *int64
	// Exclude has the kinds that the mixture leaves out. Rules can still ask for them.
	Exclude []Kind
	// Logger gets a warning for each fault. It is required.
	Logger *slog.Logger
}

// Injector injects faults into the nodes of one deployment. It is safe for concurrent use.
type Injector struct {
	log *slog.Logger
	now func() time.Time
	// active is set while there is a mixture or a rule.
	active atomic.Bool

	mu      sync.Mutex
	mixture *mixture // nil for none
	rules   []*pending
	history history
	// requests counts the requests since the Injector became active.
	requests uint64
	// announced has the IDs of the tables whose late expiry has been logged.
	announced map[string]bool
}

var _ items.Interceptor = (*Injector)(nil)

// pending is a Rule whose Count is what is left.
type pending struct {
	Rule
	// since is the position of the history when the rule was added.
	since uint64
}

// New returns an Injector without rules. now is the deployment's clock.
func New(o Options, now func() time.Time) *Injector {
	in := &Injector{log: o.Logger, now: now, announced: map[string]bool{}}
	if o.Seed != nil {
		in.mixture = &mixture{seed: *o.Seed, excluded: o.Exclude, spared: map[uint64]int{}}
	}
	in.updateLocked()
	return in
}

// Configure makes a node inject the faults.
func (in *Injector) Configure(c *process.Config) {
	c.Interceptor, c.Node.ExpiryLag = in, in.expiryLag
	if in.mixture != nil { // the order of a Scan decides which requests an application sends next
		c.Node.HashSeed = [16]byte{1}
		binary.BigEndian.PutUint64(c.Node.HashSeed[8:], uint64(in.mixture.seed))
	}
}

func (in *Injector) updateLocked() { in.active.Store(in.mixture != nil || len(in.rules) > 0) }

// Add adds a rule. A request gets the fault of the oldest rule that applies to it.
func (in *Injector) Add(r Rule) error {
	if err := r.Check(); err != nil {
		return err
	}
	if r.Kind != LateExpiry {
		r.Count = cmp.Or(r.Count, 1)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.rules) >= maxRules {
		return fmt.Errorf("%d faults are pending, which is the limit: clear them first", maxRules)
	}
	in.rules = append(in.rules, &pending{r, in.history.next})
	in.updateLocked()
	return nil
}

// Clear removes the rules that were added with an access key, or all if that is empty. The mixture stays.
func (in *Injector) Clear(accessKey string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.rules = slices.DeleteFunc(in.rules, func(r *pending) bool { return accessKey == "" || r.AccessKey == accessKey })
	clear(in.announced)
	in.updateLocked()
}

// Pending returns the rules that Clear would remove, each with the count that is left.
func (in *Injector) Pending(accessKey string) (rules []Rule) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, r := range in.rules {
		if accessKey == "" || r.AccessKey == accessKey {
			rules = append(rules, r.Rule)
		}
	}
	return rules
}

// Converge makes the stale reads of the mixture see all earlier writes.
func (in *Injector) Converge() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.history.converged = in.history.next
}

func (in *Injector) expiryLag(table string) time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.alwaysLocked(LateExpiry, table) {
		return expiryLag
	}
	return 0
}

// alwaysLocked reports whether the mixture or a rule may give a table a kind of fault, whatever the request.
func (in *Injector) alwaysLocked(kind Kind, table string) bool {
	return in.mixture != nil && in.mixture.has(kind) ||
		slices.ContainsFunc(in.rules, func(r *pending) bool { return r.Kind == kind && r.coversTable(table) })
}
