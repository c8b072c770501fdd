package accounts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/storage"
)

// stepTimeout bounds each step of closing an account. Those after it has been marked outlive their request.
const stepTimeout = 10 * time.Second

// close closes an account that has no tables in any region, and deletes its users, roles, policies and keys. It
// continues if an earlier call has only marked the account.
func (m *manager) close(ctx context.Context, id string) error {
	d, err := m.read(ctx)
	if err != nil {
		return err
	}
	if len(deletions(d, id)) == 0 || d.Member(id) == nil {
		if _, err := openAccount(d, id); err != nil {
			return err
		}
	}
	if err := m.checkNoTables(ctx, id); err != nil {
		return err
	}
	if err := m.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) { return m.setClosed(d, id, true), nil }); err != nil {
		return err
	}
	// The account may have created a table since the first check.
	ctx = context.WithoutCancel(ctx)
	m.store.Announce(ctx)
	refusal := m.checkNoTables(ctx, id)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err = m.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		if refusal != nil {
			return m.setClosed(d, id, false), nil
		}
		return deletions(d, id), nil
	})
	if err != nil {
		return fmt.Errorf("account %s is locked, but still has its users; close it again, or reopen it: %w", id, err)
	}
	if refusal == nil {
		m.env.Logger.Info("closed a member account", "account", id)
	}
	return refusal
}

func (m *manager) setClosed(d *identity.Directory, id string, closed bool) []*identity.Entity {
	return []*identity.Entity{d.Member(id).Edit(m.now(), func(d *identity.Draft) { d.SetClosed(closed) })}
}

// deletions returns the changes that delete an account's users, roles, policies and keys.
func deletions(d *identity.Directory, id string) (changes []*identity.Entity) {
	for e := range d.In(id).All() {
		if e.Kind() != identity.Settings && !e.Deleted() {
			changes = append(changes, e.Delete())
		}
	}
	return identity.Wrap(id, changes...)
}

func (m *manager) checkNoTables(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	counts, err := m.store.CountTables(ctx, id)
	if err != nil {
		return refusal("ConflictException", "Account %s is not closed, because its tables cannot be counted: %v", id, err)
	}
	for _, region := range slices.Sorted(maps.Keys(counts)) {
		if counts[region] > 0 {
			return refusal("ConstraintViolationException", "Account %s is not closed, because it has tables in region %s. Delete them first.", id, region)
		}
	}
	return nil
}

// reopen undoes the closing of an account. Its users stay deleted, and it gets a new role for the management account.
func (m *manager) reopen(ctx context.Context, id string) error {
	err := m.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		a := d.Member(id)
		if a == nil || !a.Closed {
			return nil, storage.Validationf("there is no closed account %.64q", id)
		}
		changes := m.setClosed(d, id, false)
		if d.In(id).ByName(identity.Role, defaultRole) == nil {
			changes = append(changes, identity.Wrap(id, m.accessRole(d, defaultRole))...)
		}
		return changes, nil
	})
	if err == nil {
		m.store.Announce(ctx)
	}
	return err
}

// problems reports the tables that nobody can use or delete. A restore or a change of the identity store can leave those.
func (m *manager) problems(l *problem.List) {
	state := m.env.Node().Catalog().State()
	if state.IdentityStore != nil && m.store.Cached() == nil {
		return
	}
	tables := map[string][]string{}
	for _, name := range state.TableNames() {
		if id := state.Tables[name].Member(); id != "" {
			if a := m.env.Accounts.Member(id); a == nil || a.Closed {
				tables[id] = append(tables[id], name)
			}
		}
	}
	for id, names := range tables {
		remedy := "Restore the region's users, or share the identity store of a region that has the account."
		if m.env.Accounts.Member(id) != nil {
			remedy = "Run roundtable account reopen " + id + ", and use or delete the tables."
		}
		l.Add(problem.AccountMissing, problem.Subject{Resource: id}, "account %s has tables, but is closed or unknown", id).Tables(names...).Remedy(remedy)
	}
}
