package integrity

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestJudge(t *testing.T) {
	own := func(sum uint64) digest { return digest{Sum: sum, Independent: true} }
	copied := func(sum uint64) digest { return digest{Sum: sum} }
	lacks := digest{Sum: 7, Independent: true, Mismatch: &layout.CountMismatch{Missing: true}}
	exceeds := digest{Sum: 8, Mismatch: &layout.CountMismatch{}}
	index := digest{Sum: 9, Mismatch: &layout.CountMismatch{Missing: true, IndexOnly: true}}
	for name, c := range map[string]struct {
		digests            []digest
		inherited, refused bool
		keep               cluster.NodeID
		rebuilt, remedy    string
	}{
		"equal":                          {digests: []digest{own(1), copied(1), copied(1)}},
		"two witnesses":                  {digests: []digest{own(1), own(1), own(2)}, rebuilt: "c"},
		"a witness and its copy":         {digests: []digest{own(1), copied(1), own(2)}, remedy: remedyChoose},
		"one complete peer":              {digests: []digest{lacks, lacks, copied(1)}, rebuilt: "ab"},
		"one complete, one absent":       {digests: []digest{lacks, own(1)}, rebuilt: "a"},
		"none complete":                  {digests: []digest{lacks, lacks, exceeds}, remedy: remedyNoMatch},
		"the same loss everywhere":       {digests: []digest{lacks, lacks, lacks}, remedy: remedyNoMatch},
		"a repairable index":             {digests: []digest{lacks, index, index}, remedy: remedyIndex},
		"resurrected items":              {digests: []digest{exceeds, exceeds, own(1)}, rebuilt: "ab"},
		"counts from a damaged leader":   {digests: []digest{exceeds, exceeds, own(1)}, inherited: true, remedy: remedyInherited},
		"a loss after a split":           {digests: []digest{lacks, copied(1), own(1)}, inherited: true, rebuilt: "a"},
		"counts of resurrected items":    {digests: []digest{lacks, lacks, own(1)}, inherited: true, remedy: remedyInherited},
		"the same with one absent":       {digests: []digest{lacks, own(1)}, inherited: true, remedy: remedyInherited},
		"a choice against the counts":    {digests: []digest{exceeds, exceeds, own(1)}, inherited: true, keep: "a", rebuilt: "c"},
		"a choice of a known loss":       {digests: []digest{lacks, lacks, own(1)}, keep: "a", refused: true},
		"a choice of an absent node":     {digests: []digest{lacks, own(1)}, keep: "c", refused: true},
		"the operator's choice":          {digests: []digest{own(1), copied(1), own(2)}, keep: "c", rebuilt: "ab"},
		"a choice against two witnesses": {digests: []digest{own(2), own(1), own(1)}, keep: "a", refused: true},
	} {
		b := ballot{size: 3, inherited: c.inherited, keep: c.keep}
		for i, d := range c.digests {
			b.present = append(b.present, &voter{peer: cluster.PeerID{Node: cluster.NodeID("abc"[i : i+1])}, response: response{Digest: &d}})
		}
		var rebuilt, remedy string
		out := b.judge(finding.Finding{})
		if out.Refused != c.refused || c.refused && out.Majority != nil {
			t.Errorf("%s: %+v", name, out)
		}
		for _, f := range out.Findings {
			if remedy = f.Remedy; f.Kind == finding.DivergentPeer {
				rebuilt += string(f.Node)
			}
		}
		if rebuilt != c.rebuilt || remedy != c.remedy {
			t.Errorf("%s: rebuilds %q with the remedy %q, want %q and %q", name, rebuilt, remedy, c.rebuilt, c.remedy)
		}
	}
}
