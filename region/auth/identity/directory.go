package identity

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Buckets is the number of parts in which two directories are compared.
const Buckets = 256

// Directory is an immutable set of entities. It is safe for concurrent use.
type Directory struct {
	account  policy.Account
	entities map[string]*Entity
	digests  [Buckets]uint64
	size     int

	byName map[nameKey]*Entity
	// displaced has the IDs of the entities whose name another has had for longer.
	displaced map[string]bool
	// byAccessKey has nil for an access key ID that several keys have.
	byAccessKey map[string]*Entity
	byOwner     map[string][]*Entity
	members     members
	// record is set in the directory of a member account, once that has arrived.
	record *Account

	// credentials caches a *Credential for each stored key that has been used.
	credentials sync.Map
}

type nameKey struct {
	kind Kind
	name string
}

// NewDirectory returns an empty directory.
func NewDirectory(account policy.Account) *Directory {
	account.ID = cmp.Or(account.ID, cluster.DefaultAccount)
	return &Directory{account: account}
}

// Account returns the account of the users, roles and policies.
func (d *Directory) Account() policy.Account { return d.account }

// Changes merges entities with their states in d, and returns those that then differ from d, in order of ID.
func (d *Directory) Changes(entities []*Entity) []*Entity {
	changed := map[string]*Entity{}
	for _, e := range entities {
		if own := cmp.Or(changed[e.ID()], d.entities[e.ID()]); own == nil {
			changed[e.ID()] = e
		} else if merged := own.merge(e); merged != own {
			changed[e.ID()] = merged
		}
	}
	return slices.SortedFunc(maps.Values(changed), func(a, b *Entity) int { return cmp.Compare(a.ID(), b.ID()) })
}

// Replace returns d with other entities in some buckets.
func (d *Directory) Replace(buckets []int, entities []*Entity) *Directory {
	replaced := map[int]bool{}
	for _, i := range buckets {
		replaced[i] = true
	}
	next := &Directory{account: d.account, entities: maps.Clone(d.entities), digests: d.digests, size: d.size}
	for id, e := range d.entities {
		if i := e.Bucket(); replaced[i] {
			delete(next.entities, id)
			next.digests[i], next.size = 0, next.size-e.size
		}
	}
	if with := next.With(entities...); with != next {
		return with
	}
	next.index(d)
	return next
}

// With returns the directory that results from merging entities into d.
func (d *Directory) With(entities ...*Entity) *Directory {
	changes := d.Changes(entities)
	if len(changes) == 0 {
		return d
	}
	next := &Directory{account: d.account, entities: maps.Clone(d.entities), digests: d.digests, size: d.size}
	if next.entities == nil {
		next.entities = map[string]*Entity{}
	}
	for _, e := range changes {
		digest := &next.digests[e.Bucket()]
		if old := d.entities[e.ID()]; old != nil {
			*digest, next.size = *digest-old.hash, next.size-old.size
		}
		*digest, next.size, next.entities[e.ID()] = *digest+e.hash, next.size+e.size, e
	}
	next.index(d)
	return next
}

func (d *Directory) index(previous *Directory) {
	d.byName, d.displaced = make(map[nameKey]*Entity, len(previous.byName)), map[string]bool{}
	d.byAccessKey, d.byOwner = make(map[string]*Entity, len(previous.byAccessKey)), make(map[string][]*Entity, len(previous.byOwner))
	var wrapped []*Entity
	for _, e := range d.entities {
		if kind := e.Kind(); e.inner != nil {
			wrapped = append(wrapped, e)
		} else if e.Deleted() {
			continue
		} else if kind == Key {
			d.indexKey(e)
		} else if kind == User || kind == Role || kind == Policy {
			d.indexName(e)
		}
	}
	for id := range d.displaced {
		e := d.entities[id]
		d.byName[nameKey{e.Kind(), strings.ToLower(d.Name(e))}] = e
	}
	if e := d.entities[recordID]; e != nil && d.account.Member {
		d.record = readAccount(d.account.ID, e)
	}
	d.indexMembers(wrapped, previous)
}

func (d *Directory) indexKey(key *Entity) {
	if owner := d.entities[key.Get(Owner)]; owner != nil && owner.Deleted() {
		return // it was created while another region deleted its user
	}
	id := key.Get(AccessKeyID)
	d.byOwner[key.Get(Owner)] = append(d.byOwner[key.Get(Owner)], key)
	if _, taken := d.byAccessKey[id]; taken {
		key = nil
	}
	d.byAccessKey[id] = key
}

// indexName gives a name that two regions have used concurrently to the entity that got it first.
func (d *Directory) indexName(e *Entity) {
	key := nameKey{e.Kind(), strings.ToLower(e.Get(Name))}
	if other := d.byName[key]; other != nil {
		if cmp.Or(other.changed(Name).Compare(e.changed(Name)), cmp.Compare(other.ID(), e.ID())) < 0 {
			e, other = other, e
		}
		d.displaced[other.ID()] = true
	}
	d.byName[key] = e
}

// Name returns the name by which the API knows an entity. A displaced one has its ID appended.
func (d *Directory) Name(e *Entity) string {
	if d.displaced[e.ID()] {
		return fmt.Sprintf("%.40s-%s", e.Get(Name), e.ID())
	}
	return e.Get(Name)
}

// Displaced returns an entity that would get e's name if e gave it up, or nil.
func (d *Directory) Displaced(e *Entity) *Entity {
	for _, id := range slices.Sorted(maps.Keys(d.displaced)) {
		if other := d.entities[id]; !d.displaced[e.ID()] && other.Kind() == e.Kind() && strings.EqualFold(other.Get(Name), e.Get(Name)) {
			return other
		}
	}
	return nil
}

// ARN returns the ARN of a user, a role or a policy.
func (d *Directory) ARN(e *Entity) string {
	account := d.account.ID
	if e.BuiltIn() {
		account = "aws"
	}
	return arn.IAM(account, e.Kind().String()+e.Get(Path)+d.Name(e))
}

// ByID returns an entity, which may be deleted or built in, or nil.
func (d *Directory) ByID(id string) *Entity { return cmp.Or(d.entities[id], builtIn[id]) }

// ByName returns a user, a role or a customer managed policy, or nil. Names ignore case.
func (d *Directory) ByName(k Kind, name string) *Entity {
	return d.byName[nameKey{k, strings.ToLower(name)}]
}

// PolicyByARN returns a managed policy, or nil.
func (d *Directory) PolicyByARN(text string) *Entity {
	a, _ := arn.Parse(text)
	name := a.Resource[strings.LastIndexByte(a.Resource, '/')+1:]
	e := d.ByName(Policy, name)
	if a.Account == "aws" {
		e = builtIn[derivedID(Policy, "aws:"+name)]
	} else if slices.Contains(d.account.Aliases, a.Account) {
		text = arn.Format(a.Service, a.Region, d.account.ID, a.Resource)
	}
	if e == nil || !strings.EqualFold(d.ARN(e), text) {
		return nil
	}
	return e
}

// List returns the entities of a kind that are not deleted, in no order. Policies include the built-in ones.
func (d *Directory) List(k Kind) (all []*Entity) {
	for _, source := range []map[string]*Entity{d.entities, builtIn} {
		for _, e := range source {
			if e.Kind() == k && !e.Deleted() {
				all = append(all, e)
			}
		}
	}
	return all
}

// Keys returns a user's access keys, in no order. The caller must not change the slice.
func (d *Directory) Keys(user *Entity) []*Entity { return d.byOwner[user.ID()] }

// Policies returns the managed policies of a user or a role, in order of ID. complete is false if one is not known yet.
func (d *Directory) Policies(holder *Entity) (policies []*Entity, complete bool) {
	complete = true
	for _, id := range slices.Sorted(maps.Keys(holder.All(Attached))) {
		if p := d.ByID(id); p == nil {
			complete = false
		} else if !p.Deleted() {
			policies = append(policies, p)
		}
	}
	return policies, complete
}

// Holders returns the users and roles that have each managed policy, by the policy's ID.
func (d *Directory) Holders() map[string][]*Entity {
	holders := map[string][]*Entity{}
	for _, e := range d.byName {
		for name, a := range e.state.Attributes {
			if id, ok := strings.CutPrefix(name, Attached); ok && !a.Removed {
				holders[id] = append(holders[id], e)
			}
		}
	}
	return holders
}

// All iterates over the stored entities, including the deleted ones, in no order.
func (d *Directory) All() iter.Seq[*Entity] { return maps.Values(d.entities) }

// Size returns the length of the stored form of all entities.
func (d *Directory) Size() int { return d.size }

// Bucket returns the part of a directory that has the entity.
func (e *Entity) Bucket() int { return int(xxhash.Sum64String(e.ID()) % Buckets) }

// Digests returns a hash of the entities in each bucket.
func (d *Directory) Digests() [Buckets]uint64 { return d.digests }

// Digest returns a hash of all entities.
func (d *Directory) Digest() (sum uint64) {
	for _, digest := range d.digests {
		sum += digest
	}
	return sum
}
