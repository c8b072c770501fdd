package rollback

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

type logAt uint64

func (l logAt) Position() uint64 { return uint64(l) }

func TestSuspicionSurvivesRestartsUntilCleared(t *testing.T) {
	o := DetectorOptions{Identity: clustertest.Identity(t), Process: 7, Log: logAt(100), Logger: clustertest.Logger}
	clustertest.Must(t, RecordStart(o.Identity, 7, 50))
	det, store := NewDetector(o), o.Identity.Read().Store
	det.Observe("b", transport.Incarnation{Store: store, Boot: 1, Process: 7, Position: 100})
	det.Observe("b", transport.Incarnation{Store: "another", Boot: 9})
	if det.Suspected() {
		t.Error("suspected without evidence")
	}
	det.Observe("b", transport.Incarnation{Store: store, Boot: 9})
	if ok := det.Suspected(); !ok {
		t.Error("not suspected after a forgotten start")
	}
	if got := o.Identity.Read().Boot; got != 10 {
		t.Errorf("boot count = %d, want 10", got)
	}
	det = NewDetector(o)
	if ok := det.Suspected() && len(det.detected) == 1; !ok {
		t.Error("not suspected and signalled after a restart")
	}
	clustertest.Must(t, det.clear())
	if det.Suspected() || NewDetector(o).Suspected() {
		t.Error("suspected after catching up")
	}
}
