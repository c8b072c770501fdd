package check

import (
	"fmt"
	"time"
)

// strays is how far a version's timestamp may be from the time of its write: the clock skew that nodes cannot
// detect, plus a margin.
const strays = time.Minute

// CheckTimes checks the timestamps of versions. One far in the future would win over every other write until that
// time, and other regions would not accept it.
func (v *Versions) CheckTimes() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	var findings []string
	for _, s := range v.seen {
		if !s.Wrote || s.State.Version.IsZero() {
			continue
		}
		at := time.UnixMilli(s.State.Version.Time.Millis())
		if at.After(s.End.Add(strays)) || at.Before(s.Start.Add(-strays)) {
			findings = append(findings, fmt.Sprintf("%s: %s wrote %q at %v, and its version is of %v",
				s.Key, s.Region, s.State.Value, s.End.Sub(v.begin), at.Sub(v.begin)))
		}
	}
	return report("a version tells when it was written", findings)
}
