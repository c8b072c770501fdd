package auth

import (
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// After a suspend the wall clock has advanced, but the region time follows only minutes later. A
// node cannot tell that from a wrong wall clock, so the caller's own time decides between the two.
// Setting the wall clock back revives no session or token that has expired.

// The limits of the sessions that STS grants.
const (
	shortestSession = 15 * time.Minute
	longestSession  = 12 * time.Hour
)

// regionTime falls back on the wall clock while the region time is unknown.
func (v *Verifier) regionTime() time.Time {
	if now := v.o.Now(); now.Unix() > 0 {
		return now
	}
	return v.o.Wall()
}

// latestTime is the region time, or the wall clock if that is ahead.
func (v *Verifier) latestTime() time.Time { return later(v.regionTime(), v.o.Wall()) }

// later compares wall times, because monotonic readings do not show a suspend.
func later(a, b time.Time) time.Time {
	if b.Round(0).After(a) {
		return b.Round(0)
	}
	return a.Round(0)
}

// timeFor returns the time by which to judge something that a caller made at the given time.
func (v *Verifier) timeFor(made time.Time) time.Time {
	now := v.regionTime()
	if made.After(now.Add(Window)) {
		return later(now, v.o.Wall())
	}
	return now
}

// Lead returns how far the time by which a signed request is judged is ahead of the region time.
// It is zero unless both the signature and the wall clock are ahead. It verifies nothing.
func (v *Verifier) Lead(r *http.Request) time.Duration {
	a, err := readAuthorization(r)
	if err != nil || !a.time.After(v.regionTime().Add(Window)) || a.checkTime(v.latestTime()) != nil {
		return 0
	}
	return v.WallLead()
}

// WallLead returns how far the wall clock, by which identity tokens are judged, is ahead of the
// region time. It is never negative.
func (v *Verifier) WallLead() time.Duration {
	now := v.regionTime().Round(0)
	return max(0, v.o.Wall().Sub(now))
}

// sessionCheck returns the check of a session's expiry, for a request that is judged by now.
// A session is not valid for longer than longestSession, even if a node with a fast clock issued it.
func (v *Verifier) sessionCheck(now time.Time) func(expires time.Time) error {
	return func(expires time.Time) error {
		earliestStart := expires.Add(-longestSession)
		switch now := later(now, v.timeFor(earliestStart)); {
		case !now.Before(expires):
			return awsjson.NewException("ExpiredTokenException", "The security token included in the request is expired")
		case earliestStart.After(now.Add(Window)):
			return unrecognized("The security token included in the request is not valid yet")
		}
		return nil
	}
}
