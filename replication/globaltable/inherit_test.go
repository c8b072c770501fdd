package globaltable

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestInvitationTakesPrecedenceOverTheSendersTags(t *testing.T) {
	for _, team := range []string{"shop", ""} {
		source := &catalog.Table{Global: &catalog.Global{Members: map[string]catalog.Member{"eu": {Present: true}, "us": {Present: true}}}}
		if team != "" {
			source.Tags = map[string]string{"team": team}
		}
		offerTags(source, "ap", source.Global.Next("eu", 1))
		if err := checkSettings(source.Global.Each); err != nil {
			t.Fatal(err)
		}
		// The invitation counts once. A replica that is created again takes the sender's tags.
		for _, want := range []string{team, "staff"} {
			replica := &catalog.Table{Global: source.Global}
			inheritTags(replica, "ap", inheritance{Table: map[string]string{"team": "staff"}}, 2)
			if got := replica.InheritedTags[""]["team"]; got != want {
				t.Errorf("the replica has inherited %q, want %q", got, want)
			}
		}
	}
}
