package replication

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogtest"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// A region of another deployment is refused. One that was bootstrapped again is accepted.
func TestRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, end := catalogtest.Open(t)
		defer end()
		var said strings.Builder
		r := registryOf(&Config{Catalog: c, Now: time.Now, Logger: slog.New(slog.NewTextHandler(&said, nil))})
		early, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.ID(early); storage.KindOf(err) != storage.Unavailable {
			t.Errorf("the id of a region that has none: %v", err)
		}
		change := func(f func(*catalog.Txn)) {
			t.Helper()
			if err := c.Update(t.Context(), func(x *catalog.Txn) error { f(x); return nil }); err != nil {
				t.Fatal(err)
			}
		}
		meet := func(what string, peer link.Identity, want storage.Kind) {
			t.Helper()
			if err := r.Meet(t.Context(), peer); storage.KindOf(err) != want || err == nil != (want == storage.Other) {
				t.Errorf("%s: %v", what, err)
			}
		}
		change(func(x *catalog.Txn) { x.PutRegion(&catalog.Region{ID: "home", Level: 1}) })
		if id, err := r.ID(t.Context()); id != "home" || err != nil {
			t.Errorf("the region's id is %q, %v", id, err)
		}
		meet("a node that does not know its region", link.Identity{Region: "us"}, storage.Other)
		if got := r.Known("us"); got != "" {
			t.Errorf("a region that says no id is known as %q", got)
		}
		meet("the first", link.Identity{Region: "us", RegionID: "one"}, storage.Other)
		meet("the same", link.Identity{Region: "us", RegionID: "one", Knows: "home"}, storage.Other)
		meet("one of another deployment", link.Identity{Region: "us", RegionID: "two", Knows: "away"}, storage.Validation)
		if got := r.Known("us"); got != "one" {
			t.Errorf("the region is known as %q", got)
		}
		meet("one that was founded anew", link.Identity{Region: "us", RegionID: "three"}, storage.Other)
		if got := r.Known("us"); got != "three" {
			t.Errorf("the region that was founded anew is known as %q", got)
		}
		if !strings.Contains(said.String(), "bootstrapped again") || strings.Count(said.String(), "\n") != 1 {
			t.Errorf("the log says %q, want one line about the region that was founded anew", &said)
		}
		meet("the one before it", link.Identity{Region: "us", RegionID: "one", Knows: "home"}, storage.Validation)
		meet("the new one again", link.Identity{Region: "us", RegionID: "three", Knows: "home"}, storage.Other)
		if got := r.Known("us"); got != "three" {
			t.Errorf("the region is known as %q after the one before it came back", got)
		}

		change(func(x *catalog.Txn) { x.PutRegion(&catalog.Region{ID: "newhome", Former: []string{"home"}, Level: 1}) })
		meet("one that knows what this region was before", link.Identity{Region: "us", RegionID: "three", Knows: "home"}, storage.Other)
	})
}
