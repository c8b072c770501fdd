package partial

import "github.com/roundtabledb/roundtable/cmd/tools/wan"

// Proxies returns the Network of nodes that connect through n.
func Proxies(n *wan.Network) Network { return proxies{n} }

type proxies struct{ *wan.Network }

func (p proxies) Drop(links []Link, onlyLarge bool) error {
	for _, l := range links {
		if onlyLarge {
			p.SetMTU(l.From, l.To, MTU)
		} else {
			p.CutWay(l.From, l.To)
		}
	}
	return nil
}

func (p proxies) Restore(links []Link) error {
	for _, l := range links {
		p.SetMTU(l.From, l.To, 0)
		p.HealWay(l.From, l.To)
	}
	return nil
}
