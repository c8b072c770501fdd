package iam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
)

// restoredPrefix and the name of a lost region's store are a key of metaSpace once its restore has begun.
const restoredPrefix = "restored/"

// backup is a stored format, a part of archive.Resources.
type backup struct {
	Store    catalog.IdentityStore `json:"store"`
	Entities []*identity.Entity    `json:"entities"`
}

// encodedBackup saves encoding an unchanged store again.
type encodedBackup struct {
	store     *catalog.IdentityStore
	directory *identity.Directory
	encoded   []byte
}

// save returns nil if the region has no stored identities.
func (s *Service) save(ctx context.Context) ([]byte, error) {
	record := s.record()
	if record == nil {
		return nil, nil
	}
	d, err := s.store.read(ctx)
	if err != nil {
		return nil, err
	}
	if record.Disabled && !d.Disabled(s.env.Region) && s.revisesMerges() { // the store may not be writable
		d = d.With(d.SetDisabled(s.env.Region, true, s.env.Node().Now()))
	}
	if d.Size() == 0 {
		return nil, nil
	}
	if last := s.backup.Load(); last != nil && last.directory == d && last.store == record {
		return last.encoded, nil
	}
	byID := func(a, b *identity.Entity) int { return strings.Compare(a.ID(), b.ID()) }
	store := catalog.IdentityStore{Name: record.Name, Disabled: record.Disabled || d.Disabled(s.env.Region)}
	encoded, err := json.Marshal(backup{Store: store, Entities: slices.SortedFunc(d.All(), byID)})
	if err == nil {
		s.backup.Store(&encodedBackup{record, d, encoded})
	}
	return encoded, err
}

// restore merges a lost region's identities into the store. Whatever has been changed or revoked since stays so.
func (s *Service) restore(ctx context.Context, encoded []byte) (regionrestore.State, string, error) {
	var lost backup
	if json.Unmarshal(encoded, &lost) != nil || slices.Contains(lost.Entities, nil) {
		return regionrestore.Failed, "their backup is damaged", nil
	}
	theirs := identity.NewDirectory(s.store.account).With(lost.Entities...)
	for _, wrapped := range lost.Entities {
		member, e := wrapped.Unwrap()
		if err := e.Check(theirs.AccountOf(member)); err != nil && !e.Deleted() {
			return regionrestore.Failed, fmt.Sprintf("%s %s: %v", e.Kind(), e.Get(identity.Name), err), nil
		}
	}
	if err := s.createRecord(ctx, lost.Store); err != nil {
		return regionrestore.Failed, "", err
	}
	d, err := s.store.read(ctx)
	if err != nil {
		return regionrestore.Failed, "", err
	}
	empty := len(countByKind(d)) == 0
	note := fmt.Sprintf("%d users, %d roles", countOf(lost.Entities, identity.User), countOf(lost.Entities, identity.Role))
	if n := len(theirs.Members()); n > 0 {
		note += fmt.Sprintf(", %d member accounts", n)
	}
	if s.record().Name != lost.Store.Name {
		remedy := "roundtable iam enable --yes --rename --store " + lost.Store.Name
		if ok, err := s.beginForeignRestore(ctx, lost.Store.Name, empty); err != nil {
			return regionrestore.Failed, "", err
		} else if !ok {
			return regionrestore.Failed, "this region has users of its own. To add the lost ones, run " + remedy + " and restore again", nil
		}
		note += ". To share them with the lost region's surviving regions, run " + remedy
	}
	if empty && lost.Store.Disabled { // an operator had locked these users out
		if err := s.setDisabled(ctx); err != nil {
			return regionrestore.Failed, "", err
		}
	}
	if err := s.exchanger.merge(ctx, theirs); err != nil {
		return regionrestore.Failed, "", err
	}
	if _, enabled := s.current(); enabled && lost.Store.Disabled {
		note += ". The lost region had disabled them, but they work here: see roundtable iam disable"
	} else if !enabled {
		return regionrestore.Disabled, note + ". They work after roundtable iam enable", nil
	}
	return regionrestore.Restored, note, nil
}

// beginForeignRestore reports whether another store's entities may be restored: only into an empty store, so that
// the users of one deployment do not get access to another by mistake.
func (s *Service) beginForeignRestore(ctx context.Context, store string, empty bool) (bool, error) {
	if _, err := s.env.System.Get(ctx, metaSpace, restoredPrefix+store); !errors.Is(err, systable.ErrNotFound) {
		return err == nil, err
	}
	if !empty {
		return false, nil
	}
	return true, s.env.System.Put(ctx, metaSpace, systable.Record{Key: restoredPrefix + store})
}

func countOf(entities []*identity.Entity, k identity.Kind) (n int) {
	for _, e := range entities {
		if e.Kind() == k && !e.Deleted() {
			n++
		}
	}
	return n
}
