package identity

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// recordID is that of the entity that describes a member account, in the account's own directory.
const recordID = string(Settings) + "ACCOUNT"

// The attributes of that entity, besides Name and the tags. They are a stored format.
const (
	email  = "email"
	closed = "closed"
	// quota is followed by a Quota, and grant by a Resource, a slash and a name.
	quota = "quota/"
	grant = "grant/"
)

// Quota is something that is limited for each account in each region.
type Quota string

// The quotas. The units are per second.
const (
	StoredBytes Quota = "bytes"
	Tables      Quota = "tables"
	Partitions  Quota = "partitions"
	ReadUnits   Quota = "read-units"
	WriteUnits  Quota = "write-units"
)

// DefaultQuotas are those of a new account.
var DefaultQuotas = map[Quota]int64{StoredBytes: 10 << 30, Tables: 50, Partitions: 200, ReadUnits: 10_000, WriteUnits: 5_000}

// Resource is a kind of external system that belongs to the operator, who grants it to accounts.
type Resource string

// The resources.
const (
	Bucket        Resource = "bucket"
	Function      Resource = "function"
	KinesisStream Resource = "kinesis"
)

// Resources lists them.
var Resources = []Resource{Bucket, Function, KinesisStream}

// Account is a member account. It is immutable.
type Account struct {
	ID, Name, Email string
	Created         time.Time
	Closed          bool
	// Quotas lacks those that are unlimited.
	Quotas map[Quota]int64
	// Grants has the names of the resources that the account may use, in order.
	Grants map[Resource][]string

	entity *Entity
}

// NewAccount returns an account with the DefaultQuotas. Edit returns the entity that creates it.
func NewAccount(id, name, address string, now time.Time) *Account {
	return readAccount(id, newWithID(recordID, now).Edit(now, func(d *Draft) {
		d.Set(Name, name)
		d.Set(email, address)
		for q, limit := range DefaultQuotas {
			d.SetQuota(q, limit)
		}
	}))
}

func readAccount(id string, e *Entity) *Account {
	a := &Account{
		ID: id, Name: e.Get(Name), Email: e.Get(email), Created: e.Created(), Closed: e.Has(closed),
		Quotas: map[Quota]int64{}, Grants: map[Resource][]string{}, entity: e,
	}
	for name, text := range e.All(quota) {
		if limit, err := strconv.ParseInt(text, 10, 64); err == nil {
			a.Quotas[Quota(name)] = limit
		}
	}
	for _, both := range slices.Sorted(maps.Keys(e.All(grant))) {
		kind, name, _ := strings.Cut(both, "/")
		a.Grants[Resource(kind)] = append(a.Grants[Resource(kind)], name)
	}
	return a
}

// Tags returns the account's tags.
func (a *Account) Tags() map[string]string { return a.entity.Tags() }

// Edit returns the changed record, as the store has it.
func (a *Account) Edit(now time.Time, change func(*Draft)) *Entity {
	return Wrap(a.ID, a.entity.Edit(now, change))[0]
}

// MayUse reports whether the account has a grant for a resource. One that ends in * is for all names that start
// like it. It accepts a nil Account, which has none.
func (a *Account) MayUse(kind Resource, name string) bool {
	return a != nil && !a.Closed && slices.ContainsFunc(a.Grants[kind], func(granted string) bool {
		prefix, isPattern := strings.CutSuffix(granted, "*")
		return granted == name || isPattern && strings.HasPrefix(name, prefix)
	})
}

// SetQuota sets a quota of an account. A negative limit removes it.
func (d *Draft) SetQuota(q Quota, limit int64) {
	if limit < 0 {
		d.Remove(quota + string(q))
	} else {
		d.Overwrite(quota+string(q), strconv.FormatInt(limit, 10))
	}
}

// SetGrant gives an account a resource, or takes it away.
func (d *Draft) SetGrant(kind Resource, name string, granted bool) {
	d.setFlag(grant+string(kind)+"/"+name, granted)
}

// SetClosed closes an account, or undoes that.
func (d *Draft) SetClosed(isClosed bool) { d.setFlag(closed, isClosed) }

func (d *Draft) setFlag(name string, set bool) {
	if set {
		d.Overwrite(name, "")
	} else {
		d.Remove(name)
	}
}
