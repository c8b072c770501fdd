package transport_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Each callback runs once, whether its reply is sent or its stream has ended.
func TestAfterReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var pending sync.WaitGroup
		client := c.add("n1", nil)
		server := c.add("n2", func(tr *transport.Transport) {
			tr.Handle(echo, func(from cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
				pending.Add(1)
				reply(body, nil)
				go tr.AfterReplies(from, transport.Client, pending.Done)
			})
		})
		for _, size := range []int{1, 2 << 20, 1} {
			if err := client.echo(t.Context(), "n2", strings.Repeat("x", size)); err != nil {
				t.Error(err)
			}
			pending.Wait()
		}
		pending.Add(2)
		go server.AfterReplies("n1", transport.Client, pending.Done)
		c.stop()
		server.AfterReplies("n1", transport.Client, pending.Done)
		pending.Wait()
	})
}
