package transport_test

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

// appendThroughPipeline is AppendEntries by a pipeline of its own.
func appendThroughPipeline(g *transport.GroupTransport, to raft.ServerAddress, args *raft.AppendEntriesRequest) error {
	p, err := g.AppendEntriesPipeline("", to)
	if err != nil {
		return err
	}
	defer p.Close()
	future, err := p.AppendEntries(args, new(raft.AppendEntriesResponse))
	if err != nil {
		return err
	}
	return future.Error()
}

func TestUnloadedEntriesAreReadWhenSent(t *testing.T) {
	for name, send := range map[string]func(*transport.GroupTransport, raft.ServerAddress, *raft.AppendEntriesRequest) error{
		"pipeline": appendThroughPipeline,
		"call": func(g *transport.GroupTransport, to raft.ServerAddress, args *raft.AppendEntriesRequest) error {
			return g.AppendEntries("", to, args, new(raft.AppendEntriesResponse))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				defer c.stop()
				a, b := c.add("a", handleEcho), c.add("b", handleEcho)
				from, to, log := a.Raft(5, peerID(a)), b.Raft(5, peerID(b)), raft.NewInmemStore()
				from.SetHooks(transport.GroupHooks{ReadEntry: log.GetLog, Persist: true})
				data := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, 400_000) }
				args := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 1}
				for index := uint64(1); index <= 5; index++ {
					entry := raft.Log{Index: index, Term: 1, Data: data(index)}
					if err := log.StoreLog(new(entry)); err != nil {
						t.Fatal(err)
					}
					if from.Unload(&entry); entry.Data[0] != 0 {
						t.Errorf("entry %d has kept its data", index)
					}
					args.Entries = append(args.Entries, &entry)
				}
				received, done := make(chan uint64, 100), make(chan struct{})
				defer close(done)
				go func() {
					for {
						select {
						case rpc := <-to.Consumer():
							for _, entry := range rpc.Command.(*raft.AppendEntriesRequest).Entries {
								if received <- entry.Index; !bytes.Equal(entry.Data, data(entry.Index)) {
									t.Errorf("entry %d arrived with other data", entry.Index)
								}
							}
							rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
						case <-done:
							return
						}
					}
				}()
				if err := send(from, to.LocalAddr(), args); err != nil || len(received) != 5 {
					t.Errorf("%d entries arrived: %v", len(received), err)
				}
				if err := log.StoreLog(&raft.Log{Index: 5, Term: 2, Data: data(6)}); err != nil {
					t.Fatal(err)
				}
				if send(from, to.LocalAddr(), args) == nil {
					t.Error("a replaced entry was sent")
				}
				if err := log.DeleteRange(1, 2); err != nil {
					t.Fatal(err)
				}
				if err := send(from, to.LocalAddr(), args); !errors.Is(err, raft.ErrLogNotFound) {
					t.Errorf("after the log was truncated: %v", err)
				}
			})
		})
	}
}
