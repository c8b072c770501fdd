package clients

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// With the version as a counter, two regions' updates give version 3, and a stale write is refused.
func TestOptimisticLockingRecipes(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	const table = "profiles"
	ctx, d := within(t, 5*time.Minute), harness.Start(t, local.Options{Regions: 2, Nodes: 1})
	us, eu, client := d.Nodes()[0], d.Nodes()[1], sdk.Client(d.Regions[0])
	must(t, sdk.CreateTable(ctx, client, table))
	must(t, local.Until(ctx, "the merge tags", func(ctx context.Context) (bool, error) {
		_, err := client.TagResource(ctx, &dynamodb.TagResourceInput{
			ResourceArn: new("arn:aws:dynamodb:" + us.Region + ":000000000000:table/" + table),
			Tags: []types.Tag{
				{Key: new(catalog.ConflictResolutionTag), Value: new(catalog.ResolveByAttribute)},
				{Key: new(catalog.CountersTag), Value: new("version")},
			},
		})
		return err == nil, err
	}))
	must(t, sdk.AddReplicas(ctx, d.Regions, table))
	for _, c := range []struct{ language, command, script string }{
		{"python", "python3", "python/locking.py"},
		{"javascript", "node", "javascript/locking.js"},
	} {
		t.Run(c.language, func(t *testing.T) {
			expectRecipeIn(t, c.language, c.script)
			folder := libraries(t, c.language, c.command)
			env := []string{"PYTHONPATH=" + folder, "NODE_PATH=" + filepath.Join(folder, "node_modules"), "NODE_NO_WARNINGS=1"}
			replication := func(action string) {
				_, err := operations.Call(ctx, http.MethodPost, us.Operations, "/replication/"+table+"/"+eu.Region+"/"+action)
				must(t, err)
			}
			for _, step := range []string{"create", "update", "check"} {
				replication("pause")
				program(t, env, c.command, c.script, step, us.Region, us.Endpoint(), eu.Region, eu.Endpoint())
				replication("resume")
				_, err := sdk.Converge(ctx, d.Regions, table)
				must(t, err)
			}
		})
	}
}

// expectRecipeIn checks that a script has every line of the manual's recipe.
func expectRecipeIn(t *testing.T, language, script string) {
	page, err := os.ReadFile("../../docs/regions/attribute-merge.md")
	must(t, err)
	source, err := os.ReadFile(script)
	must(t, err)
	recipe := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)
	if recipe == nil {
		t.Fatalf("the manual has no recipe in %s", language)
	}
	for line := range strings.Lines(string(recipe[1])) {
		if !strings.Contains(string(source), line) {
			t.Errorf("%s lacks the manual's line %q", script, line)
		}
	}
}
