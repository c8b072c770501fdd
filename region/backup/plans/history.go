package plans

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

const (
	// maxDelay is how late a backup may be, unless it is running or the interval is shorter.
	maxDelay = time.Hour
	// keptDamaged is the number of damaged retries that are kept.
	keptDamaged = 3
)

// ahead reports whether t was taken before the region's time was set back.
func ahead(t, now time.Time) bool { return t.Sub(now) > time.Minute }

func good(b *archiver.Backup) bool { return b.Status == archiver.Available && b.Damage == "" }

// history is the backups that one plan has taken of one table, oldest first, without those that have an expiry time.
type history []*archiver.Backup

// asOf leaves out the backups that are dated in the future.
func (h history) asOf(now time.Time) history {
	return slices.DeleteFunc(slices.Clone(h), func(b *archiver.Backup) bool { return ahead(b.Created, now) })
}

// lastGood returns the newest backup that is complete and not known to be damaged, or nil.
func (h history) lastGood() *archiver.Backup {
	for _, b := range slices.Backward(h) {
		if good(b) {
			return b
		}
	}
	return nil
}

func (h history) running() bool {
	return slices.ContainsFunc(h, func(b *archiver.Backup) bool { return b.Status == archiver.Creating })
}

// due returns the time of the next backup of a table that has been selected since a time.
func (h history) due(p *Plan, since, now time.Time) time.Time {
	if last := h.asOf(now).lastGood(); last != nil {
		return last.Created.Add(p.Interval())
	}
	return since
}

// deadline returns the time from which a backup counts as missed. Only one that began in time may take longer.
func (h history) deadline(p *Plan, due time.Time) time.Time {
	short := due.Add(min(p.Interval(), maxDelay))
	if slices.ContainsFunc(h, func(b *archiver.Backup) bool { return b.Status == archiver.Creating && b.Created.Before(short) }) {
		return due.Add(p.Interval())
	}
	return short
}

// protected returns the backups that outlast their retention: the last good one, the newest verified one, and
// the good one that follows that, which must stay long enough to be verified.
func (h history) protected() []*archiver.Backup {
	last := h.lastGood()
	if last == nil {
		return h[max(0, len(h)-1):] // its lost objects may be put back
	}
	var verified, next *archiver.Backup
	for _, b := range h {
		if good(b) && b.Verified {
			verified, next = b, nil
		} else if good(b) && next == nil {
			next = b
		}
	}
	return []*archiver.Backup{last, verified, next}
}

// surplus reports whether h[i] is a damaged retry that newer ones have replaced. The backups at the plan's interval
// are never surplus, because a fault of the store can make all of them look damaged for a while. Nor is a retry that
// was not repeated, or a backup that may have been taken at another interval.
func (h history) surplus(i int, p *Plan) bool {
	isRetry := func(i int) bool { return i > 0 && i < len(h) && h[i].Created.Sub(h[i-1].Created) < p.Interval()/2 }
	if h[i].Damage == "" || !isRetry(i) || !isRetry(i+1) || h[i].Created.UnixMilli() < p.PutMillis {
		return false
	}
	newer := slices.DeleteFunc(slices.Clone(h[i+1:]), func(b *archiver.Backup) bool { return b.Damage == "" })
	return len(newer) >= keptDamaged
}

// expiries returns when each backup may be deleted, or the zero time if it must stay. ended says that the table or the
// plan has been deleted, so that no backup will replace the protected ones. Those then get a whole retention from now.
func (h history) expiries(p *Plan, ended bool, now time.Time) []time.Time {
	all, protected := make([]time.Time, len(h)), h.asOf(now).protected()
	for i, b := range h {
		switch stays := slices.Contains(protected, b) || ahead(b.Created, now); {
		case b.Status == archiver.Creating || stays && !ended:
		case stays:
			all[i] = now.Add(p.Retention())
		case h.surplus(i, p):
			all[i] = now
		default:
			all[i] = b.Created.Add(p.Retention())
		}
	}
	return all
}
