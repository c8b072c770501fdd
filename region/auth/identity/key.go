package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"time"
)

// The attributes of an access key.
const (
	AccessKeyID = "access-key"
	Secret      = "secret"
	// Owner is the ID of the key's user.
	Owner = "user"
	// inactive is followed by the region that deactivated the key.
	inactive = "inactive/"
)

// Fingerprint returns the ID of a key's entity. It depends only on the key, so a deleted key is still
// recognized in a credentials file.
func Fingerprint(accessKeyID, secret string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(accessKeyID), accessKeyID, secret))
	return fmt.Sprintf("%s%X", string(Key), sum[:16])
}

// NewKey returns a key of a user, with a random secret.
func NewKey(accessKeyID string, user *Entity, now time.Time) *Entity {
	return newKey(accessKeyID, rand.Text()+rand.Text()[:14], user, now)
}

// RetiredKeyID returns an entity that records a deleted key's access key ID, which its Fingerprint does not reveal.
func RetiredKeyID(accessKeyID string) *Entity {
	return newEntity(state{ID: Fingerprint(accessKeyID, ""), Deleted: true})
}

// HasOrHad reports whether an access key ID is that of a stored key, even an unusable one, or is a RetiredKeyID.
func (d *Directory) HasOrHad(accessKeyID string) bool {
	_, has := d.byAccessKey[accessKeyID]
	return has || d.members.byKey[accessKeyID] != nil || d.entities[Fingerprint(accessKeyID, "")] != nil
}

func newKey(accessKeyID, secret string, user *Entity, now time.Time) *Entity {
	return newWithID(Fingerprint(accessKeyID, secret), now).Edit(now, func(d *Draft) {
		d.Set(AccessKeyID, accessKeyID)
		d.Set(Secret, secret)
		// If two regions import a key for different users, the first wins, as it does for their name.
		d.put(Owner, attribute{Value: user.ID(), Version: math.MaxInt64/2 - now.UnixMicro()})
	})
}

// Active reports whether a key is neither deleted nor deactivated.
func (e *Entity) Active() bool {
	for name, a := range e.state.Attributes {
		if !a.Removed && strings.HasPrefix(name, inactive) {
			return false
		}
	}
	return !e.state.Deleted
}

// IsRevokedKey reports whether an entity of any account is a key that is not Active.
func (e *Entity) IsRevokedKey() bool {
	_, own := e.Unwrap()
	return own.Kind() == Key && !own.Active()
}

// Deactivate deactivates a key, even if it is inactive: another region may be activating it.
func (d *Draft) Deactivate(region string) { d.write(inactive+region, attribute{}) }

// Activate undoes the deactivations that this region knows of. Each removal has the least version that beats
// what it removes, so it loses to a concurrent deactivation.
func (d *Draft) Activate() {
	for region := range d.entity.All(inactive) {
		old, _ := d.current(inactive + region)
		d.put(inactive+region, attribute{Version: old.Version + 1, Removed: true})
	}
}

// origin returns the policy.Principal.Origin of a stored key. It changes with each deactivation, so the
// sessions that one has ended stay ended.
func (e *Entity) origin() string { return fmt.Sprintf("%s/%x", e.ID(), e.deactivations()) }

// deactivations returns a number that each deactivation and activation of a key increases.
func (e *Entity) deactivations() (sum uint64) {
	for name, a := range e.state.Attributes {
		if strings.HasPrefix(name, inactive) {
			sum += uint64(a.Version)
		}
	}
	return sum
}

// IsStored reports whether a policy.Principal.Origin is that of a stored key. That of a key in the
// credentials file is its Fingerprint.
func IsStored(origin string) bool { return strings.Contains(origin, "/") }
