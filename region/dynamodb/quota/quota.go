// Package quota enforces the quotas of member accounts on tables, partitions and stored bytes in one region, and
// reports their use. Package throttle enforces those on throughput, and operators set all of them through
// region/iam/accounts. It never refuses replicated writes. See docs/design/accounts.md.
package quota

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const whoRaises = "An operator can raise the quota with roundtable account quota."

// Use is what an account has of StoredBytes, Tables and Partitions in the region.
type Use map[identity.Quota]int64

// Service is a node's view of the quotas. It is safe for concurrent use. The zero value admits everything until
// its feature has started, so a node can be opened with it.
type Service struct {
	env    atomic.Pointer[service.Env]
	latest atomic.Pointer[measurement]
	// consumed has a *units by member.
	consumed sync.Map
}

var _ catalog.Quotas = (*Service)(nil)

// Use returns the use by member. The bytes are those of the latest measurement. Accounts without tables may be absent.
func (s *Service) Use() map[string]Use {
	env := s.env.Load()
	if env == nil {
		return nil
	}
	all := count(states(env, nil))
	if m := s.latest.Load(); m != nil {
		for member, use := range all {
			if a := m.accounts[member]; a != nil {
				use[identity.StoredBytes] = a.use[identity.StoredBytes]
			}
		}
	}
	return all
}

// Limits returns the quotas of a member account, without those that are unlimited. The result must not be changed.
func (s *Service) Limits(member string) map[identity.Quota]int64 {
	if a := s.account(member); a != nil {
		return a.Quotas
	}
	return nil
}

func (s *Service) account(member string) *identity.Account {
	if env := s.env.Load(); env != nil && member != "" {
		return env.Accounts.Member(member)
	}
	return nil
}

// AdmitTable implements catalog.Quotas.
func (s *Service) AdmitTable(state *catalog.State, t *catalog.Table, partitions int) error {
	// Another region has accepted a replica, and would wait for it indefinitely.
	if t.Global != nil || t.Strong != nil || ignoresQuotas(t) {
		return nil
	}
	if t.Loading != nil {
		if err := s.AdmitLoad(t); err != nil {
			return err
		}
	}
	return s.admit(state, t, Use{identity.Tables: 1, identity.Partitions: int64(partitions)})
}

// ReplicaRefusal says why another region may not add a replica of a table to this one, or is empty. The answer
// reserves nothing, so concurrent requests may all pass.
func (s *Service) ReplicaRefusal(table string) string {
	t := &catalog.Table{Table: schema.Table{Name: table}}
	if err := cmp.Or(s.AdmitLoad(t), s.admit(nil, t, Use{identity.Tables: 1, identity.Partitions: 1})); err != nil {
		return awsjson.ExceptionOf(err).Message
	}
	return ""
}

// AdmitPartitions implements catalog.Quotas.
func (s *Service) AdmitPartitions(state *catalog.State, t *catalog.Table, more int) error {
	return s.admit(state, t, Use{identity.Partitions: int64(more)})
}

func (s *Service) admit(state *catalog.State, t *catalog.Table, more Use) error {
	a := s.account(t.Member())
	if a == nil {
		return nil
	}
	env := s.env.Load()
	use := count(states(env, state))[a.ID]
	for _, q := range []identity.Quota{identity.Tables, identity.Partitions} {
		if limit, limited := a.Quotas[q]; limited && more[q] > 0 && use[q]+more[q] > limit {
			advice := whoRaises
			if q == identity.Partitions {
				advice = "Those of a deleted table count until its stream has expired and its backups are complete. " + advice
			}
			return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: Account %s would have %d %s in region %s, and its quota of %[3]s is %[5]d. %[6]s",
				a.ID, use[q]+more[q], q, env.Region, limit, advice)
		}
	}
	return nil
}

// AdmitLoad implements catalog.Quotas. It also checks bulk puts and new indexes.
func (s *Service) AdmitLoad(t *catalog.Table) error {
	if ignoresQuotas(t) {
		return nil
	}
	return s.admitBytes(t, storage.LimitExceeded)
}

// AdmitWrite checks a client's write that may add bytes. The error is that of a full disk, which SDKs do not retry.
func (s *Service) AdmitWrite(t *catalog.Table) error { return s.admitBytes(t, storage.Full) }

func (s *Service) admitBytes(t *catalog.Table, kind storage.Kind) error {
	member := t.Member()
	if member == "" {
		return nil
	}
	if m := s.latest.Load(); m != nil {
		if refusal, full := m.full[member]; full {
			return storage.Errorf(kind, "%s", refusal)
		}
	}
	return nil
}

func refusalOf(member, region string, limit int64) string {
	return fmt.Sprintf("Account %s has reached its quota of %s stored bytes in region %s. It can still read and delete. "+
		"Stream records count too, even those of deletes and deleted tables, until their retention ends or an operator runs roundtable purge. %s",
		member, amount(limit), region, whoRaises)
}

func ignoresQuotas(t *catalog.Table) bool { return t.Loading != nil && t.Loading.IgnoreQuotas }

// states returns the catalogs of the process's clusters, the region's first. exact, if set, replaces that of its cluster.
func states(env *service.Env, exact *catalog.State) (all []*catalog.State) {
	for _, n := range env.Clusters().Nodes() {
		s := n.Catalog().State()
		if exact != nil && s.Region.ID == exact.Region.ID {
			s = exact
		}
		all = append(all, s)
	}
	if exact != nil && !slices.Contains(all, exact) {
		all = append(all, exact) // its embedded node is still starting
	}
	return all
}

// count returns the tables and partitions by member. A strong table has its partitions in another catalog.
func count(states []*catalog.State) map[string]Use {
	all := map[string]Use{}
	for i, s := range states {
		for _, t := range memberTables(s) {
			member := t.Member()
			if all[member] == nil {
				all[member] = Use{}
			}
			if i == 0 && s.Past[t.ID] != t {
				all[member][identity.Tables]++
			}
			all[member][identity.Partitions] += partitionsOf(t)
		}
	}
	return all
}

// memberTables includes the deleted tables, which keep their partitions for a stream or a backup.
func memberTables(s *catalog.State) (all []*catalog.Table) {
	for _, tables := range []map[string]*catalog.Table{s.Tables, s.Past} {
		for _, t := range tables {
			if t.Member() != "" {
				all = append(all, t)
			}
		}
	}
	return all
}

// partitionsOf includes those of partitioned indexes, and counts a split as complete.
func partitionsOf(t *catalog.Table) (n int64) {
	for _, p := range t.Partitions {
		if n++; p.Splitting() {
			n++
		}
	}
	for _, hidden := range t.IndexTables {
		n += partitionsOf(hidden)
	}
	return n
}
