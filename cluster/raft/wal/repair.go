package wal

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage"
)

// repairPoll is how often Repair looks at the cleaner's progress.
const repairPoll = 10 * time.Millisecond

// ErrRepairable matches damage from VerifyDir that Open skips.
var ErrRepairable = errors.New("nothing that is still needed is lost")

// Damaged receives a value when Repair has work to do.
func (l *Log) Damaged() <-chan struct{} { return l.damaged }

// noteDamageLocked leaves a segment to Repair. Recovery needs no lock.
func (l *Log) noteDamageLocked(segment uint32, damage error) {
	if l.mu.damage[segment] == nil {
		l.mu.damage[segment] = damage
	}
	loop.Signal(l.damaged)
}

// tolerate reports whether err is damage that Repair will remove.
func (l *Log) tolerate(segment uint32, err error) bool {
	if !l.options.Repair || storage.AsDamage(err) == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.segment(segment) != nil {
		l.noteDamageLocked(segment, err)
	}
	return true
}

// damageUpTo lists the damage of the segments up to a number, in order. The caller holds mu.
func (l *Log) damageUpTo(last uint32) (damage []error) {
	for _, number := range slices.Sorted(maps.Keys(l.mu.damage)) {
		if number <= last {
			damage = append(damage, l.mu.damage[number])
		}
	}
	return damage
}

// lose gives up an unreadable entry if it was applied, and reports whether it did.
func (g *GroupLog) lose(index uint64, at location, err error) bool {
	if index > g.applied() || !g.log.tolerate(at.segment, err) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if index > g.mu.lost && index >= g.mu.first && index < g.mu.next && g.mu.at[index-g.mu.first] == at {
		g.mu.lost, g.mu.lostTo = index, err
	}
	return true
}

// Lost returns the index of the last entry that is known to be unreadable, and the damage. It returns 0 and
// nil if there is none. No segment is freed while a group has such an entry.
func (g *GroupLog) Lost() (index uint64, damage error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.mu.lost == 0 || g.mu.lost < g.mu.first || g.mu.empty() {
		return 0, nil
	}
	return g.mu.lost, g.mu.lostTo
}

func (g *GroupLog) hasLost() bool {
	index, _ := g.Lost()
	return index != 0
}

// Discard deletes the entries up to index. Unlike DeleteRange, it keeps an emptied log's next index.
func (g *GroupLog) Discard(index uint64) error {
	return g.log.submit(&discardEntries{group: g, last: index})
}

type discardEntries struct {
	group *GroupLog
	last  uint64
}

func (c *discardEntries) size() int64 { return record.HeaderSize }

func (c *discardEntries) encode(f *frame) error {
	if s := c.group.staged; c.last+1 >= s.next {
		return (&resetEntries{group: c.group, next: s.next}).encode(f)
	}
	return (&deleteRange{group: c.group, max: c.last}).encode(f)
}

// Repair deletes the segments that are known to be damaged, after it has moved their live entries, and
// returns their damage. discard must Discard a group's Lost entries, or return the damage if they are
// needed, which fails the log. After other errors, Repair may be called again.
func (l *Log) Repair(ctx context.Context, discard func(context.Context, *GroupLog) error) (repaired []error, err error) {
	for {
		if err := l.usable(); err != nil {
			return nil, err
		}
		repaired, done, active := l.advanceRepair()
		if done {
			return repaired, nil
		}
		if active {
			err = l.submit(noChange{}) // the committer leaves a segment that is being evacuated
		}
		for _, g := range l.Groups() {
			if err == nil && g.hasLost() {
				err = discard(ctx, g)
			}
		}
		if storage.AsDamage(err) != nil {
			l.fail(err)
		}
		if err != nil {
			return nil, err
		}
		if loop.Signal(l.cleaner.wake); !loop.Sleep(ctx, repairPoll) {
			return nil, context.Cause(ctx)
		}
	}
}

// advanceRepair has the cleaner free all segments up to the last damaged one, because the log has no gaps.
// active says that this includes the one being written.
func (l *Log) advanceRepair() (repaired []error, done, active bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := range l.mu.damage {
		l.mu.evacuate = max(l.mu.evacuate, number)
	}
	if l.mu.evacuate > l.mu.freed {
		l.committer.leave.Store(l.mu.evacuate)
		return nil, false, l.mu.segment(l.mu.evacuate+1) == nil
	}
	repaired = l.damageUpTo(l.mu.freed)
	clear(l.mu.damage)
	return repaired, true, false
}
