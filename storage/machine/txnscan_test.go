package machine_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

// scanEpoch begins a token period.
const scanEpoch = 100 * machine.TokenWindow

func scanKey(i int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }

// applyEach applies one command for each number in [from, to).
func applyEach(t *testing.T, p *machine.Partition, millis int64, from, to int, build func(key []byte) command.Command) {
	t.Helper()
	for from < to {
		b := command.Batch{Level: command.VersionStrongExtensions, Time: 1, WallMillis: millis}
		for ; from < to && len(b.Commands) < 32; from++ {
			cmd := build(scanKey(from))
			b.Commands = append(b.Commands, cmd.AppendFor(nil, b.Level))
		}
		results, err := p.Apply([]machine.Entry{{Index: p.Meta().AppliedIndex + 1, Term: 1, Data: b.Append(nil)}})
		if err != nil {
			t.Fatal(err)
		}
		for _, res := range results[0] {
			if res.Err != nil {
				t.Fatal(res.Err)
			}
		}
	}
}

// wantScan checks that a scan returns each key in [from, to) once, in so many pages.
func wantScan(t *testing.T, p *machine.Partition, req machine.TxnScan, from, to, pages int) (all []machine.TxnRecord) {
	t.Helper()
	for n := 1; n <= pages; n++ {
		page, err := p.ScanTxns(req)
		if err != nil || (page.Next == nil) != (n == pages) || len(page.Records) > command.MaxImportRecords {
			t.Fatalf("page %d of %d has %d records and continues at %x: %v", n, pages, len(page.Records), page.Next, err)
		}
		all, req.From = append(all, page.Records...), page.Next
	}
	if len(all) != to-from {
		t.Fatalf("got %d records, want %d", len(all), to-from)
	}
	for i, r := range all {
		if !bytes.Equal(r.Key, scanKey(from+i)) {
			t.Fatalf("record %d has the key %x", i, r.Key)
		}
	}
	return all
}

func withToken(key []byte) command.Command {
	return command.Command{Kind: command.Transact, Ops: []command.Command{{Kind: command.Delete, Key: key}}, Txn: &command.Txn{Token: key, Digest: key}}
}

func TestScanTxnsPagesTokens(t *testing.T) {
	const expired, old, all = 10, 100, command.MaxImportRecords + 100
	p := machinetest.New(t, layout.Meta{Group: 7, Table: "t"}, "amber")
	applyEach(t, p, scanEpoch-machine.TokenWindow, 0, expired, withToken)
	applyEach(t, p, scanEpoch-machine.TokenWindow+1, expired, old, withToken)
	applyEach(t, p, scanEpoch, old, all, withToken)
	wantScan(t, p, machine.TxnScan{Kind: machine.ClientTokens, Since: scanEpoch}, old, all, 1)
	wantScan(t, p, machine.TxnScan{Kind: machine.CommittedItems}, 0, 0, 1)
	records := wantScan(t, p, machine.TxnScan{Kind: machine.ClientTokens}, expired, all, 2)

	// In a copy with another time, each token is valid for as long as in its source.
	const there = scanEpoch / 2
	target := machinetest.New(t, layout.Meta{Group: 8, Table: "u", Import: &command.ImportCursor{Step: 1}}, "amber")
	for some := range slices.Chunk(records, command.MaxImportRecords) {
		cmd := command.Command{Kind: command.ImportTokens}
		for _, r := range some {
			cmd.Tokens = append(cmd.Tokens, command.ImportToken{Key: r.Key, Hash: r.ID, AgeMillis: scanEpoch - r.Millis, Digest: r.Digest})
		}
		applyEach(t, target, there, 0, 1, func([]byte) command.Command { return cmd })
	}
	for later, first := range []int{expired, old} {
		for i := range all {
			if used, err := target.TokenUsed(scanKey(i), withToken(scanKey(i)).Txn, there+int64(later)); err != nil || used != (i >= first) {
				t.Fatalf("token %d after %d ms: used %v, %v", i, later, used, err)
			}
		}
	}
}

func TestScanTxnsPagesByBytes(t *testing.T) {
	const committed, all = 12, 15
	p := machinetest.New(t, layout.Meta{Group: 7, Table: "t"}, "amber")
	id, others := command.NewTxnID(scanEpoch, [8]byte{1}), slices.Repeat([]command.ItemRef{{Table: "u", Key: make([]byte, 1024)}}, 99)
	applyEach(t, p, scanEpoch, 0, all, func(key []byte) command.Command {
		return command.Command{Kind: command.Delete, Key: key, Txn: &command.Txn{ID: id, Others: others}}
	})
	locks := wantScan(t, p, machine.TxnScan{Kind: machine.LockedItems}, 0, all, 2)
	finish := func(d command.Decision) func([]byte) command.Command {
		return func(key []byte) command.Command {
			return command.Command{Kind: command.Finish, Key: key, Txn: &command.Txn{ID: id, Decision: d, Millis: scanEpoch}}
		}
	}
	applyEach(t, p, scanEpoch, 0, committed, finish(command.Committed))
	applyEach(t, p, scanEpoch, committed, all, finish(command.Aborted))
	for _, r := range append(locks, wantScan(t, p, machine.TxnScan{Kind: machine.CommittedItems}, 0, committed, 2)...) {
		if r.ID != id || r.Millis != scanEpoch || len(r.Others) != len(others) {
			t.Errorf("item %x has transaction %x at %d with %d others", r.Key, r.ID, r.Millis, len(r.Others))
		}
	}
}
