package node

import (
	"errors"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/handshake"
	"github.com/roundtabledb/roundtable/cluster/membership/version"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
)

func TestShareReportsWhatDoesNotFit(t *testing.T) {
	open := func(engine, log int64) *Node {
		n, err := New(Config{
			ID: "a", Region: "eu", InMemory: true, MemoryBudget: engine << 20, LogCacheBytes: log << 20,
			Listener: recovery.IdleListener(), Fatal: func(err error) { t.Error(err) },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	host := open(64, 32) // of a process with 256 MiB
	var embedded []*Node
	for clusters := range 4 {
		if excess := host.Share(embedded); (excess > 0) != (clusters == 3) {
			t.Errorf("%d clusters exceed the budget by %d bytes", clusters, excess)
		}
		embedded = append(embedded, open(32, 8))
	}
}

func TestIsRemoved(t *testing.T) {
	for _, why := range []catalog.Leaving{catalog.Removed, catalog.Replaced} {
		if err := handshake.RemovedError(&catalog.Departure{Node: "a", Why: why}, "eu"); !IsRemoved(err) || !errors.Is(err, ErrRemoved) {
			t.Errorf("not recognised: %v", err)
		}
	}
	for _, err := range []error{nil, errors.New("disk failed"), version.Check("eu", "a", 2, 1), handshake.DiskMismatchError(new(catalog.Node))} {
		if IsRemoved(err) || errors.Is(err, ErrRemoved) {
			t.Errorf("taken for a removal: %v", err)
		}
	}
}
