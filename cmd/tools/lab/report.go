package lab

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/storage/item"
)

// Report is the outcome of a step. The first report, for step 0, describes the initial state.
type Report struct {
	Step int `json:"step"`
	// Line is the step's line in its file.
	Line int `json:"line,omitempty"`

	Title   string   `json:"title,omitempty"`
	About   string   `json:"about,omitempty"`
	Regions []string `json:"regions,omitempty"`

	Comment string `json:"say,omitempty"`
	// Do describes the step's actions, and Responses what the regions returned.
	Do        []string `json:"do,omitempty"`
	Responses []string `json:"answers,omitempty"`
	// Isolated is what the regions held before replication, if the step isolated them, and Holds is what they held
	// afterwards. Both list only the items that the step changed.
	Isolated  []Holding  `json:"apart,omitempty"`
	Holds     []Holding  `json:"holds,omitempty"`
	Conflicts []Conflict `json:"conflicts,omitempty"`
	// Failed describes an expectation that did not hold.
	Failed string `json:"failed,omitempty"`
}

func (r *Report) fail(format string, args ...any) {
	if r.Failed != "" {
		r.Failed += "\n"
	}
	r.Failed += fmt.Sprintf(format, args...)
}

// Holding is an item, and the regions that hold it.
type Holding struct {
	Regions []string `json:"regions"`
	Table   string   `json:"table"`
	Item    string   `json:"item"`
}

// Conflict is a set of concurrent writes of one item in different regions.
type Conflict struct {
	Table string `json:"table"`
	// Won is zero if the item was Merged from several writes.
	Won    Write   `json:"won,omitzero"`
	Merged string  `json:"merged,omitempty"`
	Lost   []Write `json:"lost"`
	// LostAttributes says, by region, which part of a write was lost in a table with attribute-level merge.
	LostAttributes map[string][]string `json:"lostAttributes,omitempty"`
}

// Write is one region's write of an item.
type Write struct {
	Region string `json:"region"`
	Item   string `json:"item"`
	// Why says why it lost.
	Why string `json:"why,omitempty"`
}

// changed returns what the regions hold of each item that has changed in any of them.
func (r *replay) changed(before map[string]states) []Holding {
	var all []Holding
	for _, p := range r.places() {
		var here []Holding
		changed := false
		for _, g := range r.regions {
			if !r.serves(g, p.table) {
				continue
			}
			s := g.holds[p]
			changed = changed || !s.equal(before[g.name][p])
			text := r.text(p, s)
			i := slices.IndexFunc(here, func(h Holding) bool { return h.Item == text })
			if i < 0 {
				i, here = len(here), append(here, Holding{Table: p.table.Name, Item: text})
			}
			here[i].Regions = append(here[i].Regions, g.name)
		}
		if changed {
			all = append(all, here...)
		}
	}
	return all
}

// text formats an item with its key first. For a missing item it shows the key and the reason.
func (r *replay) text(p place, s state) string {
	e, gone := s.item, ""
	if e == nil {
		e, gone = item.Encoded(p.key), " (deleted)"
		if s.expired {
			gone = " (expired)"
		} else if s.version.IsZero() {
			gone = " (not there)"
		}
	}
	it, err := e.Decode()
	if err != nil {
		return err.Error()
	}
	return r.scenario.clock.itemText(it, p.table.keyNames()) + gone
}

// texts formats items of a table, in a fixed order.
func (r *replay) texts(items []item.Item, t *Table) string {
	if len(items) == 0 {
		return "nothing"
	}
	var all []string
	for _, it := range items {
		all = append(all, r.scenario.clock.itemText(it, t.keyNames()))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// judge finds the items that regions wrote concurrently. The regions must have converged.
func (r *replay) judge(apart map[string]states) []Conflict {
	var all []Conflict
	regions := r.connected()
	for _, p := range r.places() {
		if p.table.strong {
			continue // regions that differed were only behind
		}
		if p.table.merges() {
			if c, concurrent := r.judgeMerge(regions, apart, p); concurrent {
				all = append(all, c)
			}
			continue
		}
		var writes []state
		for _, g := range regions {
			s := apart[g.name][p]
			known := slices.ContainsFunc(writes, func(w state) bool { return w.version == s.version })
			if s.version != r.agreed[p].version && !known {
				writes = append(writes, s)
			}
		}
		slices.SortFunc(writes, func(a, b state) int { return b.version.Compare(a.version) })
		won := slices.IndexFunc(writes, func(w state) bool { return w.item.Equal(regions[0].holds[p].item) })
		if len(writes) < 2 || won < 0 {
			continue
		}
		c := Conflict{Table: p.table.Name, Won: Write{Region: writes[won].version.Region, Item: r.text(p, writes[won])}}
		for i, w := range writes {
			if i != won && (w.item != nil || writes[won].item != nil) {
				why := r.why(writes[won], w)
				if w.item.Equal(writes[won].item) {
					why += ", with the same result"
				}
				c.Lost = append(c.Lost, Write{Region: w.version.Region, Item: r.text(p, w), Why: why})
			}
		}
		if c.Lost != nil {
			all = append(all, c)
		}
	}
	return all
}

// why is the reason for which a write lost against another.
func (r *replay) why(won, lost state) string {
	ahead := time.Duration(won.version.Time.Millis()-lost.version.Time.Millis()) * time.Millisecond
	wrong := slices.ContainsFunc(r.regions, func(g *region) bool { return g.skew != 0 })
	switch {
	case lost.expired:
		return "an item that expires counts as deleted right after its last write"
	case ahead == 0:
		return "written in the same millisecond"
	case won.seen.Before(lost.seen):
		return fmt.Sprintf("written later, but %s earlier by the regions' clocks", shortly(ahead))
	case wrong:
		return fmt.Sprintf("written %s earlier by the regions' clocks", shortly(ahead))
	}
	return fmt.Sprintf("written %s earlier", shortly(ahead))
}

// Lines returns a function that prints reports as JSON lines.
func Lines(out io.Writer) func(*Report) error {
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	return func(r *Report) error { return e.Encode(r) }
}

// Text returns a function that prints human-readable reports.
func Text(out io.Writer) func(*Report) error {
	return func(r *Report) error {
		var b strings.Builder
		if r.Step == 0 {
			fmt.Fprintf(&b, "%s\n", r.Title)
			if r.About != "" {
				fmt.Fprintf(&b, "\n%s\n", r.About)
			}
			if r.Holds != nil {
				b.WriteString("\n")
			}
		} else if r.Comment != "" {
			fmt.Fprintf(&b, "\n%s\n", r.Comment)
		}
		for i, line := range r.Do {
			if i == 0 {
				fmt.Fprintf(&b, "\n%2d  %s\n", r.Step, line)
			} else {
				fmt.Fprintf(&b, "    %s\n", line)
			}
		}
		for _, line := range r.Responses {
			fmt.Fprintf(&b, "      %s\n", line)
		}
		writeHoldings(&b, r.Isolated)
		if r.Isolated != nil && r.Holds != nil {
			b.WriteString("      after replication:\n")
		}
		writeHoldings(&b, r.Holds)
		for _, c := range r.Conflicts {
			writeConflict(&b, c)
		}
		if r.Failed != "" {
			fmt.Fprintf(&b, "\n    FAILED, line %d: %s\n", r.Line, strings.ReplaceAll(r.Failed, "\n", "\n    "))
		}
		_, err := io.WriteString(out, b.String())
		return err
	}
}

func writeConflict(b *strings.Builder, c Conflict) {
	if c.Merged != "" {
		fmt.Fprintf(b, "      merged: %s %s\n", c.Table, c.Merged)
	} else {
		fmt.Fprintf(b, "      won:  %s's %s %s\n", c.Won.Region, c.Table, c.Won.Item)
	}
	for _, w := range c.Lost {
		part := ""
		if names := c.LostAttributes[w.Region]; names != nil {
			part = strings.Join(names, ", ") + " of "
		}
		fmt.Fprintf(b, "      LOST: %s%s's %s %s, %s\n", part, w.Region, c.Table, w.Item, w.Why)
	}
}

func writeHoldings(b *strings.Builder, all []Holding) {
	for _, h := range all {
		fmt.Fprintf(b, "      %s: %s %s\n", strings.Join(h.Regions, ", "), h.Table, h.Item)
	}
}
