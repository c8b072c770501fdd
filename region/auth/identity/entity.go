// Package identity is the model of stored users, roles, policies and access keys.
//
// Each is an Entity. Two states of an entity merge in any order to the same result, so regions need no
// coordinator. A Directory is an immutable set of entities, from which requests are authenticated. The
// package does no I/O. See docs/design/identities.md.
package identity

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Kind is the type of an entity, and the prefix of its ID.
type Kind string

// The kinds. Entities of any other kind are stored and exchanged, but not used.
const (
	User   Kind = "AIDA"
	Role   Kind = "AROA"
	Policy Kind = "ANPA"
	Key    Kind = "AKEY"
	// Settings is not part of the IAM API.
	Settings Kind = "ASET"
	// Member is that of all entities of member accounts, as the store has them.
	Member Kind = "ACCT"
)

// String returns the word for the kind in ARNs and messages.
func (k Kind) String() string {
	return map[Kind]string{User: "user", Role: "role", Policy: "policy", Key: "access key"}[k]
}

// The names of attributes. They are a stored format.
const (
	Name        = "name"
	Path        = "path"
	Description = "description"
	// Trust and MaxDuration, in seconds, belong to a role.
	Trust       = "trust"
	MaxDuration = "max-duration"
	// Inline is followed by the name of an inline policy, and Attached by the ID of a managed one.
	Inline   = "inline/"
	Attached = "attached/"

	created = "created"
	// imported has a hash of the definition in a credentials file, a space, and the region that imported it.
	imported = "imported"
	tag      = "tag/"
)

// attribute is a last-writer-wins register.
type attribute struct {
	Value string `json:"v,omitempty"`
	// Version has the time of the write in microseconds in its low bits, unless the attribute already had a later one.
	// Its high bits are the generation, which counts the removals that the write follows.
	Version int64 `json:"t"`
	Removed bool  `json:"x,omitempty"`
}

// generation is the unit of a version's high bits. The time fits below it until the year 2112.
const generation = 1 << 52

// nextGeneration returns a version that beats all of v's generation. After 2,046 generations, only the time counts.
func nextGeneration(v int64) int64 {
	if v/generation >= math.MaxInt64/generation-1 {
		return v
	}
	return v + generation
}

func (a attribute) beats(b attribute) bool {
	if a.Version == b.Version && a.Removed != b.Removed {
		return a.Removed
	}
	return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.Value, b.Value)) > 0
}

// state is the stored and exchanged form of an entity.
type state struct {
	ID string `json:"id"`
	// Deleted is permanent, and beats any other change. IDs are never reused.
	Deleted    bool                 `json:"deleted,omitempty"`
	Attributes map[string]attribute `json:"attributes,omitempty"`
}

// Entity is one state of a user, a role, a managed policy or an access key. It is immutable.
type Entity struct {
	state state
	hash  uint64
	size  int
	// inner is set for the kind Member: see Unwrap.
	inner *Entity

	// An entity is used in one account only, so its policies are parsed and checked once.
	parsed struct {
		sync.Once
		documents []*policy.Document
		trust     *policy.Document
		err       error
	}
	checked struct {
		sync.Once
		err error
	}
}

func newEntity(s state) *Entity {
	e := &Entity{state: s, inner: innerOf(s)}
	encoded := e.Encode()
	e.hash, e.size = xxhash.Sum64(encoded), len(encoded)
	return e
}

// New returns an entity with a new ID.
func New(k Kind, now time.Time) *Entity { return newWithID(string(k)+rand.Text()[:17], now) }

func newWithID(id string, now time.Time) *Entity {
	return (&Entity{state: state{ID: id}}).Edit(now, func(d *Draft) { d.Set(created, strconv.FormatInt(now.Unix(), 10)) })
}

// Encode returns the stored form, which has the secret of a key.
func (e *Entity) Encode() []byte {
	encoded, _ := json.Marshal(e.state) // it has only strings and numbers
	return encoded
}

// MarshalJSON is Encode.
func (e *Entity) MarshalJSON() ([]byte, error) { return e.Encode(), nil }

// UnmarshalJSON reads the stored form into a zero Entity.
func (e *Entity) UnmarshalJSON(text []byte) error {
	var s state
	if json.Unmarshal(text, &s) != nil || len(s.ID) <= len(User) {
		return errors.New("an identity record is damaged") // the decoder's error might quote a secret
	}
	read := newEntity(s)
	e.state, e.hash, e.size, e.inner = s, read.hash, read.size, read.inner
	return nil
}

// ID returns the unique ID.
func (e *Entity) ID() string { return e.state.ID }

// Kind returns the entity's type.
func (e *Entity) Kind() Kind { return Kind(e.state.ID[:len(User)]) }

// Size returns the length of the stored form.
func (e *Entity) Size() int { return e.size }

// Deleted reports whether only the ID is left.
func (e *Entity) Deleted() bool { return e.state.Deleted }

// Get returns an attribute, or "".
func (e *Entity) Get(name string) string { return e.state.Attributes[name].Value }

// Has reports whether an attribute is set.
func (e *Entity) Has(name string) bool {
	a, ok := e.state.Attributes[name]
	return ok && !a.Removed
}

// All returns the attributes with a prefix, by the rest of their names.
func (e *Entity) All(prefix string) map[string]string {
	all := map[string]string{}
	for name, a := range e.state.Attributes {
		if rest, ok := strings.CutPrefix(name, prefix); ok && !a.Removed {
			all[rest] = a.Value
		}
	}
	return all
}

// Created returns the time of the entity's creation.
func (e *Entity) Created() time.Time {
	seconds, _ := strconv.ParseInt(e.Get(created), 10, 64)
	return time.Unix(seconds, 0)
}

// changed returns when an attribute was written.
func (e *Entity) changed(name string) time.Time {
	return time.UnixMicro(max(e.state.Attributes[name].Version%generation, e.Created().UnixMicro())) // an import's version is 0
}

// Tags returns the tags.
func (e *Entity) Tags() map[string]string {
	tags := map[string]string{}
	for _, both := range e.All(tag) {
		key, value, _ := strings.Cut(both, "\n")
		tags[key] = value
	}
	return tags
}

// Delete returns the entity's final state.
func (e *Entity) Delete() *Entity { return newEntity(state{ID: e.state.ID, Deleted: true}) }

// merge returns e itself if other adds nothing to it.
func (e *Entity) merge(other *Entity) *Entity {
	if e.state.Deleted || e == other {
		return e
	}
	if other.state.Deleted {
		return other
	}
	d := Draft{entity: e}
	for name, a := range other.state.Attributes {
		if own, ok := e.state.Attributes[name]; !ok || a.beats(own) {
			d.put(name, a)
		}
	}
	return d.finish()
}

// Draft collects changes of an entity.
type Draft struct {
	entity *Entity
	now    time.Time
	// attributes is nil until the first change.
	attributes map[string]attribute
}

// Edit returns the entity after some changes, or e itself if they change nothing.
func (e *Entity) Edit(now time.Time, change func(*Draft)) *Entity {
	d := Draft{entity: e, now: now}
	change(&d)
	return d.finish()
}

func (d *Draft) finish() *Entity {
	if d.attributes == nil {
		return d.entity
	}
	return newEntity(state{ID: d.entity.state.ID, Attributes: d.attributes})
}

func (d *Draft) current(name string) (attribute, bool) {
	all := d.attributes
	if all == nil {
		all = d.entity.state.Attributes
	}
	a, ok := all[name]
	return a, ok && !a.Removed
}

func (d *Draft) put(name string, a attribute) {
	if d.attributes == nil {
		d.attributes = make(map[string]attribute, len(d.entity.state.Attributes)+1)
		maps.Copy(d.attributes, d.entity.state.Attributes)
	}
	d.attributes[name] = a
}

// write beats the attribute's current state whatever the clock says. It leaves a gap of one version for Activate.
func (d *Draft) write(name string, a attribute) {
	old, _ := d.current(name)
	a.Version = max(old.Version-old.Version%generation+d.now.UnixMicro(), old.Version+2)
	d.put(name, a)
}

// Overwrite sets an attribute even if it has the value already, so that it beats an earlier write in another region.
func (d *Draft) Overwrite(name, value string) { d.write(name, attribute{Value: value}) }

// Set sets an attribute, unless it has the value already.
func (d *Draft) Set(name, value string) {
	if old, ok := d.current(name); !ok || old.Value != value {
		d.write(name, attribute{Value: value})
	}
}

// Remove removes an attribute.
func (d *Draft) Remove(name string) {
	if _, ok := d.current(name); ok {
		d.write(name, attribute{Removed: true})
	}
}

// Tag sets a tag.
func (d *Draft) Tag(key, value string) { d.Overwrite(d.tagName(key), key+"\n"+value) }

// Untag removes a tag.
func (d *Draft) Untag(key string) { d.Remove(d.tagName(key)) }

// tagName ignores case for users and roles, as IAM does.
func (d *Draft) tagName(key string) string {
	if kind := d.entity.Kind(); kind == Policy || kind == Settings {
		return tag + key
	}
	return tag + strings.ToLower(key)
}
