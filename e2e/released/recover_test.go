package released

import (
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// A region is recovered from the one remaining disk of a released version.
func TestRecover(t *testing.T) {
	t.Parallel()
	archives := []string{"07ee965-killed", "07ee965"}
	if testing.Short() {
		archives = archives[:1]
	}
	for _, archive := range archives {
		t.Run(archive, func(t *testing.T) {
			t.Parallel()
			dir := harness.Dir(t)
			unpack(t, filepath.Join("testdata", archive+".tar.gz"), dir)
			d := harness.New(t, local.Options{Dir: func(region, node string) string { return filepath.Join(dir, perNode(region, node)) }})
			ctx := deadline(t)
			left := d.Regions[0].Nodes[2]
			recovery := harness.Run(t, "recover", "recover", "--data-dir", left.Dir, "--yes")
			if err := recovery.Wait(ctx); err != nil {
				t.Fatalf("%v:\n%s", err, recovery.Output())
			}
			if err := left.Restart(ctx); err != nil {
				t.Fatal(err)
			}
			d.Regions[0].Nodes = []*local.Node{left}
			awaitItems(ctx, t, d.Regions[0], recorded(t, archive))
			writeOn(ctx, t, d)
		})
	}
}
