package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/process"
)

// versionFile has the project's version, such as 1.2.3. The Makefile reads it too.
//
//go:embed VERSION
var versionFile string

// release and commit are set by the Makefile. Other builds use versionFile and what Go records in the binary.
var release, commit string

// pseudoVersion matches the version that Go gives an untagged commit, and captures the commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// version is the version with its commit.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describeBuild(strings.TrimSpace(versionFile), release, commit, info)
}

// describeBuild returns a version, and after a space the commit if that is known. The version ends
// in +dirty if the checkout had changes.
func describeBuild(number, given, revision string, info *debug.BuildInfo) string {
	module := strings.TrimSuffix(info.Main.Version, "+dirty")
	v := "v" + number
	if followsTag(module, number) {
		v = module
	}
	v = cmp.Or(given, v)
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = cmp.Or(revision, s.Value)
		case s.Key == "vcs.modified" && s.Value == "true":
			v += "+dirty"
		}
	}
	if m := pseudoVersion.FindStringSubmatch(module); m != nil { // go install MODULE@COMMIT records nothing else
		revision = cmp.Or(revision, m[1])
	}
	if revision != "" {
		v += " " + revision[:min(len(revision), 12)]
	}
	return v
}

// followsTag reports whether a module version is that of a commit after the tag of a release.
func followsTag(module, number string) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(number, "%d.%d.%d", &major, &minor, &patch)
	return err == nil && strings.HasPrefix(module, fmt.Sprintf("v%d.%d.%d-0.", major, minor, patch+1))
}

// newProcess is process.New for a node that reports this binary's version.
func newProcess(c process.Config) (*process.Process, error) {
	c.Node.Version = version()
	return process.New(c)
}

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version and the commit",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v, revision, _ := strings.Cut(version(), " ")
			return cli.PrintOutcome(cmd, cli.Object{"version": v, "commit": revision}, "%s version %s", cmd.Root().Name(), version())
		},
	}
	cli.JSONFlag(cmd)
	return cmd
}
