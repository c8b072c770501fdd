package sim

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// TestDeliveryCheckersNotice gives each checker a good history and bad ones.
func TestDeliveryCheckersNotice(t *testing.T) {
	type table = map[string]string
	h := tableHistory{baseline: table{"k": "0"}, puts: map[put]bool{{"k", "1"}: true, {"k", "2"}: true, {"k", "unknown"}: false}}
	of := func(id, before, after string) change { return change{id: id, key: "k", before: before, after: after} }
	a, b, c := of("a", "0", "1"), of("b", "1", "2"), of("c", "2", "")
	records := func(all ...change) error { return h.checkRecords(all, false) }
	batched := b
	batched.sharedCall = true

	load := commit{watermark: 2, load: true, written: []change{a}, rows: table{"k": "1"}}
	commits := func(watermark int64, written ...change) error {
		return checkCommits([]commit{load, {watermark: watermark, written: written, rows: applied(load.rows, written)}}, table{"k": "2"})
	}

	// One write at second 2, and an export or a warehouse at another.
	at := func(second int64, rows table) error {
		written := time.Unix(2, 0)
		return (&BackupRecord{
			Restores: []*Restore{{Time: time.Unix(second, 0), tables: map[string]table{Ledger: rows}}},
			writes:   map[traffic.Key][]write{{Table: Ledger, Name: "k"}: {{value: "1", began: written, ended: written, outcome: check.Done}}},
			clocks:   []clockSample{{written, written, written}},
		}).Check()
	}
	outcomes := map[string]check.Outcome{"a": check.Done, "b": check.Refused, "c": check.Unknown}

	for name, tt := range map[string]struct{ got, want error }{
		"records with duplicates":     {records(a, b, a, b, c, a), nil},
		"no records":                  {records(), errIdle},
		"lost put":                    {records(a, c), errLost},
		"lost deletion":               {records(a, b), errDiffers},
		"swapped records":             {records(b, a, c), errOrder},
		"swapped within a small call": {records(batched, a, c), errOrder},
		"invented record":             {records(a, b, c, of("d", "", "3")), errInvented},
		"duplicate with a new ID":     {records(a, of("d", "0", "1"), b, c), errInvented},
		"reused ID":                   {records(a, of("a", "1", "2"), c), errInvented},
		"lost in a gap":               {h.checkRecords([]change{a, c}, true), nil},
		"invented beside a gap":       {h.checkRecords([]change{of("d", "", "3")}, true), errInvented},

		"warehouse":           {commits(3, b), nil},
		"no load":             {checkCommits(nil, nil), errIdle},
		"row applied twice":   {commits(3, a, b), errTwice},
		"row not applied":     {commits(3), errDiffers},
		"watermark goes back": {commits(1, b), errOrder},

		"copy at its time":     {at(3, load.rows), nil},
		"stale copy":           {at(3, nil), ErrMissingWrite},
		"early copy":           {at(1, load.rows), ErrFutureWrite},
		"export":               {checkExported(h.baseline, []change{a}, 1), nil},
		"item exported twice":  {checkExported(h.baseline, []change{a, b}, 2), errTwice},
		"unchanged item":       {checkExported(h.baseline, []change{of("", "0", "0")}, 1), errInvented},
		"wrong old image":      {checkExported(h.baseline, []change{b}, 1), errOrder},
		"wrong item count":     {checkExported(h.baseline, []change{a}, 2), errLost},
		"import lacks an item": {checkEqual(nil, load.rows), errDiffers},

		"capacity at its maximum": {checkCapacities([]int{1, 4}, 4), nil},
		"capacity too high":       {checkCapacities([]int{1, 5, 4}, 4), errBounds},
		"capacity too low":        {checkCapacities([]int{0, 4}, 4), errBounds},
		"capacity stuck":          {checkCapacities([]int{1, 4}, 10), errUnscaled},
		"throttling":              {checkThrottled(outcomes, table{"a": ""}), nil},
		"nothing throttled":       {checkThrottled(nil, nil), errIdle},
		"throttled write stored":  {checkThrottled(outcomes, table{"a": "", "b": ""}), errInvented},
		"admitted write lost":     {checkThrottled(outcomes, nil), errLost},
		"metric too high":         {checkCount(3, 1, 2), errInvented},
		"metric too low":          {checkCount(0, 1, 2), errLost},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, tt.got, tt.want)
		}
	}
}
