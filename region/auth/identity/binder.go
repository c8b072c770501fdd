package identity

import (
	"cmp"
	"fmt"
	"maps"
	"path"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Binder translates between the names in policies and the IDs of users and roles. It is not safe for concurrent use.
// See docs/design/identities.md.
type Binder struct {
	stored, file *Directory
	// renamed has the renamed users by the resource part of their first ARN, once it has been needed.
	renamed map[string]*Entity
}

// NewBinder returns a Binder for an identity store and the directory of a credentials file.
func NewBinder(stored, file *Directory) *Binder { return &Binder{stored: stored, file: file} }

// UnknownPrincipalError says that no user or role has an ARN.
type UnknownPrincipalError struct{ ARN string }

func (e UnknownPrincipalError) Error() string {
	return fmt.Sprintf(`"AWS":%q. No such user or role exists. Create it first, correct the ARN's path and case, or remove it`, e.ARN)
}

func kindOf(n policy.Name) Kind {
	if n.IsRole {
		return Role
	}
	return User
}

// holder returns the user or role that has exactly the name's ARN, or nil. A session's ARN has no path.
func (d *Directory) holder(n policy.Name) *Entity {
	e := d.ByName(kindOf(n), n.Name)
	if e == nil || d.Name(e) != n.Name || n.Session == "" && d.resource(e) != n.Key {
		return nil
	}
	return e
}

// InFile reports whether the credentials file has the user or role. It may have names that differ only in case.
func (b *Binder) InFile(n policy.Name) bool {
	return b.file.entities[fileID(n)] != nil && (n.Session != "" || n.Key == kindOf(n).String()+"/"+n.Name)
}

// fileID is the ID that the IAM API shows for the credentials file's user or role of that name.
func fileID(n policy.Name) string { return derivedID(kindOf(n), "file:"+n.Name) }

// formerHolder returns a user who had the name's ARN first and has been renamed, or nil. It prefers an imported one.
func (b *Binder) formerHolder(n policy.Name) *Entity {
	if b.renamed == nil {
		b.renamed = map[string]*Entity{}
		for e := range b.stored.All() {
			if !e.Has(firstName) || e.Get(firstName) == e.Get(Path)+e.Get(Name) {
				continue
			}
			first := b.stored.firstResource(e)
			if other := b.renamed[first]; other == nil || !other.Has(imported) && (e.Has(imported) || e.ID() < other.ID()) {
				b.renamed[first] = e
			}
		}
	}
	return b.renamed[n.Key]
}

// bind returns the binding of a name, and whether anybody has that name now.
func (b *Binder) bind(n policy.Name) (_ policy.Binding, exists bool) {
	if e := b.stored.holder(n); e != nil {
		// Other nodes may still have an imported one in their files.
		if copied := e.Has(imported) && b.stored.firstResource(e) == b.stored.resource(e); copied || !b.InFile(n) {
			return policy.Binding{ID: e.ID(), File: copied}, true
		}
	}
	if !b.InFile(n) {
		return policy.Binding{}, false
	}
	if hidden := b.stored.ByName(kindOf(n), n.Name); hidden != nil {
		return policy.Binding{Denied: hidden.ID()}, true
	}
	return policy.Binding{}, true
}

// Bind returns the bindings of a policy that is being saved. Its error is an UnknownPrincipalError.
func (b *Binder) Bind(names []policy.Name) (policy.Bindings, error) {
	all := policy.Bindings{}
	for _, n := range names {
		binding, exists := b.bind(n)
		if !exists {
			return nil, UnknownPrincipalError{n.ARN}
		}
		if former := b.formerHolder(n); binding.ID == "" && former != nil && former.Has(imported) {
			binding.ID, binding.File = fileID(n), true // the copy of an earlier user of the file is not meant
		}
		all[n.Key] = binding
	}
	return all, nil
}

// Complete adds the bindings that a stored policy lacks, and returns nil if it has added none. A name that nobody has
// is bound only if final is set: no stored user or role gets its Allows afterwards.
func (b *Binder) Complete(names []policy.Name, bindings policy.Bindings, final bool) policy.Bindings {
	added := policy.Bindings{}
	for _, n := range names {
		if _, bound := bindings[n.Key]; bound {
			continue
		}
		binding, exists := b.bind(n)
		if former := b.formerHolder(n); former != nil { // a restored policy may be older than the rename
			binding.Denied = cmp.Or(binding.Denied, former.ID())
		}
		if exists || final {
			added[n.Key] = binding
		}
	}
	if len(added) == 0 {
		return nil
	}
	maps.Copy(added, bindings)
	return added
}

// FollowRenames records the current names of the users that a policy denies, and returns nil if it has them already.
func (b *Binder) FollowRenames(names []policy.Name, bindings policy.Bindings) (changed policy.Bindings) {
	for _, n := range names {
		binding, bound := bindings[n.Key]
		if !bound || !n.Denied || n.IsRole {
			continue
		}
		e := cmp.Or(b.stored.entities[binding.ID], b.stored.entities[binding.Denied])
		if e == nil && binding.ID == "" {
			e = b.formerHolder(n)
		}
		if e == nil || e.Deleted() || b.stored.resource(e) == cmp.Or(binding.Renamed, n.Key) {
			continue
		}
		if changed == nil {
			changed = maps.Clone(bindings)
		}
		binding.Renamed = b.stored.resource(e)
		changed[n.Key] = binding
	}
	return changed
}

// Current returns what a policy shows for one of its names, and whether that still means anybody. It is the current
// ARN of the user or role, or else an ID.
func (b *Binder) Current(n policy.Name, bindings policy.Bindings) (shown string, exists bool) {
	binding, bound := bindings[n.Key]
	holder, inFile := b.stored.holder(n), b.InFile(n)
	if !bound && (holder != nil || inFile) || inFile && (binding.ID == "" || binding.File) {
		return n.ARN, true
	}
	if e := b.meant(n, binding, holder); e != nil && !e.Deleted() {
		if n.IsRole { // it cannot be renamed
			return n.ARN, true
		}
		return arn.IAM(n.Account, b.stored.resource(e)), true
	}
	switch id := cmp.Or(binding.ID, fileID(n)); {
	case inFile && !n.Allowed:
		return n.ARN, true
	case binding.ID == "" && holder == nil: // nobody can be mistaken for it
		return n.ARN, false
	case n.Session != "":
		return id + ":" + n.Session, false
	default:
		return id, false
	}
}

// meant returns a stored user or role to which all statements with a name apply, or nil. It follows the rules by which
// package policy matches a caller.
func (b *Binder) meant(n policy.Name, binding policy.Binding, holder *Entity) *Entity {
	if e := b.stored.entities[binding.ID]; e != nil {
		return e
	}
	former := b.formerHolder(n)
	if !n.Allowed {
		renamed := b.stored.holder(policy.Name{Key: binding.Renamed, Name: path.Base(binding.Renamed)})
		if binding.ID != "" && renamed != nil { // the policy showed this name in the deployment that it came from
			return renamed
		}
		return cmp.Or(holder, former, b.stored.entities[binding.Denied], renamed)
	}
	for _, e := range []*Entity{holder, former} {
		if binding.ID == "" && e != nil && e.Has(imported) && (n.IsRole || b.stored.firstResource(e) == n.Key) {
			return e
		}
	}
	return nil
}

// Show returns a policy's text as a caller reads it. It is unchanged unless a user or role has been renamed or deleted.
func (b *Binder) Show(p policy.Bound, names []policy.Name) (string, error) {
	replacements := map[string]string{}
	for _, n := range names {
		if shown, _ := b.Current(n, p.Bindings); shown != n.ARN && len(p.Bindings) > 0 {
			replacements[n.ARN] = shown
		}
	}
	return policy.ReplacePrincipals(p.Text, replacements)
}
