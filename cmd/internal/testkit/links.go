package testkit

import (
	"slices"
	"strings"
	"time"
)

// maxDelay keeps a round trip within the timeouts of the calls between regions.
const maxDelay = 2 * time.Second

// pair names the two ends of a link.
type pair [2]string

// pairs returns the links that a list of regions selects: all for none, those of the region for
// one, and otherwise those among them.
func pairs(all, selected []string) (links []pair) {
	for i, a := range all {
		for _, b := range all[i+1:] {
			hasA, hasB := slices.Contains(selected, a), slices.Contains(selected, b)
			if len(selected) == 0 || hasA && hasB || len(selected) == 1 && (hasA || hasB) {
				links = append(links, pair{a, b})
			}
		}
	}
	return links
}

// checkRegions refuses regions that do not exist or are repeated.
func checkRegions(all, selected []string) error {
	for i, name := range selected {
		if len(all) == 0 {
			return errNoLinks
		}
		if !slices.Contains(all, name) {
			return badRequest("unknown region %.80q: the regions are %s", name, strings.Join(all, ", "))
		}
		if slices.Contains(selected[:i], name) {
			return badRequest("region %s is listed twice", name)
		}
	}
	return nil
}

var errNoLinks = badRequest("there are no links: start at least two regions")

func (r *Regions) cut(link pair) {
	r.wan.CutWay(link[0], link[1])
	r.wan.CutWay(link[1], link[0])
}

func (r *Regions) delay(link pair, d time.Duration) {
	r.wan.DelayWay(link[0], link[1], d)
	r.wan.DelayWay(link[1], link[0], d)
}

func (r *Regions) heal(link pair) {
	r.delay(link, 0)
	r.wan.HealWay(link[0], link[1])
	r.wan.HealWay(link[1], link[0])
	for i, from := range link {
		if p := r.Process(from); p != nil {
			if l := p.Replicator().Link(link[1-i]); l != nil {
				l.Met() // ends the backoff between attempts to connect
			}
		}
	}
}

// Partition isolates each of some regions from all others, and heals the remaining links.
func (r *Regions) Partition(isolated []string) {
	for _, link := range pairs(r.names, nil) {
		if slices.Contains(isolated, link[0]) || slices.Contains(isolated, link[1]) {
			r.cut(link)
		} else {
			r.heal(link)
		}
	}
}
