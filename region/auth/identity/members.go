package identity

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Each member account has a Directory of its own. The store has its entities under IDs of the kind Member, which
// releases without accounts exchange but never use. See docs/design/accounts.md.

// memberPrefixLength is that of the kind and the account's ID, which precede an entity's own ID.
const memberPrefixLength = len(Member) + 12

// members indexes the entities of the kind Member.
type members struct {
	// directories has those of accounts without a record too, because an account may arrive in parts.
	directories map[string]*Directory
	// byKey has the directories of open accounts, by the access key IDs and the entity IDs of their keys.
	byKey map[string]*Directory
	size  int
}

// Wrap returns the entities of an account's directory as the store has them. member is empty for the management account.
func Wrap(member string, entities ...*Entity) []*Entity {
	if member == "" {
		return entities
	}
	wrapped := make([]*Entity, len(entities))
	for i, e := range entities {
		s := e.state
		s.ID = string(Member) + member + s.ID
		wrapped[i] = newEntity(s)
	}
	return wrapped
}

// Unwrap is the inverse of Wrap.
func (e *Entity) Unwrap() (member string, _ *Entity) {
	if e.inner == nil {
		return "", e
	}
	return e.state.ID[len(Member):memberPrefixLength], e.inner
}

// innerOf returns nil unless s is an entity of a member account.
func innerOf(s state) *Entity {
	if !strings.HasPrefix(s.ID, string(Member)) || len(s.ID) <= memberPrefixLength+len(User) || strings.HasPrefix(s.ID[memberPrefixLength:], string(Member)) {
		return nil
	}
	s.ID = s.ID[memberPrefixLength:]
	return newEntity(s)
}

// byMember groups entities by their member account, and unwraps them.
func byMember(entities []*Entity) map[string][]*Entity {
	groups := map[string][]*Entity{}
	for _, e := range entities {
		member, inner := e.Unwrap()
		groups[member] = append(groups[member], inner)
	}
	return groups
}

// indexMembers keeps the directories that have not changed, with their caches.
func (d *Directory) indexMembers(wrapped []*Entity, previous *Directory) {
	if len(wrapped) == 0 {
		return
	}
	d.members = members{directories: map[string]*Directory{}, byKey: make(map[string]*Directory, len(previous.members.byKey))}
	for _, e := range wrapped {
		d.members.size += e.size
	}
	for member, entities := range byMember(wrapped) {
		var digest uint64
		for _, e := range entities {
			digest += e.hash
		}
		own := previous.In(member)
		if own.Digest() != digest {
			own = newMemberDirectory(member).With(entities...)
		}
		if d.members.directories[member] = own; own.record == nil || own.record.Closed {
			continue
		}
		for id, key := range own.byAccessKey {
			if d.members.byKey[id] = own; key != nil {
				d.members.byKey[key.ID()] = own
			}
		}
	}
}

func newMemberDirectory(member string) *Directory {
	return NewDirectory(policy.Account{ID: member, Member: true})
}

// In returns the directory of an account, which is empty for an unknown one. member is empty for the management account.
func (d *Directory) In(member string) *Directory {
	if member == "" {
		return d
	}
	if own := d.members.directories[member]; own != nil {
		return own
	}
	return newMemberDirectory(member)
}

// member returns the ID of the directory's account, or "" for the management account.
func (d *Directory) member() string {
	if d.account.Member {
		return d.account.ID
	}
	return ""
}

// QualifiedName returns what operators call a user or role, such as user/alice or 111122223333:user/alice.
func (d *Directory) QualifiedName(e *Entity) string {
	return strings.TrimPrefix(d.member()+":"+e.Kind().String()+"/"+d.Name(e), ":")
}

// Member returns a member account, which may be closed, or nil.
func (d *Directory) Member(id string) *Account {
	if own := d.members.directories[id]; own != nil {
		return own.record
	}
	return nil
}

// HasMembers reports whether any member account has been created.
func (d *Directory) HasMembers() bool { return len(d.members.directories) > 0 }

// Members returns the member accounts, including the closed ones, in order of ID.
func (d *Directory) Members() (all []*Account) {
	for _, id := range slices.Sorted(maps.Keys(d.members.directories)) {
		if a := d.Member(id); a != nil {
			all = append(all, a)
		}
	}
	return all
}

// AccountOf returns an account, for the checks of its policies.
func (d *Directory) AccountOf(member string) policy.Account {
	a := d.In(member).account
	a.Exists = func(id string) bool { return id == d.account.ID || d.Member(id) != nil }
	return a
}

// mergeMembers returns the repairs that Merge makes in the member accounts.
func (d *Directory) mergeMembers(other *Directory) (repairs []*Entity) {
	// The policies outside the store are listed once, for all accounts.
	tested := d.settings(testedID).merge(other.settings(testedID))
	for member, own := range d.members.directories {
		theirs := other.members.directories[member]
		if theirs == nil || own.Digest() == theirs.Digest() {
			continue
		}
		for e := range own.With(tested).Merge(theirs.With(tested)).All() {
			if e.ID() != testedID && e != own.entities[e.ID()] && e != theirs.entities[e.ID()] {
				repairs = append(repairs, Wrap(member, e)...)
			}
		}
	}
	return repairs
}

// memberConflicts is Conflicts for the open member accounts.
func (d *Directory) memberConflicts() (all []string) {
	for _, a := range d.Members() {
		if a.Closed {
			continue
		}
		for _, conflict := range d.In(a.ID).conflicts(newMemberDirectory(a.ID), d.AccountOf(a.ID)) {
			all = append(all, fmt.Sprintf("in account %s, %s", a.ID, conflict))
		}
	}
	return all
}
