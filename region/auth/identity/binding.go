package identity

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// The attributes for bound policies. Releases before cluster version 13 store and exchange them, but ignore them.
const (
	// firstName has the path and name that a user had before its first rename, or that it was imported with.
	firstName = "first-name"
	// trustBindings has the number of a trust policy's bindings, a space, and their JSON. It has the version of the Trust
	// that it belongs to, so the two merge together, and a change by a release that does not bind makes it void.
	trustBindings = "trust-bindings"
)

func (d *Directory) describeStored(e *Entity) *policy.Stored {
	return &policy.Stored{
		ID: e.ID(), FirstARN: arn.IAM(d.account.ID, d.firstResource(e)), Imported: e.Has(imported),
		Knows: func(id string) bool { return d.entities[id] != nil },
	}
}

// resource returns the resource part of an entity's ARN.
func (d *Directory) resource(e *Entity) string { return e.Kind().String() + e.Get(Path) + d.Name(e) }

func (d *Directory) firstResource(e *Entity) string {
	return e.Kind().String() + cmp.Or(e.Get(firstName), e.Get(Path)+e.Get(Name))
}

// KeepFirstName must accompany each rename of a user, because a backup may have an unbound policy that denies the old ARN.
func (d *Draft) KeepFirstName() { d.keepFirstName(d.entity.Get(Path) + d.entity.Get(Name)) }

func (d *Draft) keepFirstName(pathAndName string) {
	if d.entity.Kind() == User && !d.entity.Has(firstName) {
		d.put(firstName, attribute{Value: pathAndName})
	}
}

// SetTrust saves a role's trust policy. Its earlier bindings become void, even if the text is the same.
func (d *Draft) SetTrust(b policy.Bound) {
	d.Overwrite(Trust, b.Text)
	if len(b.Bindings) > 0 {
		d.BindTrust(b.Bindings)
	}
}

// BindTrust extends the bindings of the current trust policy. It loses to any later SetTrust in any region.
func (d *Draft) BindTrust(b policy.Bindings) {
	trust, _ := d.current(Trust)
	// Among equal versions the greater value wins, which is the one with more bindings.
	d.put(trustBindings, attribute{Value: fmt.Sprintf("%05d %s", len(b), b.Encode()), Version: trust.Version})
}

// BoundTrust parses a role's trust policy, and returns it with its bindings.
func (e *Entity) BoundTrust() (*policy.Document, policy.Bindings, error) {
	d, err := ParseTrust(e.Get(Trust))
	if err != nil {
		return nil, nil, err
	}
	b, err := e.trustBindings()
	return d.WithBindings(b), b, err
}

func (e *Entity) trustBindings() (b policy.Bindings, _ error) {
	if a, ok := e.state.Attributes[trustBindings]; ok && a.Version == e.state.Attributes[Trust].Version {
		_, text, _ := strings.Cut(a.Value, " ")
		if err := json.Unmarshal([]byte(text), &b); err != nil {
			return nil, fmt.Errorf("read the IDs of its principals: %w", err)
		}
	}
	return b, nil
}

// BoundMark returns the entity by which a region announces that it has bound its policies. It is a
// deleted one, which no release lists.
func BoundMark(region string) *Entity {
	return newEntity(state{ID: derivedID(Policy, "bound:"+region), Deleted: true})
}
