package dispatch

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestLaneOfCommands(t *testing.T) { synctest.Test(t, testLaneOfCommands) }

func testLaneOfCommands(t *testing.T) {
	tr := transport.New(transport.Options{
		Self:    "a",
		Resolve: func(id cluster.NodeID) (string, bool) { return string(id), true },
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	})
	defer tr.Close()
	tr.Call("busy", transport.Data0, transport.FirstTestMethod, 9, make([]byte, 1<<20), time.Minute, func([]byte, error) {})
	d := Dispatcher{transport: tr, near: func(id cluster.NodeID) bool { return id != "far" }}
	put := command.Command{Kind: command.Put}
	for _, tt := range []struct {
		name string
		cmd  command.Command
		size int
		to   cluster.NodeID
		want transport.Lane
	}{
		{"small", put, smallCommand, "b", transport.Data0},
		{"large", put, smallCommand + 1, "b", transport.Client},
		{"returns an item", command.Command{Kind: command.Update, Return: command.ReturnAllNew}, 100, "b", transport.Client},
		{"another region", put, 100, "far", transport.Client},
		{"backlog", put, 100, "busy", transport.Client},
	} {
		if got := d.lane(&call{target: Target{Group: 9}, node: tt.to, small: isSmall(&tt.cmd, tt.size)}); got != tt.want {
			t.Errorf("%s: lane = %s, want %s", tt.name, got, tt.want)
		}
	}
}
