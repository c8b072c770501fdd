package regionrestore

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// linkKind is the Resource.Kind of a link to another region.
const linkKind = "region-link"

func listLinks(state *catalog.State) (links []archive.Link) {
	for _, region := range slices.Sorted(maps.Keys(state.Links)) {
		l := state.Links[region]
		links = append(links, archive.Link{Region: region, Addresses: l.Addresses, Bandwidth: l.Bandwidth, Unlinked: l.Unlinked})
	}
	return links
}

// wasLinked reports whether the lost region's list, which may be nil, has a link to a region.
func wasLinked(list *archive.Resources, region string) bool {
	return list != nil && slices.ContainsFunc(list.Links, func(l archive.Link) bool { return l.Region == region && !l.Unlinked })
}

// addLinks reports the lost region's links. A restore never applies them: this region may be a
// rehearsal or a staging copy, which must not connect to the original's linked regions.
func (p *Plan) addLinks(state *catalog.State, links []archive.Link) {
	current := listLinks(state)
	for _, l := range links {
		if l.Region == p.Target {
			continue
		}
		r := Resource{Kind: linkKind, Name: l.Region, State: Restored, Note: "already set"}
		if !slices.ContainsFunc(current, l.Equal) {
			r.State, r.Note = Skipped, "only if this region replaces the lost one, run: "+linkCommand(l)
		}
		p.Resources = append(p.Resources, r)
	}
}

var plainWord = regexp.MustCompile(`^[\w.:-]+$`)

// linkCommand returns the shell command that sets a link.
func linkCommand(l archive.Link) string {
	words := append([]string{"link", l.Region}, l.Addresses...)
	if l.Unlinked {
		words = []string{"unlink", l.Region}
	} else if l.Bandwidth != 0 {
		words = append(words, "--bandwidth", strconv.FormatFloat(float64(l.Bandwidth)/1e6, 'f', -1, 64)+"MB")
	}
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return "roundtable region " + strings.Join(words, " ")
}
