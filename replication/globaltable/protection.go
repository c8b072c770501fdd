package globaltable

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// This file keeps the settings of package protection in the replica set. Only their own region acts on them.
// 1.0.0 passes them on like any setting that it does not know.

var errProtectionTooLarge = errors.New("the table's replicated settings have reached their size limit")

// unpublishedProtection returns the protection of t that its replica set lacks, by setting. It returns none
// if that does not fit, because the catalog would then refuse every change of the table.
func (l *localRegion) unpublishedProtection(t *catalog.Table) (map[string]json.RawMessage, error) {
	// Until its backfill is over, a rebuilt replica may not have exchanged metadata with the region with the latest
	// settings.
	if t.Partial && !t.Global.Members[l.self].Serving() || l.clusterVersion() < command.VersionReplicaProtection {
		return nil, nil
	}
	changed := protection.Changed(t, l.self, t.Global.Each)
	if len(changed) == 0 {
		return nil, nil
	}
	after := t.Global.Clone()
	for name, value := range changed {
		putSetting(after, name, value, l.nextVersion(t))
	}
	if size := len(encode(after.Each)); size > limits.MaxTableSettingsBytes && size > len(encode(t.Global.Each)) {
		return nil, errProtectionTooLarge
	}
	return changed, nil
}

// TablesWithUnpublishedProtection lists the replicas that would be rebuilt without some of their policies or tags,
// because those do not fit into the replica set.
func (m *Manager) TablesWithUnpublishedProtection() (names []string) {
	for _, t := range m.local.globalTables() {
		if _, err := m.local.unpublishedProtection(t); err != nil && t.Status != catalog.Deleting {
			names = append(names, t.Name)
		}
	}
	return names
}

// publishProtection records what recordProtection has not seen: PITR, and settings from before the table
// was global or the region was upgraded.
func (l *localRegion) publishProtection(t *catalog.Table) {
	if name := protection.PITRName(l.self); t.Partial {
		restoreOwn(t, l.self, name) // a table cannot be created with it
	}
	changed, _ := l.unpublishedProtection(t) // syncSettings logs the error
	next := l.nextVersion(t)
	for name, value := range changed {
		v := next
		if _, recorded := t.Global.Each[name]; !recorded {
			v = hlc.Version{Time: 1, Region: l.self} // the region may have been rolled back to before its upgrade
		}
		putSetting(t.Global, name, value, v)
	}
}

// recordProtection publishes a client's change in the transaction that makes it.
func (l *localRegion) recordProtection(before, t *catalog.Table) {
	if l.clusterVersion() < command.VersionReplicaProtection {
		return
	}
	for _, name := range protection.Names(l.self) {
		if value := protection.Value(t, name); !bytes.Equal(value, protection.Value(before, name)) {
			putSetting(t.Global, name, value, l.nextVersion(t))
		}
	}
}

// restoreProtection gives t the settings that this region has published since known, which may be nil. A region
// learns of those only after it has lost them.
func restoreProtection(t *catalog.Table, self string, known map[string]catalog.Setting) (restored []string) {
	if !t.Global.Members[self].Present {
		return nil // they may be those of another cluster's table
	}
	for _, name := range protection.Names(self) {
		if t.Global.Each[name].Version.Newer(known[name].Version) && restoreOwn(t, self, name) {
			restored = append(restored, name)
		}
	}
	return restored
}

// restoreOwn applies a setting, unless another region has written it: see clearProtection.
func restoreOwn(t *catalog.Table, self, name string) bool {
	s := t.Global.Each[name]
	return s.Version.Region == self && protection.Restore(t, name, s.Value) == nil // see checkSettings
}

// clearProtection lets a replica that is added again start afresh. The inviting region calls it, and so does
// the invited one, because 1.0.0 does not.
func clearProtection(g *catalog.Global, region string, v hlc.Version) {
	for _, name := range append(protection.Names(region), protection.KeyOrderName(region)) {
		if g.Each[name].Value != nil {
			putSetting(g, name, nil, v)
		}
	}
}
