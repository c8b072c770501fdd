package machine

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// extendedAndExpired returns a table whose TTL attribute is a counter. us has added to it, and then
// eu has updated and expired the item.
func extendedAndExpired(t *testing.T, clusterVersion command.ClusterVersion, expiredValues bool) *merging {
	m := newMerging(t, memory(t), 1).revise()
	for _, name := range mergingRegions {
		m.regions[name].level = clusterVersion
		m.in(name).must(command.Command{Kind: command.Configure, Settings: command.Settings{
			Epoch: 100, MergeAttributes: true, RevisedMerge: true, ExpiredValues: expiredValues, Counters: []string{"ends"}, TTLAttribute: "ends",
		}})
	}
	m.in("ap").must(put("k", "ends", now-1, "who", "ann"))
	m.converge()
	m.in("us").must(update("k", "ADD ends :one"))
	m.in("eu").do(update("k", "SET x = :a"), expireKey("k"))
	return m
}

func TestIncrementBringsAnExpiredItemBack(t *testing.T) {
	m := extendedAndExpired(t, command.VersionExpiredValues, true)
	m.expect("ends", now, "who", "ann", "x", "a")
	m.in("ap").must(expireKey("k"))
	if got := m.converge(); got != nil || m.conflicts() != nil {
		t.Errorf("after the second expiry: got %q with conflicts %q", got, m.conflicts())
	}
}

func TestExpiryBesideVersion11(t *testing.T) {
	for clusterVersion, want := range map[command.ClusterVersion][]string{command.V11: nil, command.V12: {"us to eu []"}} {
		m := extendedAndExpired(t, clusterVersion, false)
		m.regions["eu"].level = command.V11
		if got := m.converge(); got != nil || !slices.Equal(m.conflicts(), want) {
			t.Errorf("version %d: got %q with conflicts %q, want no item and %q", clusterVersion, got, m.conflicts(), want)
		}
	}
}

func TestExpiredValueNeedsVersion12(t *testing.T) {
	expired := extendedAndExpired(t, command.V12, true).state("eu")
	extendedAndExpired(t, command.V11, false).in("us").fails(expired, storage.Validation, "the merge metadata cannot be read")
}
