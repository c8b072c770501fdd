package identity

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// minAccessKeyID is the shortest ID that AWS's clients send to IAM.
const minAccessKeyID = 16

var (
	isPolicyName = regexp.MustCompile(`^[\w+=,.@-]{1,128}$`).MatchString
	// IsTagKey and IsTagValue apply IAM's rules.
	IsTagKey   = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]{1,128}$`).MatchString
	IsTagValue = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]{0,256}$`).MatchString
)

// Imported describes an import. It has no secrets.
type Imported struct {
	Users    []string `json:"users"`
	Roles    []string `json:"roles"`
	Policies []string `json:"policies"`
	// Kept are the users that stay in the file only.
	Kept     []string `json:"kept"`
	Warnings []string `json:"warnings,omitempty"`
}

type importer struct {
	file    *File
	into    *Directory
	now     time.Time
	changes []*Entity
	// policies has the IDs of the shared policies so far, by name.
	policies map[string]string
	result   Imported
}

// Import returns the changes that copy the file's roles, and its users other than keep, into a directory. What
// an earlier import stored is made to match the file, but a revoked key stays revoked.
func (f *File) Import(into *Directory, keep []string, now time.Time) ([]*Entity, Imported, error) {
	if f.fullAccess {
		return nil, Imported{}, errors.New("only a JSON credentials file can be imported. Create users with the IAM API instead")
	}
	if len(keep) == 0 {
		return nil, Imported{}, errors.New("at least one user must stay in the credentials file: name it with --keep")
	}
	for _, name := range keep {
		if _, ok := f.Users[name]; !ok {
			return nil, Imported{}, fmt.Errorf("the credentials file has no user %q to keep: name one with --keep", name)
		}
	}
	im := importer{file: f, into: into, now: now, policies: map[string]string{}}
	im.result = Imported{Users: []string{}, Roles: []string{}, Policies: []string{}, Kept: keep}
	for _, name := range slices.Sorted(maps.Keys(f.Users)) {
		if !slices.Contains(keep, name) {
			if err := im.add(User, name, f.Users[name], &im.result.Users); err != nil {
				return nil, Imported{}, fmt.Errorf("user %s: %w", name, err)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Roles)) {
		if err := im.add(Role, name, f.Roles[name], &im.result.Roles); err != nil {
			return nil, Imported{}, fmt.Errorf("role %s: %w", name, err)
		}
	}
	changes := into.Changes(im.changes)
	return changes, im.result, into.CheckLimits(changes)
}

func (im *importer) add(k Kind, name string, def Definition, names *[]string) error {
	if defined := im.file.directory.ByName(k, name); im.file.directory.Displaced(defined) != nil {
		return errors.New("the file has another whose name differs only in case, which IAM does not allow")
	}
	for key, value := range def.Tags {
		if !IsTagKey(key) || !IsTagValue(value) {
			return fmt.Errorf("tag %q is too long, or has a character that IAM does not allow", key)
		}
	}
	for _, p := range def.Policies {
		if shared, ok := sharedName(p); ok && im.policies[shared] == "" {
			if err := im.addPolicy(shared); err != nil {
				return fmt.Errorf("policy %s: %w", shared, err)
			}
		}
	}
	e := im.find(k, name)
	if !e.Has(imported) {
		return errors.New("one of that name was created with the IAM API. Rename the one in the file")
	}
	e = e.Edit(im.now, func(d *Draft) {
		def.describe(d, name, func(shared string) (string, string) { return Attached + im.policies[shared], "" })
	})
	if err := e.Check(im.into.account); err != nil {
		return err
	}
	im.changes, *names = append(im.changes, e), append(*names, name)
	return im.addKeys(e, def.AccessKeys)
}

// find returns the stored entity with a name, or a new one. Regions that import the same file derive the same ID.
func (im *importer) find(k Kind, name string) *Entity {
	if e := im.into.ByName(k, name); e != nil {
		return e
	}
	for n := 0; ; n++ {
		if id := derivedID(k, fmt.Sprint("import:", n, ":", name)); im.into.entities[id] == nil {
			return newWithID(id, im.now).Edit(im.now, func(d *Draft) { d.Set(imported, "") })
		}
	}
}

func (im *importer) addPolicy(name string) error {
	if !isPolicyName(name) {
		return errors.New("the name of a managed policy must have 1 to 128 characters: letters, digits and _+=,.@-")
	}
	if slices.ContainsFunc(im.result.Policies, func(other string) bool { return strings.EqualFold(other, name) }) {
		return errors.New("the file has another whose name differs only in case, which IAM does not allow")
	}
	e, document := im.find(Policy, name), Compact(string(im.file.Policies[name]))
	if !e.Has(Name) {
		e = e.Edit(im.now, func(d *Draft) {
			d.Set(Name, name)
			d.Set(Path, "/")
			d.SetDefault(d.AddVersion(document))
		})
	}
	if e.DefaultVersion().Document != document {
		return errors.New("a managed policy of that name has another document. Change one of them, or rename the one in the file")
	}
	im.changes, im.policies[name], im.result.Policies = append(im.changes, e), e.ID(), append(im.result.Policies, name)
	return e.Check(im.into.account)
}

func (im *importer) addKeys(user *Entity, keys []AccessKey) error {
	for _, stored := range im.into.Keys(user) {
		if im.file.directory.ByID(stored.ID()) == nil {
			im.changes = append(im.changes, stored.Delete())
			im.warn("the stored key %s of user %s is not in the file, and is deleted", stored.Get(AccessKeyID), user.Get(Name))
		}
	}
	for _, k := range keys {
		key := newKey(k.ID, k.Secret, user, im.now)
		if other, taken := im.into.byAccessKey[k.ID]; taken && (other == nil || other.Get(Owner) != user.ID()) {
			return fmt.Errorf("another stored user has the access key ID %s", k.ID)
		}
		switch {
		case im.into.Revoked(key.ID()):
			im.warn("the key %s of user %s was revoked, and stays so", k.ID, user.Get(Name))
		case !slices.ContainsFunc(im.into.Keys(user), func(stored *Entity) bool { return stored.ID() == key.ID() }):
			im.changes = append(im.changes, key)
		}
		if len(k.ID) < minAccessKeyID {
			im.warn("the key ID %s of user %s is too short for AWS's clients to name it. Revoke it in the console", k.ID, user.Get(Name))
		}
	}
	return nil
}

func (im *importer) warn(format string, args ...any) {
	im.result.Warnings = append(im.result.Warnings, fmt.Sprintf(format, args...))
}
