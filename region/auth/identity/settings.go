package identity

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// settingsID is that of the entity in which the regions keep each other's settings, so that a rebuilt region gets its
// own back. It has an attribute for each region that has been disabled, with that region's name.
const settingsID = string(Settings) + "DISABLED"

// Disabled reports whether an operator has turned off the stored identities in a region.
func (d *Directory) Disabled(region string) bool {
	e := d.entities[settingsID]
	return e != nil && e.Get(region) == "true"
}

// SetDisabled returns the change that turns the stored identities off or on in a region.
func (d *Directory) SetDisabled(region string, disabled bool, now time.Time) *Entity {
	return d.settings(settingsID).Edit(now, func(d *Draft) { d.Overwrite(region, strconv.FormatBool(disabled)) })
}

func (d *Directory) settings(id string) *Entity {
	if e := d.entities[id]; e != nil {
		return e
	}
	return &Entity{state: state{ID: id}}
}

const (
	// testedID is that of the entity that tells a merge which tags and names of callers matter to the policies that are
	// not in the store. It has an attribute for each region, with one condition key on each line.
	testedID = string(Settings) + "TESTED"
	// allKeys replaces a list of more than maxTestedBytes.
	allKeys        = "*"
	maxTestedBytes = 8 << 10
)

// callerKey finds condition keys and variables in JSON. A tag's key has none of the characters that end it.
var callerKey = regexp.MustCompile(fold(principalTag) + `[^"},]*|` + fold(strings.Join(nameKeys, "|")))

// SetTested returns the change that records what a region's resource policies and its file's trust policies test of
// a caller, or nil if d has that already.
func (d *Directory) SetTested(region string, policies []string, now time.Time) *Entity {
	keys := map[string]bool{}
	for _, text := range policies {
		unescaped := jsontext.Value(text)
		_ = unescaped.Format() // a policy that is not JSON denies everything
		for _, key := range callerKey.FindAllString(fold(string(unescaped)), -1) {
			keys[key] = true
		}
	}
	e, list := d.settings(testedID), strings.Join(slices.Sorted(maps.Keys(keys)), "\n")
	if len(list) > maxTestedBytes {
		list = allKeys
	}
	if e.Get(region) == list {
		return nil
	}
	return e.Edit(now, func(d *Draft) { d.Overwrite(region, list) })
}

// isTested reports whether any region has recorded one of some condition keys.
func (d *Directory) isTested(keys []string) bool {
	for _, list := range d.settings(testedID).All("") {
		if len(keys) > 0 && list == allKeys || mentions(list, keys...) {
			return true
		}
	}
	return false
}
