package machine_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestFence(t *testing.T) {
	p := machinetest.New(t, layout.Meta{Group: 7, Table: "t"}, "amber")
	batch := command.Batch{Level: command.VersionFences - 1, Time: 1, WallMillis: 1000}
	expect := func(want storage.Kind, cmd command.Command) {
		t.Helper()
		res, err := machinetest.Apply(p, batch, &cmd)
		if err != nil || (res.Err == nil) != (want == storage.Other) || res.Err != nil && res.Err.Kind != want {
			t.Fatalf("command of kind %d: %v, %v; want %v", cmd.Kind, err, res.Err, want)
		}
	}
	const ok, name = storage.Other, machine.FencePrefix + "1"
	value := item.Encode(item.NewItem(item.Attribute{Name: "id", Value: item.String("a")}))
	txn := &command.Txn{ID: command.NewTxnID(1000, [8]byte{1}), Decision: command.Committed}
	put := command.Command{Kind: command.Put, Key: []byte("a"), Item: value}
	fence := command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Name: name, Op: command.Register, State: []byte("seal")}}

	expect(storage.Unavailable, fence)
	batch.Level = command.VersionFences
	expect(ok, command.Command{Kind: command.Put, Key: []byte("locked"), Item: value, Txn: txn})
	expect(ok, fence)
	if len(p.Consumers()[name].State) != 0 {
		t.Error("the fence is sealed while an item is locked")
	}
	for _, write := range []command.Command{
		put,
		{Kind: command.Update, Key: put.Key, Item: value},
		{Kind: command.Delete, Key: put.Key},
		{Kind: command.Put, Key: put.Key, Item: value, Txn: txn},
		{Kind: command.Transact, Ops: []command.Command{put}},
		{Kind: command.Transact, Ops: []command.Command{put}, Txn: &command.Txn{Token: []byte("token")}},
	} {
		expect(storage.ResourceNotFound, write)
	}
	expect(ok, command.Command{Kind: command.Finish, Key: []byte("locked"), Txn: txn})
	expect(ok, fence)
	if got, meta := p.Consumers()[name], p.Meta(); string(got.State) != "seal" || got.Seq != meta.NextSeq-1 || meta.Items != 1 {
		t.Errorf("after the transaction the fence is %+v, in %+v", got, meta)
	}
	expect(ok, command.Command{Kind: command.Merge, Key: put.Key, Item: value, Version: hlc.Version{Time: 1, Region: "birch"}})
	if meta := p.Meta(); meta.FirstSeq != meta.NextSeq {
		t.Error("the fence holds back the change log")
	}
	fence.Consumer.Op = command.Remove
	expect(ok, fence)
	expect(ok, put)
}

// Earlier releases expire items behind a handover fence, and peers of both kinds apply the same log.
func TestHandoverFenceStopsExpiryFromItsVersion(t *testing.T) {
	for clusterVersion, want := range map[command.ClusterVersion]int64{command.VersionStrongExtensions - 1: 0, command.VersionStrongExtensions: 1} {
		p := machinetest.New(t, layout.Meta{Group: 7, Table: "t"}, "amber")
		key, value := []byte("a"), item.Encode(item.NewItem(item.Attribute{Name: "ttl", Value: item.Num(item.NumberFromInt(1))}))
		for _, cmd := range []command.Command{
			{Kind: command.Configure, Settings: command.Settings{Epoch: 1, TTLAttribute: "ttl"}},
			{Kind: command.Put, Key: key, Item: value},
			{Kind: command.Consumer, Consumer: command.ConsumerChange{Name: machine.HandoverFencePrefix + "1", Op: command.Register}},
			{Kind: command.Tend, Key: key},
		} {
			if res, err := machinetest.Apply(p, command.Batch{Level: clusterVersion, Time: 1, WallMillis: 5000}, &cmd); err != nil || res.Err != nil {
				t.Fatalf("command of kind %d: %v, %v", cmd.Kind, err, res.Err)
			}
		}
		if got := p.Meta().Items; got != want {
			t.Errorf("%d items are left at cluster version %d, want %d", got, clusterVersion, want)
		}
	}
}
