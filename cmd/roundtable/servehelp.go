package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagGroup is a heading of --help, with the names of its flags separated by spaces.
type flagGroup struct{ title, flags string }

// ungroupedTitle heads the flags that are in no group.
const ungroupedTitle = "Other flags"

var serveFlagGroups = slices.Concat([]flagGroup{
	{"General", "config help"},
	{"Identity", "node-id region zone kubernetes-node cluster account-id account-id-aliases"},
	{"Memory and disk", "data-dir memory-mb wal-mb"},
	{"Addresses", "api-listen routing-listen ops-listen peer-listen peer-advertise gossip-listen gossip-advertise proxy-protocol-from"},
	{"Membership", "seeds expect no-bootstrap replace-after snapshot-bandwidth hold-version"},
	{"Other regions", "remotes inbound-remotes max-skew takeover-after"},
	{"Access control", "credentials identity-store any-credentials cors audit-log audit-log-mb insecure-secret-files insecure-example-secrets"},
	{"Encryption", `tls-ca tls-cert tls-key tls-mixed api-tls-cert api-tls-key ops-tls gossip-key gossip-secondary-key
		insecure-peers encryption-key-file encryption-key-command accept-unencrypted-backups plaintext-exports`},
	{"Tables and capacity", "partitions partition-bytes load-splits partitioned-indexes hibernate-after throttling admission-control"},
	{"Integrity checks", "scrub-every compare-peers-every compare-every"},
	{"Backups, exports and imports", `object-store object-store-endpoint object-store-region object-store-path-style
		object-store-timeout object-store-buckets object-store-verify-bandwidth pitr-interval`},
}, destinationFlagGroups(destinationDrivers), []flagGroup{
	{"Monitoring", "log-level log-format slow-request-threshold metrics-token-file metric-history console console-url pprof"},
	{"Connections and shutdown", "idle-timeout shutdown-delay drain-timeout"},
})

// groupFlags makes the help of a command without subcommands list its flags under headings.
// It uses no template, which would keep the linker from dropping unused methods.
func groupFlags(cmd *cobra.Command, groups []flagGroup) {
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		var w strings.Builder
		fmt.Fprintf(&w, "Usage:\n  %s\n\nExamples:\n%s\n", cmd.UseLine(), cmd.Example)
		var rest []*pflag.Flag
		cmd.Flags().VisitAll(func(f *pflag.Flag) { rest = append(rest, f) })
		for _, g := range groups {
			var flags []*pflag.Flag
			for name := range strings.FieldsSeq(g.flags) {
				if i := slices.Index(rest, cmd.Flags().Lookup(name)); i >= 0 {
					flags = append(flags, rest[i])
					rest = slices.Delete(rest, i, i+1)
				}
			}
			writeFlags(&w, g.title, flags)
		}
		writeFlags(&w, ungroupedTitle, rest)
		_, err := io.WriteString(cmd.OutOrStderr(), w.String())
		return err
	})
}

// writeFlags writes a heading and its flags, unless all are hidden.
func writeFlags(w *strings.Builder, title string, flags []*pflag.Flag) {
	set := pflag.NewFlagSet(title, pflag.ContinueOnError)
	set.SortFlags = false
	for _, f := range flags {
		set.AddFlag(f)
	}
	if set.HasAvailableFlags() {
		fmt.Fprintf(w, "\n%s:\n%s", title, set.FlagUsages())
	}
}
