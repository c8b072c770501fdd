package machine

import (
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// op is a command as the model understands it.
type op struct {
	kind             command.Kind
	key              string
	state            modelState // Put, Merge
	condition        string
	update           string
	ret              command.Return
	returnOnFailure  bool
	version          hlc.Version
	ops              []op
	token, digest    string
	txn              command.Txn // of several partitions, if it has an ID
	consumer         command.ConsumerChange
	settings         command.Settings
	session, seq, lo uint64
}

func (o op) command() command.Command {
	c := command.Command{Kind: o.kind, Key: []byte(o.key), Return: o.ret, ReturnOnFailure: o.returnOnFailure}
	switch o.kind {
	case command.Put:
		c.Item = o.state.item(o.key)
	case command.Update:
		c = update(o.key, o.update)
		c.Return, c.ReturnOnFailure = o.ret, o.returnOnFailure
	case command.Merge:
		c.Version = o.version
		if o.state.exists {
			c.Item = o.state.item(o.key)
		}
	case command.Transact:
		for _, part := range o.ops {
			c.Ops = append(c.Ops, part.command())
		}
		if o.token != "" {
			c.Txn = &command.Txn{Token: []byte(o.token), Digest: []byte(o.digest)}
		}
	case command.Consumer:
		c.Consumer = o.consumer
	case command.Configure:
		c.Settings = o.settings
	}
	if o.condition != "" {
		c = when(c, o.condition)
	}
	if o.txn.ID != (command.TxnID{}) || o.kind == command.Resolve {
		c.Txn = &o.txn
	}
	return request(c, o.session, o.seq, o.lo)
}

// genOp draws a command. Keys from "z" on are out of the partition's range.
func genOp(t *rapid.T, nested bool) op {
	kinds := []command.Kind{command.Put, command.Put, command.Update, command.Update, command.Delete}
	if nested {
		kinds = append(kinds, command.Check)
	} else {
		kinds = append(kinds, command.Merge, command.Transact, command.Consumer, command.Tend, command.Configure, command.Commit, command.Resolve, command.Finish, command.Finish)
	}
	o := op{kind: rapid.SampledFrom(kinds).Draw(t, "kind")}
	if !nested && rapid.IntRange(0, 2).Draw(t, "dedup") == 0 {
		o.session, o.seq = rapid.Uint64Range(1, 3).Draw(t, "session"), rapid.Uint64Range(1, 12).Draw(t, "seq")
		o.lo = rapid.Uint64Range(0, 13).Draw(t, "low")
	}
	switch o.kind {
	case command.Consumer:
		o.consumer = command.ConsumerChange{
			Name: rapid.SampledFrom([]string{"index", "region:us", "region:ap"}).Draw(t, "name"),
			Op:   command.ConsumerOp(rapid.IntRange(1, 3).Draw(t, "op")),
			Seq:  rapid.Uint64Range(0, 40).Draw(t, "seq"), State: []byte(rapid.SampledFrom([]string{"", "s"}).Draw(t, "state")),
		}
		return o
	case command.Configure:
		o.settings = command.Settings{Epoch: rapid.Uint64Range(1, 4).Draw(t, "epoch"),
			TTLAttribute: rapid.SampledFrom([]string{"", "n", "n", "v"}).Draw(t, "expiry")}
		o.settings.Stream = command.StreamSettings{ID: rapid.Uint64Range(0, 2).Draw(t, "stream"), View: command.StreamView(rapid.IntRange(0, 3).Draw(t, "images")),
			RetentionMillis: rapid.SampledFrom([]int64{0, 0, 2 * schema.StreamRetention}).Draw(t, "keep")}
		for _, d := range modelIndexes {
			if d.Building = rapid.Bool().Draw(t, "building"); rapid.Bool().Draw(t, "index") {
				o.settings.Indexes = append(o.settings.Indexes, d)
			}
		}
		return o
	case command.Transact:
		for range rapid.IntRange(1, 3).Draw(t, "ops") {
			o.ops = append(o.ops, genOp(t, true))
		}
		o.token = rapid.SampledFrom([]string{"", "s", "t"}).Draw(t, "token")
		o.digest = rapid.SampledFrom([]string{"", "", "other"}).Draw(t, "digest")
		return o
	}
	o.key = rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "z"}).Draw(t, "key")
	if !nested {
		o.txn = genTxn(t, o.kind)
	}
	if o.kind >= command.Commit {
		return o
	}
	o.state = modelState{exists: true, v: rapid.SampledFrom([]string{"", "a", "b", "long text"}).Draw(t, "v"),
		n: rapid.IntRange(0, 3).Draw(t, "n")}
	if o.kind == command.Tend {
		return o
	}
	if o.kind == command.Merge {
		o.state.exists = rapid.Bool().Draw(t, "exists")
		o.version = hlc.Version{Time: hlc.FromMillis(rapid.Int64Range(1, 60).Draw(t, "ms")),
			Region: rapid.SampledFrom([]string{"ap", home, "us"}).Draw(t, "region")}
		return o
	}
	if o.kind == command.Update {
		o.update = rapid.SampledFrom(slices.Sorted(maps.Keys(modelUpdates))).Draw(t, "update")
	}
	o.condition = rapid.SampledFrom(slices.Sorted(maps.Keys(modelConditions))).Draw(t, "condition")
	o.ret = command.Return(rapid.IntRange(0, 4).Draw(t, "return"))
	o.returnOnFailure = rapid.Bool().Draw(t, "image")
	return o
}

// history draws entries; some are configurations.
func history(t *rapid.T) [][]op {
	return rapid.SliceOfN(rapid.SliceOfN(rapid.Custom(func(t *rapid.T) op { return genOp(t, false) }), 0, 6), 1, 30).Draw(t, "entries")
}

// genClusterVersion draws an entry's cluster version. Any order is allowed, because a leader may not yet
// know of a higher version.
var genClusterVersion = rapid.SampledFrom([]command.ClusterVersion{command.V1, command.V2, command.V3, command.V4, command.V5, command.V6, command.V7})
