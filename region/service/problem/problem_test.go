package problem

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestListMergesAndOrders(t *testing.T) {
	var l List
	if l.Problems() == nil {
		t.Error("an empty list is nil, which release 1.0.0 takes for an older node")
	}
	l.Add(HotKey, Subject{}, "hot").Tables("b").Detail("first\r\nline")
	l.Add(HotKey, Subject{}, "hot").Tables("a", "b").Detail("second")
	link := l.Add(LinkDown, Subject{}, "link")
	under := l.Add(UnderReplicated, Subject{}, "under").EffectOf(link)
	link.EffectOf(l.Add(SinglePointOfFailure, Subject{}, "single").EffectOf(under)) // a cycle would hide all three
	got := l.Problems()
	if len(got) != 2 || got[0].Message != "link" || got[0].Severity != critical || len(got[0].Effects) != 2 ||
		got[1].Detail != "first line" || !slices.Equal(got[1].Tables, []string{"a", "b"}) {
		t.Errorf("problems = %+v", got)
	}
}

func TestListAndGaugeAreBounded(t *testing.T) {
	for tables, want := range map[int]int{maxPerCode: maxPerCode, 1000: maxPerCode + 1} {
		var l List
		for i := range tables {
			l.Add(TableDiverged, Subject{}, "table %d", i).Tables(fmt.Sprint(i))
		}
		var nonzero, total int
		for _, count := range (Scrape{Own: l.Problems()}).counts() {
			nonzero, total = nonzero+min(1, int(count)), total+int(count)
		}
		if listed := len(l.Problems()); listed != want || nonzero != want || total != tables {
			t.Errorf("%d tables: %d listed, and %d counted in %d series", tables, listed, total, nonzero)
		}
	}
}

func TestManyProblemsOfOneKindHideNoOther(t *testing.T) {
	var l List
	for i := range 1000 {
		l.Add(DestinationBehind, Subject{Kind: "kinesis"}, "stream %d", i).Tables(fmt.Sprint(i))
	}
	trigger := Subject{Kind: "trigger", Mapping: "m"}
	l.Add(DestinationBehind, trigger, "trigger").Tables("t")
	counts := Scrape{Own: l.Problems()}.counts()
	if counts[series{DestinationBehind, trigger, "t"}] != 1 || counts[series{DestinationBehind, Subject{Kind: "kinesis"}, ""}] != 1000-maxPerCode {
		t.Errorf("counts = %v", counts)
	}
}

func TestGaugeHasOnlyWhatTheNodeCanJudge(t *testing.T) {
	var l List
	l.Add(DiskSlow, Subject{Node: "a"}, "")
	l.Add(LinkDown, Subject{Node: "a", RemoteNode: "b"}, "")
	l.Add(UnderReplicated, Subject{Cluster: "eu"}, "").EffectOf(l.Add(NodeUnreachable, Subject{Node: "b"}, ""))
	l.Add(UnderReplicated, Subject{Cluster: "strong"}, "")
	for leads, want := range map[string]string{
		"":       "[disk_slow: link_down:a]",
		"eu":     "[disk_slow: link_down:a node_unreachable:b under_replicated:eu]",
		"strong": "[disk_slow: link_down:a under_replicated:strong]",
	} {
		counts := Scrape{Region: "eu", Own: l.Problems(), ClusterWide: l.Problems(), Clusters: strings.Fields(leads)}.counts()
		var got []string
		for s, count := range counts {
			for range count {
				got = append(got, s.code.name+":"+string(s.subject.Node)+s.subject.Cluster)
			}
		}
		slices.Sort(got)
		if _, checked := counts[series{code: RegionUnreachable}]; fmt.Sprint(got) != want || checked != (leads == "eu") {
			t.Errorf("the leader of %q exports %v, want %s; checks the region: %v", leads, got, want, checked)
		}
	}
}
