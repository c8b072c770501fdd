package machine

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// BenchmarkAttributeMerge applies updates in three regions in turn, and merges each in the other two.
// Items have nine strings and a counter.
func BenchmarkAttributeMerge(b *testing.B) {
	for _, merges := range []bool{false, true} {
		b.Run(fmt.Sprint("attribute/merge=", merges), func(b *testing.B) {
			benchmarkGlobalUpdates(b, merges, func(region string, round int) string { return fmt.Sprintf("SET %s0 = :%c", region, "ab"[round%2]) })
		})
		b.Run(fmt.Sprint("counter/merge=", merges), func(b *testing.B) {
			benchmarkGlobalUpdates(b, merges, func(string, int) string { return "ADD n :one" })
		})
	}
}

func benchmarkGlobalUpdates(b *testing.B, merges bool, expression func(region string, round int) string) {
	const batch = 64
	e, err := engine.Open(engine.Options{Dir: b.TempDir(), MemoryBudget: 256 << 20})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = e.Close() })
	m := &merging{threeRegions: newThreeRegions(b, e, 1)}
	m.clock = hlc.FromMillis(present)
	for _, name := range mergingRegions {
		m.regions[name].level = command.VersionAttributeMerge
		m.in(name).must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, MergeAttributes: merges, Counters: []string{"n"}}})
	}
	updates, states := make([]command.Command, batch), make([]command.Command, batch)
	for i := range updates {
		updates[i] = update(fmt.Sprint("key", i), "")
	}
	write := func(region, expression string) {
		parsed := update("", expression).Update
		for i := range updates {
			updates[i].Update = parsed
		}
		m.in(region).do(updates...)
		for i := range updates {
			s, err := m.regions[region].p.Get(updates[i].Key)
			if err != nil || (s.Metadata != nil) != merges {
				b.Fatalf("%+v, %v", s, err)
			}
			states[i] = command.Command{Kind: command.Merge, Key: updates[i].Key, Version: s.Version, Item: s.Item, Saw: s.Saw, Metadata: s.Metadata}
		}
		for _, other := range mergingRegions {
			if other != region && !m.in(other).do(states...)[0].Applied {
				b.Fatalf("%s ignores the update", other)
			}
		}
	}
	for _, region := range mergingRegions {
		write(region, fmt.Sprintf("SET %[1]s0 = :b, %[1]s1 = :b, %[1]s2 = :b ADD n :one", region))
	}
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		write(mergingRegions[n%3], expression(mergingRegions[n%3], n/3))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*batch), "ns/update")
}
