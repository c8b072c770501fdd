package identity

import (
	"crypto/sha256"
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

var isPolicyName = regexp.MustCompile(`^[\w+=,.@-]{1,128}$`).MatchString

// epoch is the time of the attributes of a first import, so that any change through the API beats them.
var epoch = time.Unix(0, 0)

var errCase = errors.New("the file has another whose name differs only in case, which IAM does not allow")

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
	region  string
	now     time.Time
	changes []*Entity
	// policies has the IDs of the shared policies so far, by name.
	policies map[string]string
	result   Imported
}

// Import returns the changes that copy the file's roles, and its users other than keep, into a directory. It never
// undoes a change that was made through the API, even one that this region does not know of yet. It only replaces
// what this region has imported earlier, if the file has changed since and the copy has not.
func (f *File) Import(into *Directory, region string, keep []string, now time.Time) ([]*Entity, Imported, error) {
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
	im := importer{file: f, into: into, region: region, now: now, policies: map[string]string{}}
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

// definition returns a hash of what a user or role may do and how it signs in, whether its policies are inline or
// managed. keyAttribute is what identifies a key, or "" for its fingerprint.
func (d *Directory) definition(e *Entity, keyAttribute string) string {
	documents := slices.Collect(maps.Values(e.All(Inline)))
	managed, _ := d.Policies(e)
	for _, p := range managed {
		documents = append(documents, p.DefaultVersion().Document)
	}
	var keys []string
	for _, key := range d.Keys(e) {
		if keyAttribute != "" {
			keys = append(keys, key.Get(keyAttribute))
		} else if key.Active() {
			keys = append(keys, key.ID())
		}
	}
	slices.Sort(documents)
	slices.Sort(keys)
	text := fmt.Appendf(nil, "%q %q %q %q %q %q %q", e.Get(Name), e.Get(Path), e.Get(Trust), e.Get(MaxDuration), e.Tags(), documents, keys)
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}

func (im *importer) add(k Kind, name string, def Definition, names *[]string) error {
	file := im.file.directory
	defined := file.ByName(k, name)
	if file.Displaced(defined) != nil {
		return errCase
	}
	// Regions that import the same definition derive the same ID. It is public, so it must not depend on a secret.
	id, wanted := derivedID(k, "import:"+file.definition(defined, AccessKeyID)), file.definition(defined, "")
	// A deleted entity records that the name has been imported, with whatever definition.
	record := newEntity(state{ID: derivedID(k, "imported:"+strings.ToLower(name)), Deleted: true})
	stored := im.into.ByName(k, name)
	if stored == nil && (im.into.entities[record.ID()] != nil || im.into.entities[id] != nil) {
		im.warn("%s %s was imported before, and has been deleted or renamed since. It is left out", k, name)
		return nil
	}
	*names, im.changes = append(*names, name), append(im.changes, record)
	if stored == nil {
		return im.store(newWithID(id, im.now), epoch, name, def, wanted)
	}
	switch source, region, _ := strings.Cut(stored.Get(imported), " "); {
	case source == wanted:
		if im.into.definition(stored, "") != wanted {
			im.warn("%s %s was imported before, and keeps any changes that the IAM API has made since", k, name)
		}
		return im.addKeys(stored, def.AccessKeys) // they are missing if that import was interrupted
	case source == "":
		return errors.New("one of that name was created with the IAM API. Rename the one in the file")
	case region != im.region:
		return fmt.Errorf("region %s has imported another of that name. Leave it out with --keep, or rename it", region)
	case source != im.into.definition(stored, ""):
		return errors.New("it has changed both in the file and through the IAM API since its import. Remove it from the file, and change it with the API")
	}
	for _, key := range im.into.Keys(stored) {
		if file.ByID(key.ID()) == nil {
			im.changes = append(im.changes, key.Delete())
			im.warn("the stored key %s of user %s is not in the file, and is deleted", key.Get(AccessKeyID), name)
		}
	}
	return im.store(stored, im.now, name, def, wanted)
}

// store makes an entity match a definition.
func (im *importer) store(e *Entity, at time.Time, name string, def Definition, source string) error {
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
	e = e.Edit(at, func(d *Draft) {
		d.Set(imported, source+" "+im.region)
		d.keepFirstName("/" + name)
		def.describe(d, name, func(shared string) (string, string) { return Attached + im.policies[shared], "" })
	})
	if err := e.Check(im.into.account); err != nil {
		return err
	}
	im.changes = append(im.changes, e)
	return im.addKeys(e, def.AccessKeys)
}

func (im *importer) addPolicy(name string) error {
	if !isPolicyName(name) {
		return errors.New("the name of a managed policy must have 1 to 128 characters: letters, digits and _+=,.@-")
	}
	if slices.ContainsFunc(im.result.Policies, func(other string) bool { return strings.EqualFold(other, name) }) {
		return errCase
	}
	e, document := im.into.ByName(Policy, name), Compact(string(im.file.Policies[name]))
	for n := 0; e == nil; n++ { // a policy gives nobody access, so a deleted one may be imported again
		if id := derivedID(Policy, fmt.Sprint("import:", n, ":", name, ":", document)); im.into.entities[id] == nil {
			e = newWithID(id, im.now).Edit(epoch, func(d *Draft) {
				d.Set(Name, name)
				d.Set(Path, "/")
				d.SetDefault(d.AddVersion(document))
			})
		}
	}
	if e.DefaultVersion().Document != document {
		return errors.New("a managed policy of that name has another document. Rename the one in the file")
	}
	im.changes, im.policies[name], im.result.Policies = append(im.changes, e), e.ID(), append(im.result.Policies, name)
	return e.Check(im.into.account)
}

func (im *importer) addKeys(user *Entity, keys []AccessKey) error {
	for _, k := range keys {
		key := newKey(k.ID, k.Secret, user, im.now)
		if other, taken := im.into.byAccessKey[k.ID]; taken && (other == nil || other.Get(Owner) != user.ID()) {
			return fmt.Errorf("another stored user has the access key ID %s", k.ID)
		}
		switch stored := im.into.entities[key.ID()]; {
		case stored == nil:
			im.changes = append(im.changes, key)
		case !stored.Active() || stored.Get(Owner) != user.ID():
			im.warn("the key %s of user %s was revoked, and stays so", k.ID, user.Get(Name))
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
