package identity

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// The limits on writes through the API. Changes from other regions, and any that only take access away, are exempt.
const (
	// MaxBytes bounds the stored form of the management account's entities, and that of all other accounts' together.
	// Each node keeps them in memory. The other two are the limits of one member account.
	MaxBytes                  = 32 << 20
	maxMemberBytes            = 1 << 20
	maxMemberBytesWithDeleted = 4 << 20
	// An entity's tags have a limit of their own, so that they cannot leave a Deny without room. Both limits together
	// leave room in a record for the concurrent changes of other regions.
	maxTagBytes   = 40 << 10
	maxOtherBytes = 64 << 10
)

// hasTagCharacters leaves the length to its callers: compiling a counted repetition of these classes would delay every start.
var hasTagCharacters = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`).MatchString

// IsTagValue applies IAM's rule.
func IsTagValue(value string) bool {
	return utf8.RuneCountInString(value) <= 256 && hasTagCharacters(value)
}

// IsTagKey applies IAM's rule. It also refuses a letter such as U+0130, whose lower case is not the same to a
// condition that ignores case: the tag could replace one that a Deny protects.
func IsTagKey(key string) bool {
	return key != "" && utf8.RuneCountInString(key) <= 128 && hasTagCharacters(key) && strings.EqualFold(key, strings.ToLower(key))
}

// usage estimates the bytes of an entity's tags and of its other attributes. A removal never increases them.
func (e *Entity) usage() (tags, others int) {
	const overhead = len(`"":{"t":1800000000000000,"x":true},`)
	for name, a := range e.state.Attributes {
		if size := overhead + len(name) + len(a.Value); strings.HasPrefix(name, tag) {
			tags += size
		} else {
			others += size
		}
	}
	return tags, others
}

// CheckLimits returns an error if changes would grow an entity, an account or the directory beyond its limit.
func (d *Directory) CheckLimits(changes []*Entity) error {
	for member, own := range byMember(changes) {
		growth, err := d.In(member).growth(own)
		switch {
		case err == nil && member != "":
			err = d.checkMemberSize(d.In(member), own)
		case err == nil && growth > 0 && d.size-d.members.size+growth > MaxBytes:
			err = fmt.Errorf("users, roles, policies and keys would take more than %d MiB", MaxBytes>>20)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkMemberSize counts stored bytes, because accounts share a limit. The account's record is the operator's to change.
func (d *Directory) checkMemberSize(own *Directory, changes []*Entity) error {
	growth, live := 0, 0
	for _, e := range changes {
		switch old := own.entities[e.ID()]; {
		case old == nil:
			growth += e.size
		case e.Kind() != Key && e.ID() != recordID && e.addsTo(old):
			growth += e.size - old.size
		}
	}
	for _, e := range own.entities {
		if !e.Deleted() {
			live += e.size
		}
	}
	switch {
	case growth <= 0:
	case live+growth > maxMemberBytes:
		return fmt.Errorf("the account's users, roles, policies and keys would take more than %d MiB", maxMemberBytes>>20)
	case own.size+growth > maxMemberBytesWithDeleted:
		return fmt.Errorf("the account's users, roles, policies and keys, with the IDs of deleted ones, would take more than %d MiB", maxMemberBytesWithDeleted>>20)
	case d.members.size+growth > MaxBytes:
		return fmt.Errorf("the users, roles, policies and keys of all member accounts would take more than %d MiB", MaxBytes>>20)
	}
	return nil
}

// addsTo reports whether e has an attribute or a value that an earlier state lacks.
func (e *Entity) addsTo(old *Entity) bool {
	for name, a := range e.state.Attributes {
		if !a.Removed && (!old.Has(name) || old.Get(name) != a.Value) {
			return true
		}
	}
	return false
}

// growth returns the bytes that changes add, or an error if an entity would outgrow its limit.
func (d *Directory) growth(changes []*Entity) (growth int, _ error) {
	for _, e := range changes {
		var oldTags, oldOthers int
		if old := d.entities[e.ID()]; old != nil && e.Kind() == Key {
			continue
		} else if old != nil {
			oldTags, oldOthers = old.usage()
		}
		tags, others := e.usage()
		switch growth += tags + others - oldTags - oldOthers; {
		case tags > max(oldTags, maxTagBytes):
			return 0, fmt.Errorf("the tags of %s %s, with the keys of those that were removed, would take more than %d KiB", e.Kind(), e.Get(Name), maxTagBytes>>10)
		case others > max(oldOthers, maxOtherBytes):
			return 0, fmt.Errorf("the policies of %s %s, with the names of those that were removed, would take more than %d KiB", e.Kind(), e.Get(Name), maxOtherBytes>>10)
		}
	}
	return growth, nil
}
