package machine

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// tokenScanBatch is how many expired tokens one scan queues.
const tokenScanBatch = 1024

// tokenQueue lists the expired tokens of one section in key order.
type tokenQueue struct {
	expired [][]byte
	// scannedPeriod is the last period in which the scan finished, and cursor is where it resumes.
	scannedPeriod uint64
	cursor        []byte
}

// trimTokens deletes expired tokens. Its limit is higher than the number that the entry added.
func (a *applier) trimTokens() error {
	t := &a.tokens
	n := trimStep + 2*t.added + a.trimming.extra
	t.added = 0
	if a.level < command.VersionTransactions || t.newPeriod || a.recovering {
		return nil
	}
	if err := a.trimTokenSection(layout.Tokens, &t.byGroup, n); err != nil || !a.keysTokens() {
		return err
	}
	return a.trimTokenSection(layout.KeyedTokens, &t.keyed, n)
}

func (a *applier) trimTokenSection(section byte, q *tokenQueue, n int) error {
	for ; n > 0; n-- {
		if len(q.expired) == 0 {
			if err := a.findExpiredTokens(section, q); err != nil || len(q.expired) == 0 {
				return err
			}
		}
		a.batch.Delete(q.expired[0])
		q.expired = q.expired[1:]
	}
	return nil
}

// findExpiredTokens refills a queue. If few tokens expire, it scans once per period.
func (a *applier) findExpiredTokens(section byte, q *tokenQueue) (err error) {
	period := tokenPeriod(a.millis)
	if period < 2 || q.scannedPeriod == period {
		return nil
	}
	q.expired, err = a.p.tokens.tokensBefore(&a.meta, section, q.cursor, period-1, tokenScanBatch)
	if len(q.expired) < tokenScanBatch {
		q.scannedPeriod = period
	}
	if last := len(q.expired) - 1; last >= 0 {
		q.cursor = append(bytes.Clone(q.expired[last]), 0)
	}
	return err
}

// tokenBounds returns the range of a section's tokens from a cursor, which may be nil, until a period.
func (ts *tokenStore) tokenBounds(section byte, cursor []byte, period uint64) (lo, hi []byte) {
	lo, hi = layout.TokenKey(ts.ks, ts.group, 0, nil), layout.TokenKey(ts.ks, ts.group, period, nil)
	if section == layout.KeyedTokens {
		lo, hi = layout.KeyedTokenPrefix(ts.ks, 0), layout.KeyedTokenPrefix(ts.ks, period)
	}
	if cursor != nil {
		lo = cursor
	}
	return lo, hi
}

// tokensBefore returns the keys of up to limit of the partition's tokens within tokenBounds.
func (ts *tokenStore) tokensBefore(m *layout.Meta, section byte, cursor []byte, period uint64, limit int) (keys [][]byte, err error) {
	lo, hi := ts.tokenBounds(section, cursor, period)
	if bytes.Compare(lo, hi) >= 0 || section == layout.KeyedTokens && m.Retired() {
		return nil, nil
	}
	view := ts.engine.View()
	defer view.Close()
	for lo != nil && bytes.Compare(lo, hi) < 0 && err == nil {
		lo, err = collectTokens(view, m, lo, hi, limit, &keys)
	}
	return keys, err
}

// collectTokens appends the partition's tokens to keys until there are limit. At a sibling's token
// it returns where the partition's own may continue, so that the sibling's are never scanned.
func collectTokens(view *engine.View, m *layout.Meta, lo, hi []byte, limit int, keys *[][]byte) (next []byte, err error) {
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	for len(*keys) < limit && it.Next() {
		if m.Owns(it.Key()) {
			*keys = append(*keys, bytes.Clone(it.Key()))
		} else if next := m.SkipKeyedTokens(it.Key()); next != nil {
			return next, nil
		}
	}
	return nil, it.Err()
}

// tokensDue resumes at cursors, so it skips each deleted token once, and an idle partition
// opens one iterator per section and token period.
func (ts *tokenStore) tokensDue(m *layout.Meta, now int64) (bool, error) {
	period := max(tokenPeriod(now), 1) - 1
	for i, section := range [...]byte{layout.Tokens, layout.KeyedTokens} {
		var cursor []byte
		if saved := ts.cursors[i].Load(); saved != nil {
			cursor = *saved
		}
		found, err := ts.tokensBefore(m, section, cursor, period, 1)
		if err != nil {
			return false, err
		}
		if len(found) > 0 {
			ts.cursors[i].Store(&found[0])
			return true, nil
		}
		if _, end := ts.tokenBounds(section, nil, period); bytes.Compare(end, cursor) > 0 {
			ts.cursors[i].Store(&end)
		}
	}
	return false, nil
}
