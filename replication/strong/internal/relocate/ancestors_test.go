package relocate_test

import (
	"context"
	"errors"
	"testing"

	"github.com/roundtabledb/roundtable/replication/strong/internal/relocate"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestCopyKeepsRecordsOfAncestors(t *testing.T) {
	const inherited, own = 60, 5
	for name, c := range map[string]struct {
		trim  func(parent, source *partition)
		first uint64
	}{
		"nothing trimmed": {func(_, _ *partition) {}, 1},
		"parent trimmed":  {func(parent, _ *partition) { parent.purge() }, inherited + 1},
		"source trimmed":  {func(_, source *partition) { source.purge() }, inherited + own + 1},
	} {
		t.Run(name, func(t *testing.T) {
			parent, source, target := newPartition(t, "cluster"), newPartition(t, "cluster"), newPartition(t, "home")
			parent.fill(inherited, 100<<10) // several batches
			// The source continues the parent's numbering.
			source.fill(inherited, 1)
			source.purge()
			source.fill(own, 2)
			c.trim(parent, source)
			reads := 0
			events := func(_ context.Context, from uint64, limit, maxBytes int) (journal.Events, error) {
				if reads++; reads%2 == 0 {
					return journal.Events{}, errors.New("crash")
				}
				return parent.m.Events(from, limit, maxBytes)
			}
			pairs := []relocate.Pair{{Source: source, Target: target, Ancestors: []relocate.Ancestor{{End: inherited + 1, Events: events}}}}
			for {
				err := relocate.Copy(t.Context(), pairs, relocate.Attempt{Source: "a", Number: 1}, func(int) {}, nil)
				if err == nil {
					break
				}
				if err.Error() != "crash" {
					t.Fatal(err)
				}
			}
			found, err := target.m.Events(c.first, 1<<30, 1<<30)
			if err != nil || found.First != c.first || found.Next != inherited+own+1 || uint64(len(found.Events)) != found.Next-c.first {
				t.Errorf("the copy has %d records from %d to %d: %v", len(found.Events), found.First, found.Next, err)
			}
		})
	}
}
