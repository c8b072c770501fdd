package released

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// last is the commit that was released last.
const last = "07ee965"

// Two regions that share a table are upgraded node by node, while clients write
// in both: at each step nodes of two versions are side by side, and nothing that
// was acknowledged is lost, nor refused.
func TestUpgrade(t *testing.T) {
	if testing.Short() {
		t.Skip("to build another version is not short")
	}
	d := harness.New(t, harness.Options{Regions: 2})
	old := build(t, last)
	current := d.Nodes()[0].Binary
	for _, n := range d.Nodes() {
		n.Binary = old
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must(t, harness.Restart(ctx, d.Nodes()...))
	must(t, sdk.GlobalTable(ctx, d.Regions, "shared"))

	var writers []*sdk.Counters
	for _, r := range d.Regions {
		writers = append(writers, sdk.StartCounters(ctx, sdk.Client(r), "shared", r.Name, 3))
	}
	progress := func() {
		t.Helper()
		for _, w := range writers {
			must(t, w.Progress(ctx, 10))
		}
	}
	progress()
	for i, n := range d.Nodes() {
		must(t, n.Process().Terminate(ctx))
		progress()
		n.Binary = current
		must(t, n.Restart(ctx))
		progress()
		if i == 0 {
			// A mixed region makes tables, wherever their peers are.
			must(t, sdk.CreateTable(ctx, sdk.Client(d.Regions[0]), "made-midway"))
			must(t, put(ctx, sdk.NodeClient(n), "made-midway", "k"))
		}
	}
	for _, w := range writers {
		w.Stop()
		t.Log(w)
		if w.Failed() > 0 {
			t.Errorf("%d writes failed while nodes were upgraded one after the other", w.Failed())
		}
		for _, r := range d.Regions {
			must(t, harness.Until(ctx, "all writes in "+r.Name, func(ctx context.Context) (bool, error) {
				err := w.Check(ctx, sdk.Client(r))
				return err == nil, err
			}))
		}
	}
}

func put(ctx context.Context, c *dynamodb.Client, table, key string) error {
	_, err := c.PutItem(ctx, &dynamodb.PutItemInput{
		TableName: aws.String(table),
		Item:      map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}},
	})
	return err
}

// build builds the binary of a commit. Where there is no history, as in a source
// archive, the test is skipped.
func build(t *testing.T, commit string) string {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("commit %s is not here, so nothing is known of upgrades from it: %v", commit, err)
	}
	dir := t.TempDir()
	archive, source, binary := filepath.Join(dir, "source.tar"), filepath.Join(dir, "source"), filepath.Join(dir, "roundtable")
	must(t, os.Mkdir(source, 0o700))
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	must(t, err)
	for _, step := range []*exec.Cmd{
		{Args: []string{"git", "archive", "--output", archive, commit}, Dir: string(root[:len(root)-1])},
		{Args: []string{"tar", "-xf", archive, "-C", source}},
		// With the flags of the tests, so that the libraries are compiled already.
		{Args: []string{"go", "build", "-pgo=off", "-o", binary, "./cmd/roundtable"}, Dir: source},
	} {
		cmd := exec.Command(step.Args[0], step.Args[1:]...)
		cmd.Dir = step.Dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", step.Args, err, out)
		}
	}
	return binary
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
