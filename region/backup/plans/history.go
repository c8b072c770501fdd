package plans

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

// maxDelay is how late a backup may be, unless it is running or the interval is shorter.
const maxDelay = time.Hour

// history is the backups that one plan has taken of one table, oldest first, without those that have an expiry time.
type history []*archiver.Backup

// lastGood returns the newest backup that is complete and not known to be damaged, or nil.
func (h history) lastGood() *archiver.Backup {
	for _, b := range slices.Backward(h) {
		if b.Status == archiver.Available && b.Damage == "" {
			return b
		}
	}
	return nil
}

func (h history) running() bool {
	return slices.ContainsFunc(h, func(b *archiver.Backup) bool { return b.Status == archiver.Creating })
}

// due returns the time of the next backup of a table that has been selected since a time.
func (h history) due(p *Plan, since time.Time) time.Time {
	if last := h.lastGood(); last != nil {
		return last.Created.Add(p.Interval())
	}
	return since
}

// deadline returns the time from which a backup counts as missed.
func (h history) deadline(p *Plan, due time.Time) time.Time {
	if h.running() {
		return due.Add(p.Interval())
	}
	return due.Add(min(p.Interval(), maxDelay))
}

// expiry returns when a backup may be deleted, or the zero time if it must stay. ended says that the table or the
// plan has been deleted, so that no backup will replace the last good one. That then gets a whole retention from now.
func (h history) expiry(b *archiver.Backup, p *Plan, ended bool, now time.Time) time.Time {
	// Without a good one, the newest is kept: its lost objects may be put back.
	last := h.lastGood()
	switch isLast := b == last || last == nil && b == h[len(h)-1]; {
	case b.Status == archiver.Creating || isLast && !ended:
		return time.Time{}
	case isLast:
		return now.Add(p.Retention())
	}
	return b.Created.Add(p.Retention())
}
