package machine

import (
	"bytes"
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A page of ScanTxns ends at txnPageBytes, or after examining txnPageKeys records.
const (
	txnPageBytes = 1 << 20
	txnPageKeys  = 1 << 16
)

// TxnRecordKind selects the records of a TxnScan. Its values are sent between nodes.
type TxnRecordKind uint8

// The kinds of TxnRecord.
const (
	// ClientTokens are the idempotency tokens that are still valid. ID is a hash of the token.
	ClientTokens TxnRecordKind = iota
	// CommittedItems are the items at which a two-phase commit has succeeded. A partition keeps
	// these records for at least TokenWindow.
	CommittedItems
	// LockedItems are the items that a two-phase commit has locked.
	LockedItems
)

// TxnScan asks for a page of what a partition remembers of transactions.
type TxnScan struct {
	Kind TxnRecordKind
	// Since leaves out records with an earlier Millis.
	Since int64
	// From is the previous page's Next, or nil.
	From []byte
}

// TxnRecord is what a partition remembers of a transaction at one item.
type TxnRecord struct {
	Key []byte
	ID  command.TxnID
	// Millis is the time of a token's use, of the commit or of the lock.
	Millis int64
	// Digest is set for a token. Others is the command.Txn.Others of the item's lock.
	Digest []byte
	Others []command.ItemRef
	// Token is the client's token in that lock, if any. It is stored at this item if HoldsToken is set, and otherwise at Others[0].
	Token      []byte
	HoldsToken bool
}

// TxnPage is the result of a TxnScan. It may be empty before the scan has ended.
type TxnPage struct {
	Records []TxnRecord
	// Next is nil in the last page. Any peer of the partition can continue there.
	Next []byte
	// Clock is the partition clock before the page was read. No later token has an earlier time.
	Clock int64
	// RecoveredAt is the commit clock that the RecoveryFence has recorded, or 0 without that fence.
	RecoveredAt int64
}

// ScanTxns reads one page. It works behind all fences.
func (p *Partition) ScanTxns(req TxnScan) (TxnPage, error) {
	if err := p.serving(); err != nil {
		return TxnPage{}, err
	}
	s := txnScanner{TxnScan: req, meta: p.meta.Load(), ks: p.ks, garbage: p.garbageLimit}
	recovered, _ := binary.Uvarint((*p.consumers.Load())[RecoveryFence].State)
	s.page.Clock, s.page.RecoveredAt = s.meta.WallMillis, int64(recovered)
	view := p.engine.View()
	defer view.Close()
	scan := s.scanTokens
	if req.Kind == LockedItems {
		scan = s.scanLocks
	}
	if err := scan(view); err != nil {
		return TxnPage{}, p.readError(err)
	}
	return s.page, p.serving()
}

// txnScanner fills one page.
type txnScanner struct {
	TxnScan
	meta            *layout.Meta
	ks              layout.Keyspace
	page            TxnPage
	examined, bytes int
	// garbage is how many deletions and old versions an iterator may pass.
	garbage int
}

// admit reports whether the page has room for the record at a position. Otherwise it ends the page there.
func (s *txnScanner) admit(position []byte) bool {
	if s.examined++; s.page.Next == nil && (s.examined > txnPageKeys || s.bytes >= txnPageBytes || len(s.page.Records) == command.MaxImportRecords) {
		s.page.Next = bytes.Clone(position)
	}
	return s.page.Next == nil
}

// add copies a record to the page, unless it is too old. forRecovery is that of an intent, and may be empty.
func (s *txnScanner) add(r TxnRecord, forRecovery []byte) (err error) {
	if r.Millis < s.Since {
		return nil
	}
	if len(forRecovery) > 0 {
		in := codec.Reader{Rest: bytes.Clone(forRecovery)}
		r.Token, r.HoldsToken = in.BytesOrNil(), in.Byte() == 1
		r.Others, err = command.DecodeItemRefs(in.Rest)
	}
	r.Key, r.Digest = bytes.Clone(r.Key), bytes.Clone(r.Digest)
	s.page.Records, s.bytes = append(s.page.Records, r), s.bytes+len(r.Key)+len(r.Digest)+len(forRecovery)
	return err
}

func (s *txnScanner) scanLocks(view *engine.View) error {
	return layout.VisitSection(view, s.ks, layout.Locks, s.meta, func(key, value []byte) error {
		if key = key[1:]; bytes.Compare(key, s.From) < 0 || !s.admit(key) {
			return nil
		}
		lock, err := decodeIntent(value)
		if err != nil {
			return err
		}
		return s.add(TxnRecord{Key: key, ID: lock.id, Millis: lock.millis}, lock.forRecovery())
	})
}

func (s *txnScanner) scanTokens(view *engine.View) (err error) {
	section := layout.AppendSection(nil, s.ks, layout.KeyedTokens)
	hi, lo := layout.PrefixEnd(section), append(section, s.From...)
	if s.Kind == ClientTokens {
		if s.Since = max(s.Since, s.page.Clock-TokenWindow+1, 0); s.From == nil {
			lo = layout.KeyedTokenPrefix(s.ks, tokenPeriod(s.Since))
		}
	}
	for lo != nil && err == nil {
		lo, err = s.scanAdjacentTokens(view, lo, hi)
	}
	return err
}

// scanAdjacentTokens stops at a sibling's token, and returns where the partition's own may continue.
func (s *txnScanner) scanAdjacentTokens(view *engine.View, lo, hi []byte) (next []byte, err error) {
	it := view.IterateBounded(lo, hi, s.garbage)
	defer it.Close()
	for it.Next() && s.admit(it.Key()[layout.PrefixSize:]) {
		if !s.meta.Owns(it.Key()) {
			if next := s.meta.SkipKeyedTokens(it.Key()); next != nil {
				return next, nil
			}
			continue
		}
		kind, id, key := layout.SplitKeyedTokenKey(it.Key())
		if kind == tokenOfClaim || (kind == tokenOfClient) != (s.Kind == ClientTokens) {
			continue
		}
		record, err := it.Value()
		if err == nil {
			err = s.addToken(TxnRecord{Key: key, ID: id}, record)
		}
		if err != nil {
			return nil, err
		}
	}
	if atGarbageLimit(it) {
		s.page.Next = resumeKey(it)[layout.PrefixSize:]
		return nil, nil
	}
	return nil, it.Err()
}

func (s *txnScanner) addToken(r TxnRecord, record []byte) error {
	millis, value, err := decodeToken(record)
	if err != nil {
		return err
	}
	if s.Kind == ClientTokens {
		r.Millis, r.Digest = millis, value
		return s.add(r, nil)
	}
	if d, forRecovery := decodeOutcome(value); d.decision == command.Committed {
		r.Millis = d.millis
		return s.add(r, forRecovery)
	}
	return nil
}
