package identity

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Credential is a stored key that may sign requests.
type Credential struct {
	Secret    string
	Principal *policy.Principal
}

// Credential returns a usable key of any open account, or nil.
func (d *Directory) Credential(accessKeyID string) *Credential {
	key := d.byAccessKey[accessKeyID]
	if key == nil {
		if member := d.members.byKey[accessKeyID]; member != nil {
			return member.Credential(accessKeyID)
		}
		return nil
	}
	cached, ok := d.credentials.Load(key)
	if !ok {
		cached, _ = d.credentials.LoadOrStore(key, d.compileKey(key))
	}
	c, _ := cached.(*Credential)
	return c
}

func (d *Directory) compileKey(key *Entity) *Credential {
	user := d.entities[key.Get(Owner)]
	if user == nil || !key.Active() {
		return nil
	}
	p, err := d.Principal(user)
	if err != nil {
		return nil
	}
	p.User, p.Key, p.Origin = user.Get(Name), key.Get(AccessKeyID), key.origin()
	return &Credential{Secret: key.Get(Secret), Principal: p}
}

// Origin returns the stored key with a policy.Principal.Origin, or nil if it has been revoked since.
func (d *Directory) Origin(origin string) *Credential {
	id, _, _ := strings.Cut(origin, "/")
	if member := d.members.byKey[id]; member != nil {
		return member.Origin(origin)
	}
	if key := d.entities[id]; key != nil {
		if c := d.Credential(key.Get(AccessKeyID)); c != nil && c.Principal.Origin == origin {
			return c
		}
	}
	return nil
}

// Revoked reports whether the key with a Fingerprint has ever been deleted or deactivated. An activation counts
// only for the stored key, because it must not revive the sessions that the key started from a credentials file.
func (d *Directory) Revoked(fingerprint string) bool {
	key := d.entities[fingerprint]
	return key != nil && (key.Deleted() || key.deactivations() != 0)
}

// Principal returns the permissions of a user or a role. After an error it has none, because a Deny may be missing.
func (d *Directory) Principal(e *Entity) (*policy.Principal, error) {
	managed, complete := d.Policies(e)
	switch {
	case d.displaced[e.ID()]:
		return nil, errors.New("another region gave its name to another first")
	case e.Conflicted():
		return nil, errors.New("two regions changed it concurrently")
	case !complete:
		return nil, errors.New("one of its managed policies is not known in this region")
	}
	p := &policy.Principal{ARN: d.ARN(e), Member: d.member(), Tags: map[string]string{}, Stored: d.describeStored(e)}
	if !e.Has(imported) { // aws:userid must not change with an import
		p.ID = e.ID()
	}
	for key, value := range e.Tags() {
		p.Tags[strings.ToLower(key)] = value
	}
	for _, source := range append(managed, e) {
		if err := source.parse(d.account); err != nil {
			return nil, err
		}
		p.Policies = append(p.Policies, source.parsed.documents...)
	}
	return p, nil
}

// Trust returns the trust policy and the longest session of a role for which Principal has succeeded.
func (e *Entity) Trust() (*policy.Document, time.Duration) {
	seconds, _ := strconv.Atoi(e.Get(MaxDuration))
	return e.parsed.trust, time.Duration(seconds) * time.Second
}

func (e *Entity) parse(account policy.Account) error {
	p := &e.parsed
	p.Do(func() { p.documents, p.trust, p.err = e.documents(account.Resolve) })
	return p.err
}

// documents parses the entity's own policies.
func (e *Entity) documents(resolve func(*policy.Document) *policy.Document) (all []*policy.Document, trust *policy.Document, err error) {
	texts := e.All(Inline)
	if e.Kind() == Policy {
		texts[e.Get(Name)] = e.DefaultVersion().Document
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		d, err := policy.Parse([]byte(texts[name]))
		if err != nil {
			return nil, nil, fmt.Errorf("policy %s: %w", name, err)
		}
		all = append(all, resolve(d))
	}
	if e.Kind() == Role {
		if trust, _, err = e.BoundTrust(); err != nil {
			return nil, nil, fmt.Errorf("trust policy: %w", err)
		}
	}
	return all, resolve(trust), nil
}

// ParseTrust parses the trust policy of a role.
func ParseTrust(text string) (*policy.Document, error) {
	var t policy.Trust
	return &t.Document, policy.Unmarshal([]byte(text), &t)
}

// Check returns an error if one of the entity's own policies cannot be parsed, or is weaker than it reads.
func (e *Entity) Check(account policy.Account) error {
	e.checked.Do(func() {
		var weaker error
		_, _, err := e.documents(func(d *policy.Document) *policy.Document {
			if d != nil && weaker == nil {
				weaker = account.Check(d)
			}
			return d
		})
		e.checked.err = errors.Join(err, weaker)
	})
	return e.checked.err
}

// checkSpelling is not part of Check, because a backup of release 1.0 with a misspelt Deny must still be restored.
func (e *Entity) checkSpelling(account policy.Account) error {
	err := e.parse(account)
	for _, d := range append(slices.Clip(e.parsed.documents), e.parsed.trust) {
		if err == nil && d != nil {
			err = d.CheckSpelling()
		}
	}
	return err
}

// Conflicts describes, in order, the stored entities that need an operator's attention.
func (d *Directory) Conflicts(file *File) []string {
	return append(d.conflicts(file.directory, d.AccountOf("")), d.memberConflicts()...)
}

func (d *Directory) conflicts(file *Directory, account policy.Account) (all []string) {
	for _, e := range d.byName {
		if conflict := d.conflict(e, file, account); conflict != "" {
			all = append(all, fmt.Sprintf("%s %s %s", e.Kind(), d.Name(e), conflict))
		}
	}
	for id, key := range d.byAccessKey {
		if key == nil {
			all = append(all, fmt.Sprintf("access key %s was imported with different secrets, so none works. Delete it", id))
		}
	}
	slices.Sort(all)
	return all
}

func (d *Directory) conflict(e *Entity, file *Directory, account policy.Account) string {
	if d.displaced[e.ID()] {
		return fmt.Sprintf("lost the name %s to one that another region created concurrently. Rename or delete it", e.Get(Name))
	}
	if e.Conflicted() {
		return fmt.Sprintf("has no access, because two regions changed it or its policies concurrently, and the result may allow more than they meant to. "+
			"Check its policies, tags and path, and run roundtable iam resolve %s", d.QualifiedName(e))
	}
	if _, complete := d.Policies(e); !complete {
		return "has no access, because one of its managed policies is not known here. Upgrade this region, or wait for the others"
	}
	if err := cmp.Or(e.Check(account), e.checkSpelling(account)); err != nil {
		return "has a faulty policy: " + err.Error()
	}
	defined := file.ByName(e.Kind(), e.Get(Name))
	if defined != nil && file.definition(defined, "") != d.definition(e, "") {
		return "is hidden by the credentials file, which has other keys or policies for it. The stored ones apply once it leaves the file. " +
			"If you have edited the file, import it again first"
	}
	return ""
}
