package globaltable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// vectorSetting, followed by a name, is a schema.VectorIndex without its region-local fields. As with
// tags, a deletion is never inferred from a table that lacks the index, so a region that cannot
// apply it yet does not erase it.
const vectorSetting = "vectorIndex/"

func encodeVectorIndex(x schema.VectorIndex) json.RawMessage {
	x.ID, x.Building = 0, false
	return encode(x)
}

// checkVectorSetting rejects a malformed vector index, and accepts any other setting.
func checkVectorSetting(setting string, value json.RawMessage) error {
	name, ok := strings.CutPrefix(setting, vectorSetting)
	if !ok || value == nil {
		return nil
	}
	var x schema.VectorIndex
	if json.Unmarshal(value, &x) != nil || x.Name != name || x.Attribute == "" || x.Dimensions < 1 {
		return storage.Validationf("setting %q describes no vector index of that name", setting)
	}
	return nil
}

// recordedVectorIndexes returns the vector indexes of a replica set, oldest first.
func recordedVectorIndexes(g *catalog.Global) (all []schema.VectorIndex) {
	for name, s := range g.Each {
		if strings.HasPrefix(name, vectorSetting) && s.Value != nil {
			all = append(all, settingValue[schema.VectorIndex](g, name))
		}
	}
	slices.SortFunc(all, func(a, b schema.VectorIndex) int {
		return cmp.Or(g.Each[vectorSetting+a.Name].Version.Compare(g.Each[vectorSetting+b.Name].Version), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// vectorConflict says why t cannot get the index x, or returns "". The API refuses these
// combinations, but disconnected regions can each make one half.
func vectorConflict(t *schema.Table, x *schema.VectorIndex) string {
	switch {
	case t.BillingMode != schema.PayPerRequest:
		return "the billing mode is not PAY_PER_REQUEST"
	case t.Index(x.Name) != nil:
		return "a secondary index has its name"
	case len(t.VectorIndexes) >= limits.MaxVectorIndexes:
		return fmt.Sprintf("the table has %d older vector indexes", limits.MaxVectorIndexes)
	}
	keys := x.Keys()
	for _, old := range t.KeyAttributes() {
		if old.Name == x.Attribute || slices.ContainsFunc(keys, func(k schema.KeyAttribute) bool { return k.Name == old.Name && k.Kind != old.Kind }) {
			return "another index gives the attribute " + old.Name + " a different type"
		}
	}
	for _, old := range t.VectorIndexes {
		if old.Attribute == x.Attribute && old.Dimensions != x.Dimensions || slices.ContainsFunc(keys, func(k schema.KeyAttribute) bool { return k.Name == old.Attribute }) {
			return "an older vector index defines the attribute " + old.Attribute + " differently"
		}
	}
	return ""
}

// agreedVectorIndexes returns t with the vector indexes of its replica set, and why any are left
// out. Billing and GSIs win over a vector index, and an older one over a newer, in every region.
func agreedVectorIndexes(t *catalog.Table) (agreed schema.Table, conflicts map[string]string) {
	agreed, conflicts = t.Table, map[string]string{}
	agreed.VectorIndexes = nil
	for _, x := range recordedVectorIndexes(t.Global) {
		if conflict := vectorConflict(&agreed, &x); conflict != "" {
			conflicts[x.Name] = conflict
		} else {
			agreed.VectorIndexes = append(agreed.VectorIndexes, x)
		}
	}
	return agreed, conflicts
}

// vectorSync keeps the vector indexes of a table and of its replica set in agreement.
type vectorSync struct {
	local  *localRegion
	logger *slog.Logger
}

// syncVectorIndexes makes a global table and its replica set agree on the vector indexes. This
// region backfills a new one from its own items.
func (vs *vectorSync) syncVectorIndexes(t *catalog.Table) {
	if t.Global == nil {
		return
	}
	for _, x := range t.VectorIndexes {
		if _, ok := t.Global.Each[vectorSetting+x.Name]; !ok {
			putSetting(t.Global, vectorSetting+x.Name, encodeVectorIndex(x), hlc.Version{Time: 1, Region: vs.local.self}) // see seedSettings
		}
	}
	agreed, _ := agreedVectorIndexes(t)
	changed := false
	for _, has := range t.VectorIndexes {
		if want := agreed.VectorIndex(has.Name); want == nil || !bytes.Equal(encodeVectorIndex(*want), encodeVectorIndex(has)) {
			t.DropVectorIndex(has.Name)
			changed = true
		}
	}
	for _, x := range agreed.VectorIndexes {
		if t.VectorIndex(x.Name) == nil {
			x.Building, changed = true, true
			t.AddVectorIndex(x)
		}
	}
	if !changed {
		return
	}
	// A dropped index may have defined the key of a new GSI with another type.
	t.Attributes = t.KeyAttributes()
	t.Epoch++
	if t.Status == catalog.Active {
		t.Status = catalog.Updating
	}
}

// vectorIndexesSynced reports whether syncVectorIndexes has nothing to do.
func (vs *vectorSync) vectorIndexesSynced(t *catalog.Table) bool {
	synced := t.Clone()
	vs.syncVectorIndexes(synced)
	return synced.Epoch == t.Epoch && len(synced.Global.Each) == len(t.Global.Each)
}

// logVectorConflicts logs the vector indexes that t, unlike before, has to leave out.
func (vs *vectorSync) logVectorConflicts(before, t *catalog.Table) {
	_, known := agreedVectorIndexes(before)
	_, conflicts := agreedVectorIndexes(t)
	for name, conflict := range conflicts {
		if known[name] == "" {
			vs.logger.Warn("globaltable: dropped a vector index that conflicts with a concurrent change in another region", "table", t.Name, "index", name, "reason", conflict)
		}
	}
}

// recordVectorIndexes records a client's change of the vector indexes. It also deletes those that a
// conflict has left out, or they would return once its cause is gone.
func (vs *vectorSync) recordVectorIndexes(before, t *catalog.Table) {
	v := vs.local.nextVersion(t)
	for _, x := range recordedVectorIndexes(t.Global) {
		if t.VectorIndex(x.Name) == nil {
			putSetting(t.Global, vectorSetting+x.Name, nil, v)
		}
	}
	for _, x := range t.VectorIndexes {
		if old := before.VectorIndex(x.Name); old == nil || old.ID != x.ID {
			putSetting(t.Global, vectorSetting+x.Name, encodeVectorIndex(x), v)
		}
	}
}
