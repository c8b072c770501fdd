package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func helpOf(t *testing.T, cmd *cobra.Command) string {
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"--help"})
	must.Succeed(t, cmd.Execute())
	return out.String()
}

func TestServeHelpGroupsEveryFlag(t *testing.T) {
	serve := serveCommand(nil)
	help := helpOf(t, serve)
	if _, flags, found := strings.Cut(help, "\n"+ungroupedTitle+":\n"); found {
		t.Errorf("add these flags to serveFlagGroups:\n%s", flags)
	}
	serve.Flags().VisitAll(func(f *pflag.Flag) {
		lines := regexp.MustCompile(`(?m)^  (-\w,|   ) --`+f.Name+` .*`+regexp.QuoteMeta(f.Usage)).FindAllString(help, -1)
		if len(lines) > 1 || (len(lines) == 0) != f.Hidden {
			t.Errorf("--%s is listed %d times; hidden: %v", f.Name, len(lines), f.Hidden)
		}
	})
	seen := map[string]bool{}
	for _, g := range serveFlagGroups {
		if !strings.Contains(help, "\n\n"+g.title+":\n") {
			t.Errorf("the heading %q is missing", g.title)
		}
		for name := range strings.FieldsSeq(g.flags) {
			if serve.Flags().Lookup(name) == nil || seen[name] {
				t.Errorf("%q has --%s, which is unknown or in two groups", g.title, name)
			}
			seen[name] = true
		}
	}
}

func TestServeHelpShowsUngroupedFlag(t *testing.T) {
	serve := serveCommand(nil)
	serve.Flags().Bool("ungrouped", false, "a new flag")
	if _, flags, _ := strings.Cut(helpOf(t, serve), "\n"+ungroupedTitle+":\n"); !strings.Contains(flags, "--ungrouped") {
		t.Errorf("%q has %q, want the flag without a group", ungroupedTitle, flags)
	}
}
