package archive

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxProblems limits a Report.
const maxProblems = 1000

// Report is the result of Verify.
type Report struct {
	// Blocks, Records and Bytes count what was read, uncompressed.
	Blocks, Records, Bytes int64
	// Unencrypted counts the blocks that were stored in the clear.
	Unencrypted int64
	// Problems name the first 1,000 objects that are missing, damaged or lack a key. Omitted counts
	// the others.
	Problems []error
	Omitted  int
}

// Verify reads every object that a manifest needs. It checks checksums, the links between
// blocks, key order, and that each item decodes and matches its key. It returns an error only if
// the store fails.
func (a *Archive) Verify(ctx context.Context, m *Manifest) (Report, error) {
	v := verifier{archive: a, manifest: m, table: m.SchemaAt(m.Resolved).Table}
	// Readers skip a damaged heartbeat, but it costs them the newest times. A missing one is normal,
	// and so is one from before encryption was turned on.
	heartbeats := []string{m.Dir.heartbeat()}
	if m.SharesHeartbeat() && m.Backup == nil {
		heartbeats = append(heartbeats, m.Dir.sharedHeartbeats())
	}
	for _, name := range heartbeats {
		if err := a.objects.getJSON(ctx, name, nil, new(heartbeat)); !isMissing(err, name) && !errors.Is(err, ErrUnencrypted) {
			if err := v.record(err); err != nil {
				return v.Report, err
			}
		}
	}
	for _, s := range m.Snapshots {
		parts, err := a.readParts(ctx, m.Dir, s)
		if err := v.record(err); err != nil {
			return v.Report, err
		}
		for _, p := range parts {
			var last []byte
			err := v.chain(ctx, p.Items, 0, func(r Record) bool {
				ordered := bytes.Compare(last, r.Key) < 0
				last = r.Key
				return ordered && p.Range.Contains(r.Key) && r.Item != nil
			})
			if err != nil {
				return v.Report, err
			}
		}
	}
	for _, p := range m.Partitions {
		err := v.chain(ctx, p.Changes, firstChange(m.Snapshots), func(r Record) bool {
			return p.Range.Contains(r.Key) && (r.HasOld || p.ignores(r.Time) || !m.needsOldImage(r.Time))
		})
		if err != nil {
			return v.Report, err
		}
	}
	return v.Report, nil
}

func (m *Manifest) needsOldImage(t Time) bool {
	return t > m.Earliest && slices.ContainsFunc(m.Snapshots, func(s Snapshot) bool { return s.first() < t && t <= s.End })
}

type verifier struct {
	Report
	archive  *Archive
	manifest *Manifest
	table    schema.Table
}

// record adds a permanent error to the report, and returns any other.
func (v *verifier) record(err error) error {
	if !Permanent(err) {
		return err
	}
	if len(v.Problems) < maxProblems {
		v.Problems = append(v.Problems, err)
	} else {
		v.Omitted++
	}
	return nil
}

func (v *verifier) chain(ctx context.Context, c Chain, from uint64, valid func(Record) bool) error {
	var refs []Ref
	var successor string
	previous := map[string]string{}
	err := v.archive.walk(ctx, v.manifest.Dir, c, from, func(ref Ref, isPage bool) {
		if isPage {
			return
		}
		previous[successor], successor = ref.ID, v.manifest.Dir.in(dataArea)+ref.ID
		if ref.Max >= from {
			refs = append(refs, ref)
		}
	})
	if err := v.record(err); err != nil {
		return err
	}
	slices.Reverse(refs)
	for b, err := range v.archive.fetch(ctx, v.manifest.Dir, refs) {
		if err == nil {
			err = v.block(b, valid)
		}
		if listed, ok := previous[b.name]; err == nil && ok && b.previous != listed {
			err = damaged(b.name, "its predecessor is "+b.previous+", but the index lists "+listed)
		}
		if err := v.record(err); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) block(b block, valid func(Record) bool) error {
	v.Blocks++
	if !b.encrypted {
		v.Unencrypted++
	}
	v.Bytes += int64(len(b.r.Rest))
	for b.more() {
		r, err := b.next()
		if err != nil {
			return err
		}
		if !valid(r) {
			return damaged(b.name, "a record is misplaced or incomplete")
		}
		if !v.matches(r.Key, r.Item) || !v.matches(r.Key, r.Old) {
			return damaged(b.name, "an item is invalid or does not match its key")
		}
		v.Records++
	}
	return nil
}

func (v *verifier) matches(key []byte, encoded item.Encoded) bool {
	if encoded == nil {
		return true
	}
	decoded, err := encoded.Decode()
	if err != nil {
		return false
	}
	actual, err := v.table.EncodeKey(decoded)
	return err == nil && bytes.Equal(actual, key)
}
