package identity

import (
	"strconv"
	"time"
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
	e := d.entities[settingsID]
	if e == nil {
		e = &Entity{state: state{ID: settingsID}}
	}
	return e.Edit(now, func(d *Draft) { d.Overwrite(region, strconv.FormatBool(disabled)) })
}
