package machine

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

func rigAtVersion(t testing.TB, clusterVersion command.ClusterVersion) *rig {
	r := newRig(t)
	r.level, r.wall = clusterVersion, 1000
	return r
}

func text(n int) string { return strings.Repeat("x", n) }

// putValue puts an item whose only attribute is "l".
func putValue(key string, v item.Value) command.Command {
	return command.Command{Kind: command.Put, Key: []byte(key), Item: item.Encode(item.Item{}.With("l", v))}
}

// indexOn configures one index. Each letter names a key attribute.
func indexOn(partition, sort string) command.Command {
	return command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Indexes: []index.Definition{
		{ID: 1, Name: "gsi", Partition: stringKeys(partition), Sort: stringKeys(sort), ProjectsAll: true},
	}}}
}

// Peers of 78477bb apply entries of cluster version 6 beside ours. The hash is the one that
// they reach; it covers the results too, through the session.
func TestVersion6KeepsItsResultsAtTheLimits(t *testing.T) {
	r := rigAtVersion(t, command.V6)
	for i, c := range []command.Command{
		indexOn("g", ""),
		put("a", "g", text(2049)), put("b", "g", text(16_360)), put("c", "h", text(3000)),
		update("a", "SET n = :one"), update("c", "SET g = h"), {Kind: command.Tend, Key: []byte("a")}, del("b"),
		putValue("sets", tinySets(180_000)),
		putValue("list", repeated(item.String(text(1000)), 150)),
		update("list", "SET a = list_append(l, l), b = l"),
		update("list", "SET a = list_append(l, l), b = l, c = absent"),
		update("list", "SET a = list_append(l, l), b = l, c = l + l"),
		update("list", "SET a = list_append(l, l) REMOVE l"),
	} {
		r.do(request(c, 1, uint64(i+1), 1))
	}
	if got, want := hash(t, r.p), uint64(0xf8db6b858f5b80f3); got != want {
		t.Errorf("the state has hash %#x, want %#x", got, want)
	}
}
