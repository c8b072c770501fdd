package globaltable

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// inheritSetting, followed by a region, names a setting with the inheritance of that region's new replica.
// It is part of the invitation, because the replica is created from the record of whichever region is
// received first. 1.0.0 passes it on like any setting that it does not know.
const inheritSetting = "inherit/"

// inheritance is the tags that protect a new replica and its stream. See schema.Table.InheritedTags.
type inheritance struct {
	Table  map[string]string `json:"table,omitempty"`
	Stream map[string]string `json:"stream,omitempty"`
}

func inheritanceOf(t *catalog.Table) inheritance {
	sets := t.InheritableTags()
	tags := inheritance{Table: sets[""]}
	if open := t.OpenStream(); open != nil {
		tags.Stream = sets[open.Label()]
	}
	return tags
}

// offerTags records the inheritance of a region that is about to be invited. An empty one is needed only
// to take precedence over a third region's, or over that of a canceled invitation.
func offerTags(t *catalog.Table, region string, v hlc.Version) {
	name, tags := inheritSetting+region, inheritanceOf(t)
	if len(tags.Table)+len(tags.Stream) > 0 || t.Global.HasSeveralReplicas() || t.Global.Each[name].Value != nil {
		putSetting(t.Global, name, encode(tags), v)
	}
}

// inheritTags gives a replica that is about to be created the tags of its invitation, and removes them from
// the replica set. A replica that returns after its region was lost has none, and takes the sender's.
func inheritTags(t *catalog.Table, self string, senders inheritance, nowMillis int64) {
	name, tags := inheritSetting+self, senders
	if t.Global.Each[name].Value != nil {
		tags = settingValue[inheritance](t.Global, name)
		putSetting(t.Global, name, nil, t.Global.Next(self, nowMillis))
	}
	t.InheritedTags = t.InheritedTags.With("", tags.Table)
	if open := t.OpenStream(); open != nil {
		t.InheritedTags = t.InheritedTags.With(open.Label(), tags.Stream)
	}
}
