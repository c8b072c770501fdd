package machine

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// TokenWindow is how long the token of a transaction counts, in milliseconds of the
// partition's time.
const TokenWindow = 10 * 60 * 1000

const textMismatch = "The request has the token of an earlier one, and asks for something else"

// The names of what is remembered begin with what it is.
const (
	tokenOfClient = 'c' // a client's token; with the request's digest
	tokenOfItem   = 'i' // an item's part in a transaction over several partitions; with the decision
)

// tokenFormat begins the records.
const tokenFormat = 1

func clientToken(name []byte) []byte { return append([]byte{tokenOfClient}, name...) }

// tokens is what Apply has at hand of the tokens of transactions.
//
// They are stored by period, each as long as TokenWindow, so that those of all periods but
// the last two can go. What can go is looked up in what was committed, and has to be the
// same however entries are cut into calls of Apply. So the entry that begins a period is
// followed by a commit, and only those after it delete: whatever is old by then was written
// by an entry before.
type tokens struct {
	// fresh is those since the last commit, by key.
	fresh map[string][]byte
	// turned says that the entry at hand has begun a period, and noted how many tokens it
	// has brought.
	turned bool
	noted  int
	// old is the next to be deleted. swept is the period of which all that can go has been
	// looked up, and from where to look for more.
	old   [][]byte
	swept uint64
	from  []byte
}

func tokenPeriod(millis int64) uint64 { return uint64(millis) / TokenWindow }

func tokenKey(ks Keyspace, group, period uint64, name []byte) []byte {
	return append(binary.BigEndian.AppendUint64(groupKey(ks, sectionTokens, group), period), name...)
}

// once carries out a transaction with a token, unless that was done before. Then the answer
// has the items' sizes as they are now.
func (a *applier) once(c *command.Command, res *command.Result) error {
	known, err := a.knows(c.Txn, res)
	if err != nil || res.Err != nil {
		return err
	}
	if known {
		return a.measure(c.Ops, res)
	}
	if err := a.transact(c, res); err != nil || res.Err != nil {
		return err
	}
	res.Applied = true
	a.remember(clientToken(c.Txn.Token), c.Txn.Digest)
	return nil
}

func (a *applier) measure(ops []command.Command, res *command.Result) error {
	res.Results = make([]command.Result, len(ops))
	for i := range ops {
		s, err := a.stored(ops[i].Key)
		if err != nil {
			return err
		}
		res.Results[i] = command.Result{Existed: s.Exists, OldSize: s.Size, NewSize: s.Size, Version: s.Version}
	}
	return nil
}

// knows reports whether the transaction of a token was carried out before. If it was
// another one, that is an error in res.
func (a *applier) knows(t *command.Txn, res *command.Result) (bool, error) {
	digest, known, err := a.recall(clientToken(t.Token))
	if known && !bytes.Equal(digest, t.Digest) {
		res.Err = storage.Errorf(storage.IdempotentParameterMismatch, textMismatch)
	}
	return known, err
}

// recall returns what was remembered under a name within TokenWindow.
func (a *applier) recall(name []byte) (value []byte, known bool, err error) {
	now := tokenPeriod(a.millis)
	for _, period := range [...]uint64{now, max(now, 1) - 1} {
		record, err := a.token(tokenKey(a.p.ks, a.p.group, period, name))
		if err != nil {
			return nil, false, err
		}
		if record == nil {
			continue
		}
		r := codec.Reader{Rest: record}
		format, millis := r.Byte(), int64(r.Uvarint())
		if r.Failed() || format != tokenFormat {
			return nil, false, storage.Errorf(storage.Corrupt, "the record of a transaction's token")
		}
		return r.Rest, a.millis-millis < TokenWindow, nil
	}
	return nil, false, nil
}

// token is the record at a key, nil if there is none.
func (a *applier) token(key []byte) ([]byte, error) {
	if record, ok := a.tokens.fresh[string(key)]; ok {
		return record, nil
	}
	record, err := a.p.engine.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	return record, err
}

// remember keeps a value under a name, for TokenWindow.
func (a *applier) remember(name, value []byte) {
	if a.tokens.fresh == nil {
		a.tokens.fresh = map[string][]byte{}
	}
	key := tokenKey(a.p.ks, a.p.group, tokenPeriod(a.millis), name)
	record := append(binary.AppendUvarint([]byte{tokenFormat}, uint64(a.millis)), value...)
	a.batch.Put(key, record)
	a.tokens.fresh[string(key)] = record
	a.tokens.noted++
}

// trimTokens deletes tokens that no longer count, a bounded number, but more than the
// entry has brought.
func (a *applier) trimTokens() error {
	t := &a.tokens
	n := trimStep + 2*t.noted + a.trimming.extra
	t.noted = 0
	if a.level < command.ThirdLevel || t.turned {
		return nil
	}
	for ; n > 0; n-- {
		if len(t.old) == 0 {
			if err := a.findOldTokens(); err != nil || len(t.old) == 0 {
				return err
			}
		}
		a.batch.Delete(t.old[0])
		t.old = t.old[1:]
	}
	return nil
}

// oldTokens is how many tokens are looked up at a time.
const oldTokens = 1024

// findOldTokens looks up tokens that can go, once in a period if there are few.
func (a *applier) findOldTokens() error {
	t := &a.tokens
	period := tokenPeriod(a.millis)
	if period < 2 || t.swept == period {
		return nil
	}
	if t.from == nil {
		t.from = groupKey(a.p.ks, sectionTokens, a.p.group)
	}
	view := a.p.engine.View()
	defer view.Close()
	it := view.Iterate(t.from, tokenKey(a.p.ks, a.p.group, period-1, nil), false)
	defer it.Close()
	for len(t.old) < oldTokens && it.Next() {
		t.old = append(t.old, bytes.Clone(it.Key()))
	}
	if len(t.old) < oldTokens {
		t.swept = period
	}
	if last := len(t.old) - 1; last >= 0 {
		t.from = append(bytes.Clone(t.old[last]), 0)
	}
	return it.Err()
}
