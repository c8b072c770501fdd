package zeroetl

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/storage"
)

// Disabled is the state of a lost region's integration until Enable. It does not use the warehouse.
const Disabled State = "DISABLED"

// Restore stores a lost region's integration for its restored table, disabled. It keeps the ID that
// owns the target, so that Enable can take the target over. It is idempotent.
// interval is its refresh interval.
func (s *Service) Restore(ctx context.Context, t *catalog.Table, name, warehouse string, target sqldb.Table, interval time.Duration) error {
	// The names go into SQL, and the store that they come from may not be authenticated.
	target, err := sqldb.NewTable(target.Owner, target.Schema, target.Name, &t.Table)
	if err != nil || !idPattern.MatchString(target.Owner) || !namePattern.MatchString(name) {
		return storage.Validationf("the record of integration %q is invalid", name)
	}
	if err := checkInterval(interval); err != nil {
		return err
	}
	all, err := s.list(ctx)
	if err != nil {
		return err
	}
	restored := &Integration{
		Name: name, Table: t.Name, TableID: t.ID, Warehouse: warehouse, Target: target, Created: s.now().UTC(), Status: Status{State: Disabled},
		RefreshSeconds: int64(interval / time.Second),
	}
	_, err = s.env.System.Update(ctx, space, name, func(r *systable.Record) error {
		if r.Revision == 0 && len(all) >= MaxIntegrations {
			return storage.Validationf("the region has reached the limit of %d integrations", MaxIntegrations)
		}
		if r.Revision != 0 {
			old, err := decode[Integration](r.Value)
			if err != nil || old.id() == restored.id() && old.TableID == t.ID {
				return err
			}
			if old.id() != restored.id() || old.State != Disabled {
				return storage.Validationf("integration %q already exists", name)
			}
		}
		r.Value = encode(restored)
		return nil
	})
	return err
}

var idPattern = regexp.MustCompile(`^i[a-z2-7]{16}$`)

// Enable starts a disabled integration, which then reloads its target. authorize is as for Create.
func (s *Service) Enable(ctx context.Context, name string, authorize func(*catalog.Table) error) (*Description, error) {
	i, err := s.get(ctx, name)
	if err != nil {
		return nil, err
	}
	state, err := s.catalog(ctx)
	if err != nil {
		return nil, err
	}
	t, ok := state.TableByID(i.TableID)
	if !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "table %q has been deleted", i.Table)
	}
	if err := cmp.Or(authorize(t), s.checkArchived(t)); err != nil {
		return nil, err
	}
	err = s.withTarget(ctx, i, requestTimeout, func(ctx context.Context, target Target) error {
		_, err := target.State(ctx)
		if errors.Is(err, sqldb.ErrUnclaimed) && i.State == Disabled {
			return target.Claim(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	i, err = s.update(ctx, i, func(i *Integration) error {
		if i.State != Disabled {
			return storage.Validationf("integration %q is %s, not %s", name, i.State, Disabled)
		}
		i.Status = Status{State: Loading, Archive: s.archiveOf(t)}
		i.Created, i.Node, i.LeaseExpires = s.now().UTC(), s.env.Node().ID(), s.now().Add(lease)
		return nil
	})
	if err != nil {
		return nil, err
	}
	loop.Signal(s.wake)
	return new(i.describe(s.now())), nil
}
