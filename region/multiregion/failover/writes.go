package failover

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/multiregion"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// pageStates bounds the work of a request, together with machine.MaxPageBytes.
const pageStates = 1000

// page is the response of GET /outage/{table}/writes?source=…&since=…&until=…&from=….
type page struct {
	Writes  []lateWrite `json:"writes"`
	Scanned int         `json:"scanned"`
	// Rewritten counts the items that the source wrote after the period, which hides its earlier writes.
	Rewritten int      `json:"rewritten"`
	Gaps      []string `json:"gaps,omitempty"`
	// Next is the from of the following page, or empty after the last one.
	Next string `json:"next,omitempty"`
}

// lateWrite is the source's last write of an item.
type lateWrite struct {
	Key           json.RawMessage    `json:"key"`
	Written       multiregion.Write  `json:"written"`
	OverwrittenBy *multiregion.Write `json:"overwrittenBy,omitempty"`
	// Merged names the attributes that still hold the write, if a newer one was merged with it.
	Merged []string `json:"merged,omitempty"`
	// Current is the item as it is now, or null if it is deleted.
	Current json.RawMessage `json:"current"`
}

func (s *outageReporter) writes(ctx context.Context, t *catalog.Table, query url.Values) (any, error) {
	p, err := s.parsePeriod(t, query)
	if err != nil {
		return nil, err
	}
	if p.Source == "" || p.Since.IsZero() || p.Until.IsZero() {
		return nil, storage.Validationf("source, since and until are required")
	}
	cursor, sameTable := strings.CutPrefix(query.Get("from"), t.ID+".")
	from, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || cursor != "" && !sameTable {
		return nil, storage.Validationf("from is not a position in table %s; the table may have been recreated", t.Name)
	}
	states, next, err := s.env.Node().Router().Versions(ctx, t, from, pageStates)
	if err != nil {
		return nil, err
	}
	out := &page{Writes: []lateWrite{}, Scanned: len(states.Stored)}
	if len(next) > 0 {
		out.Next = t.ID + "." + base64.RawURLEncoding.EncodeToString(next)
	}
	if states.CollectedMillis > max(p.Since.UnixMilli(), 0) {
		out.Gaps = append(out.Gaps, "deleted items may be missing: tombstone collection has passed the start of the period")
	}
	for i := range states.Stored {
		if err := out.add(t, p, &states.Stored[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// add lists a state if the source's last write of it falls within the period.
func (out *page) add(t *catalog.Table, p period, state *layout.Record) error {
	v, err := lastWrite(state, p.Source)
	if err != nil || v.IsZero() || v.Time.Millis() < p.Since.UnixMilli() {
		return err
	}
	if v.Time.Millis() > p.Until.UnixMilli() {
		out.Rewritten++
		return nil
	}
	key, err := t.DecodeKey(state.Key)
	if err != nil {
		return fmt.Errorf("key of a late write: %w", err)
	}
	late := lateWrite{Key: awsjson.AppendItem(nil, item.Encode(key)), Written: multiregion.WriteOf(v)}
	if v != state.Version {
		if late.Merged, err = attributesOf(v, state, key); err != nil {
			return err
		}
		if late.Merged == nil {
			late.OverwrittenBy = new(multiregion.WriteOf(state.Version))
		}
	}
	if state.Exists {
		late.Current = awsjson.AppendItem(nil, state.Item)
	}
	out.Writes = append(out.Writes, late)
	return nil
}

// attributesOf lists the attributes of a merged item that a write has set, removed or added to, and
// that nothing has replaced since. It leaves out the key, which every update writes.
func attributesOf(v hlc.Version, state *layout.Record, key item.Item) (names []string, _ error) {
	if state.Metadata == nil {
		return nil, nil
	}
	sources, err := machine.AttributeSources(state)
	for _, s := range sources {
		counted := slices.ContainsFunc(s.Increments, func(added crdt.Increments) bool { return added.Last == v })
		if (s.Version == v || counted) && key.Get(s.Name).IsZero() {
			names = append(names, s.Name)
		}
	}
	return names, err
}

// lastWrite returns a region's newest version that a state is or has replaced, or zero.
func lastWrite(state *layout.Record, region string) (last hlc.Version, _ error) {
	if state.Version.Region == region {
		return state.Version, nil
	}
	r := codec.Reader{Rest: state.Saw}
	for len(r.Rest) > 0 && !r.Failed() {
		if v := hlc.Read(&r); v.Region == region && v.Newer(last) {
			last = v
		}
	}
	return last, r.Err("version vector")
}
