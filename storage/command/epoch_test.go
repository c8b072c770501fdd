package command

import (
	"bytes"
	"reflect"
	"testing"
)

func TestEpochPrecedesAClientsCommand(t *testing.T) {
	epoch := &ClientEpoch{Region: "eu", Number: 1<<32 + 5}
	const prefix = "\x00\x02eu\x85\x80\x80\x80\x10"
	for name, c := range map[string]Command{
		"a deletion":    {Kind: Delete, Key: []byte("k"), Request: RequestID{Session: 1, Seq: 2, Low: 1}},
		"a lock":        {Kind: Check, Key: []byte("k"), Txn: &Txn{ID: TxnID{1}}},
		"a transaction": {Kind: Transact, Ops: []Command{{Kind: Delete, Key: []byte("a"), Epoch: epoch}, {Kind: Check, Key: []byte("b")}}},
	} {
		plain := c.Append(nil)
		c.Epoch = epoch
		b := c.Append(nil)
		if !bytes.Equal(b, append([]byte(string(rune(inEpoch))+prefix), plain...)) {
			t.Errorf("%s is encoded as %q", name, b)
		}
		if KindOf(b) != c.Kind || Writes(b) != Writes(plain) || TakesLock(b) != TakesLock(plain) || RequiredVersion(b) != VersionClientEpochs {
			t.Errorf("%s: kind %d, %d writes, lock %v, version %d", name, KindOf(b), Writes(b), TakesLock(b), RequiredVersion(b))
		}
		if got, err := Decode(b); err != nil || !reflect.DeepEqual(got.Epoch, epoch) || !bytes.Equal(got.Append(nil), b) {
			t.Errorf("%s is decoded as %+v: %v", name, got, err)
		}
		if err := DecodeInto(new(Command), b, VersionClientEpochs-1); err == nil {
			t.Errorf("%s is accepted at an earlier version", name)
		}
		for n := range len(b) {
			if _, err := Decode(b[:n]); err == nil {
				t.Errorf("%d bytes of %s are accepted", n, name)
			}
		}
		if _, err := Decode(append(b[:1+len(prefix):1+len(prefix)], b...)); err == nil {
			t.Errorf("%s is accepted with two epochs", name)
		}
	}
	if _, err := Decode((&Command{Kind: Turn, Turn: 1, Epoch: epoch}).Append(nil)); err == nil {
		t.Error("an internal command is accepted with an epoch")
	}
}
