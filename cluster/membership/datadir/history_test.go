package datadir

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestHistoryIncludes(t *testing.T) {
	m := History{Starts: []Start{{Boot: 4, Process: 40, Position: 100}, {Boot: 6, Process: 60, Position: 150}}}
	const boot, position = 6, 200
	for _, tt := range []struct {
		name        string
		incarnation transport.Incarnation
		known       bool
	}{
		{"longer ago than is noted", transport.Incarnation{Boot: 3, Process: 30, Position: 90}, true},
		{"an earlier start", transport.Incarnation{Boot: 4, Process: 40, Position: 150}, true},
		{"more of an earlier start than is left", transport.Incarnation{Boot: 4, Process: 40, Position: 151}, false},
		{"an earlier start that was another", transport.Incarnation{Boot: 4, Process: 41, Position: 120}, false},
		{"a start that nobody met", transport.Incarnation{Boot: 5, Process: 50, Position: 150}, true},
		{"this start", transport.Incarnation{Boot: 6, Process: 60, Position: 200}, true},
		{"this start, by the catalog of an older version", transport.Incarnation{Boot: 6}, true},
		{"another one in its place", transport.Incarnation{Boot: 6, Process: 61, Position: 150}, false},
		{"a later start", transport.Incarnation{Boot: 7, Process: 70}, false},
	} {
		if got := m.Includes(tt.incarnation, boot, position); got != tt.known {
			t.Errorf("%s: known is %t", tt.name, got)
		}
	}
}
