package released

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// verify runs `roundtable verify` at an upgraded node until accept takes the result. Any finding fails
// the test: peers must hash equal whichever releases applied their entries.
func verify(ctx context.Context, t *testing.T, n *local.Node, accept func(integrity.Verification) bool) {
	t.Helper()
	var v integrity.Verification
	eventually(ctx, t, "the verification at "+n.Name(), func() error {
		// The exit status is not 0 if something is unchecked.
		out, _ := exec.CommandContext(ctx, n.Binary, "verify", "--json", "--endpoint", "http://"+n.Operations).Output()
		v = integrity.Verification{}
		if err := json.Unmarshal(out, &v); err != nil || len(v.Findings) == 0 && !accept(v) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	if len(v.Findings) > 0 {
		t.Errorf("the verification at %s has found %+v", n.Name(), v.Findings)
	}
}

// peersAgree checks all files and partitions of a region, its strong tables included.
func peersAgree(ctx context.Context, t *testing.T, r *local.Region) {
	t.Helper()
	if n := r.Nodes[0]; n.Binary != "" { // `roundtable dev` has no other peers
		verify(ctx, t, n, func(v integrity.Verification) bool { return len(v.Unchecked) == 0 && v.GroupsCompared > 1 })
	}
}
