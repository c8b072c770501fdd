package main

import (
	"cmp"
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/process"
)

// release and commit are what the Makefile knows of the build. A build without it
// knows what the module system and the version control have told Go.
var release, commit string

// version is the version with its commit.
func version() string {
	v, revision := release, commit
	if info, ok := debug.ReadBuildInfo(); ok {
		v = cmp.Or(v, info.Main.Version)
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				revision = cmp.Or(revision, s.Value)
			}
		}
	}
	v = cmp.Or(v, "unknown")
	if revision != "" {
		v += " " + revision[:min(len(revision), 12)]
	}
	return v
}

// newProcess is process.New for a node that reports this binary's version.
func newProcess(c process.Config) (*process.Process, error) {
	c.Node.Version = version()
	return process.New(c)
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version and the commit",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), cmd.Root().Name(), "version", version())
		},
	}
}
