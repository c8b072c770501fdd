package admission

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestQuorumDebtIgnoresAMinority(t *testing.T) {
	for _, c := range []struct {
		debts []float64
		want  float64
	}{
		{nil, 0},
		{[]float64{0.7}, 0.7},
		{[]float64{0.7, 0}, 0.7},
		{[]float64{1, 0, 0.2}, 0.2},
		{[]float64{1, 0, 0.8, 0}, 0.8},
		{[]float64{1, 1, 0, 0, 0}, 0},
	} {
		var peers []cluster.PeerID
		nodes := map[cluster.NodeID]signal{}
		for i, debt := range c.debts {
			id := cluster.NodeID(strconv.Itoa(i))
			peers, nodes[id] = append(peers, cluster.PeerID{Node: id}), signal{Debt: debt}
		}
		if got := quorumDebt(peers, nodes); got != c.want {
			t.Errorf("debts %v: got %v, want %v", c.debts, got, c.want)
		}
	}
}

func TestSignalsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := signals{received: map[cluster.NodeID]signal{"a": {Debt: 1, at: time.Now()}}}
		time.Sleep(2 * pollEvery)
		if s.current()["a"].Debt != 1 {
			t.Error("one missed poll dropped the signal")
		}
		time.Sleep(signalLifetime)
		if got := s.current(); len(got) > 0 {
			t.Errorf("a silent node still counts: %v", got)
		}
	})
}

func TestSignalWireFormat(t *testing.T) {
	got, err := json.Marshal(signal{Busy: 0.5, Debt: 1, Short: []string{"a"}})
	if want := `{"busy":0.5,"debt":1,"short":["a"]}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestReportNamesRecentShortages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full bool
		var refused int64
		r := resources{
			controller: New(Options{CPUs: 1}),
			watches: map[Resource]*watch{
				Memory:      {read: func() (bool, int64) { return false, refused }},
				Connections: {read: func() (bool, int64) { return full, 0 }},
				wal:         {read: func() (bool, int64) { return full, refused }},
			},
		}
		expect := func(when string, want ...string) {
			t.Helper()
			if got := r.report(); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		expect("at the start")
		full, refused = true, 1
		expect("during the shortage", "memory", "connections", "wal")
		full = false
		time.Sleep(ExhaustedFor / 2)
		expect("soon after it", "memory", "wal")
		time.Sleep(ExhaustedFor)
		expect("long after it")
		refused++
		time.Sleep(time.Hour)
		expect("an hour after a refusal that nobody read")
	})
}
