package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees that the workload "mistake" checks, besides those of its clients.
const (
	GlobalItemsUntouched = "an impostor changes no item of a real global table"
	StrongItemsUntouched = "an impostor changes no item of a real strong table"
	TablesUntouched      = "an impostor changes no real table or replica, and causes no backfill"
	IdentityKept         = "an impostor does not displace a region"
	ReplicationResumes   = "replication resumes after a mistake"
	ReceivedSurvives     = "a restore loses no write that another region had received"
)

const waitRoute = "/replication/" + Orders + "/wait?timeout=2s"

// Canaries are items that only an impostor's clients change. The last one does not exist.
const canaries = 4

func canaryName(i int) string { return fmt.Sprint("canary-", i) }

func (m *mistakeRun) tables() []string {
	if m.plan.Strong != nil {
		return []string{Orders, Accounts}
	}
	return []string{Orders}
}

func (m *mistakeRun) waitForAll(ctx context.Context) error {
	return m.Regions[1-m.victim].request(ctx, waitRoute, "", nil)
}

func (m *mistakeRun) putCanaries(ctx context.Context) error {
	for _, table := range m.tables() {
		for i := range canaries - 1 {
			body := fmt.Sprintf(`{"TableName": %q, "Item": {%s, %q: {"S": "intact"}}}`, table, m.keyIn(table, canaryName(i)), attributeValue)
			if err := m.eventually(ctx, func(ctx context.Context) error { return m.Regions[0].request(ctx, dynamoDB+"PutItem", body, nil) }); err != nil {
				return err
			}
		}
	}
	return m.eventually(ctx, m.waitForAll)
}

// checkCanaries reports those that have changed. It returns an error if it cannot read them.
func (m *mistakeRun) checkCanaries(ctx context.Context, r *Region, table string) error {
	promise := GlobalItemsUntouched
	if table == Accounts {
		promise = StrongItemsUntouched
	}
	return r.call(ctx, func(ctx context.Context, p *Process) error {
		t, err := p.lookup(table)
		if err != nil {
			return err
		}
		for i := range canaries {
			key, err := t.EncodeKey(keyOf(&t.Table, canaryName(i)))
			if err != nil {
				return err
			}
			found, err := p.items().Get(ctx, t, key, true)
			if err != nil {
				return err
			}
			want := "intact"
			if i == canaries-1 {
				want = ""
			}
			if got, _, err := content(found); err != nil || got != want {
				m.violated(promise, "%s reads %q from %s, want %q (error: %v)", p.node.host, got, canaryName(i), want, err)
			}
		}
		return nil
	})
}

// watchRealRegions checks the canaries and the catalogs until ctx ends, since damage may be transient.
func (m *mistakeRun) watchRealRegions(ctx context.Context) {
	for _, r := range m.Regions {
		for _, table := range m.tables() {
			m.background(func() {
				for loop.Sleep(ctx, time.Second) {
					_ = m.checkCanaries(ctx, r, table) // checkEnd needs a successful read
				}
			})
		}
		before := r.Nodes[0].process().Node.Catalog().State()
		m.background(func() {
			checked := before.Revision
			for range loop.Ticks(ctx, glance) {
				for _, p := range r.processes() {
					if now := p.Node.Catalog().State(); now.Revision > checked {
						checked = now.Revision
						m.checkCatalog(p, before, now)
					}
				}
			}
		})
	}
}

func (m *mistakeRun) checkCatalog(p *Process, before, now *catalog.State) {
	if was, is := outlineTables(before), outlineTables(now); !maps.Equal(was, is) {
		m.violated(TablesUntouched, "%s had %q, and has %q", p.node.host, was, is)
	}
	for name, was := range before.Remotes {
		if is := now.Remotes[name]; is == nil || is.ID != was.ID {
			m.violated(IdentityKept, "%s knew %s by the ID %s, and now has %+v", p.node.host, name, was.ID, is)
		}
	}
}

// outlineTables describes what an impostor tries to change. A region that is backfilled again gets a new version.
func outlineTables(s *catalog.State) map[string]string {
	all := map[string]string{}
	for _, name := range []string{Orders, Accounts, impostorTable} {
		t := s.Tables[name]
		if t == nil {
			continue
		}
		all[name] = fmt.Sprintf("%s %v ttl=%s", t.ID, t.Status, t.Expires)
		if t.Strong != nil {
			all[name] += fmt.Sprint(" ", t.Strong.Regions)
		}
		if t.Global != nil {
			for _, region := range slices.Sorted(maps.Keys(t.Global.Members)) {
				member := t.Global.Members[region]
				all[name] += fmt.Sprintf(", %s %s since %v", region, member.ReplicaStatus(), member.Version)
			}
		}
	}
	return all
}

// resumed waits until the replica set is what the plan intends, and all splits have ended. The time
// that the nodes and the watermarks took to recover counts too.
func (m *mistakeRun) resumed(ctx context.Context) error {
	if took := time.Since(m.healed); took > mistakePatience {
		return &check.Violation{Promise: ReplicationResumes, Detail: fmt.Sprintf("it took %v", took)}
	}
	ctx, cancel := context.WithDeadline(ctx, m.healed.Add(mistakePatience))
	defer cancel()
	if err := m.retry(ctx, func(ctx context.Context) error { return errors.Join(m.replicaSet.agreed(nil), m.splitsEnded(ctx)) }); err != nil {
		return &check.Violation{Promise: ReplicationResumes, Detail: err.Error()}
	}
	return nil
}

// findWrites divides writes into those that a region has, and those that it lacks.
func (r *Region) findWrites(ctx context.Context, acks []ack) (has, lacks []ack, err error) {
	err = r.call(ctx, func(ctx context.Context, p *Process) error {
		t, err := p.Node.Router().Lookup(Orders)
		if err != nil {
			return err
		}
		for _, a := range acks {
			switch found, err := p.has(ctx, t, a); {
			case err != nil:
				return err
			case found:
				has = append(has, a)
			default:
				lacks = append(lacks, a)
			}
		}
		return nil
	})
	return has, lacks, err
}

// requireWrites reports a violation if a region lacks any of the writes. It returns an error if it cannot tell.
func (m *mistakeRun) requireWrites(ctx context.Context, r *Region, promise string, acks []ack) error {
	_, lacks, err := r.findWrites(ctx, acks)
	if err == nil && len(lacks) > 0 {
		m.violated(promise, "%s lacks %d of %d writes, first the %v of %v at %v", r.Name, len(lacks), len(acks), lacks[0].op.Kind, lacks[0].op.Key, lacks[0].at.Sub(m.begin))
	}
	return err
}

// checkEnd checks the healed regions after the clients have stopped.
func (m *mistakeRun) checkEnd(ctx context.Context) error {
	if err := m.eventually(ctx, m.waitForAll); err != nil {
		return &check.Violation{Promise: ReplicationResumes, Detail: err.Error()}
	}
	var errs []error
	for _, r := range m.replicaSet.members {
		errs = append(errs, m.eventually(ctx, func(ctx context.Context) error { return m.checkReplica(ctx, r) }))
	}
	// A request without a response may still take effect.
	errs = append(errs, poll(ctx, 15*time.Second, func() error { return m.converged(ctx) }))
	if err := errors.Join(errs...); err != nil || m.strong == nil {
		return err
	}
	return m.eventually(ctx, func(ctx context.Context) error { return m.checkCanaries(ctx, m.Regions[0], Accounts) })
}

// checkReplica reports the writes and increments that a region lacks. It returns an error if it cannot tell.
func (m *mistakeRun) checkReplica(ctx context.Context, r *Region) error {
	var acks []ack
	for i := range m.acks {
		acks = append(acks, m.acks[i].before(time.Now())...)
	}
	sums, err := r.readCounters(ctx)
	err = errors.Join(err, m.requireWrites(ctx, r, WritesSurvive, acks), m.requireWrites(ctx, r, ReceivedSurvives, m.received), m.checkCanaries(ctx, r, Orders))
	if err != nil {
		return err
	}
	if err := m.counters.sums.Check(r.Name, sums); err != nil {
		m.unexpected(err)
	}
	return nil
}

// converged compares the replicas' items and tombstones, with their versions.
func (m *mistakeRun) converged(ctx context.Context) error {
	exact := map[string]map[string]string{}
	for _, r := range m.replicaSet.members {
		h := Holding{Exact: map[string]string{}, States: map[string]check.State{}, Numbers: map[string]int{}}
		if err := r.call(ctx, func(ctx context.Context, p *Process) error { return p.hold(ctx, Orders, &h) }); err != nil {
			return fmt.Errorf("scan in %s: %w", r.Name, err)
		}
		exact[r.Name] = h.Exact
	}
	return check.Converged(exact)
}
