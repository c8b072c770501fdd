package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// File has the users and roles of a credentials file, with their policies as text.
type File struct {
	Users, Roles map[string]Definition
	Policies     map[string]jsontext.Value

	// fullAccess is set for an INI file.
	fullAccess bool
	directory  *Directory
}

// Definition is a user or a role in a credentials file.
type Definition struct {
	AccessKeys []AccessKey
	Tags       map[string]string
	// Policies has documents, and names in File.Policies.
	Policies    []jsontext.Value
	Trust       jsontext.Value `json:"AssumeRolePolicyDocument"`
	MaxDuration int            `json:"MaxSessionDuration"`
}

// AccessKey is a key in a credentials file.
type AccessKey struct {
	ID     string `json:"AccessKeyId"`
	Secret string `json:"SecretAccessKey"`
}

// ParseFile reads a JSON credentials file that has been validated.
func ParseFile(text string, account policy.Account) (*File, error) {
	f := new(File)
	if err := json.Unmarshal([]byte(text), f); err != nil {
		return nil, err
	}
	return f.indexed(account), nil
}

// ProfileFile describes an INI credentials file, whose keys have full access.
func ProfileFile(profiles map[string][]AccessKey, account policy.Account) *File {
	f := &File{Users: map[string]Definition{}, fullAccess: true}
	for name, keys := range profiles {
		f.Users[name] = Definition{AccessKeys: keys, Policies: []jsontext.Value{jsontext.Value(allowing("*"))}}
	}
	return f.indexed(account)
}

// Directory returns the file's users, roles and keys as entities, so that the API can list them. Shared
// policies appear as inline ones.
func (f *File) Directory() *Directory { return f.directory }

// Attributes returns the name, tags and policies of a user or role, or nil. They include no key.
func (f *File) Attributes(k Kind, name string) map[string]string {
	if e := f.directory.entities[derivedID(k, "file:"+name)]; e != nil {
		return e.All("")
	}
	return nil
}

func (f *File) indexed(account policy.Account) *File {
	var all []*Entity
	for kind, definitions := range map[Kind]map[string]Definition{User: f.Users, Role: f.Roles} {
		for name, def := range definitions {
			e := newWithID(derivedID(kind, "file:"+name), epoch).Edit(epoch, func(d *Draft) {
				def.describe(d, name, func(shared string) (string, string) { return Inline + shared, Compact(string(f.Policies[shared])) })
			})
			all = append(all, e)
			for _, k := range def.AccessKeys {
				all = append(all, newKey(k.ID, k.Secret, e, epoch))
			}
		}
	}
	f.directory = NewDirectory(account).With(all...)
	return f
}

// describe makes an entity match the definition. attach returns the attribute for a shared policy.
func (def Definition) describe(d *Draft, name string, attach func(shared string) (attribute, value string)) {
	want := map[string]string{Name: name, Path: "/"}
	if d.entity.Kind() == Role {
		want[Trust], want[MaxDuration] = Compact(string(def.Trust)), strconv.Itoa(cmp.Or(def.MaxDuration, 3600))
	}
	for i, p := range def.Policies {
		attribute, value := fmt.Sprint(Inline, "inline-", i+1), Compact(string(p))
		if shared, ok := sharedName(p); ok {
			attribute, value = attach(shared)
		}
		want[attribute] = value
	}
	for key, value := range def.Tags {
		want[d.tagName(key)] = key + "\n" + value
	}
	for _, prefix := range []string{Inline, Attached, tag} {
		for rest := range d.entity.All(prefix) {
			if _, ok := want[prefix+rest]; !ok {
				d.Remove(prefix + rest)
			}
		}
	}
	for _, attribute := range slices.Sorted(maps.Keys(want)) {
		d.Set(attribute, want[attribute])
	}
}

func sharedName(p jsontext.Value) (name string, ok bool) {
	ok = p.Kind() == '"' && json.Unmarshal(p, &name) == nil
	return name, ok
}

// derivedID returns an ID that every node derives alike from a seed.
func derivedID(k Kind, seed string) string {
	sum := sha256.Sum256([]byte(seed))
	return string(k) + base32.StdEncoding.EncodeToString(sum[:])[:17]
}

// Compact removes the white space from valid JSON.
func Compact(document string) string {
	v := jsontext.Value(document)
	if v.Compact() != nil {
		return document
	}
	return string(v)
}
