package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// identityStore is the response of the routes under /iam.
type identityStore struct {
	Enabled  bool           `json:"enabled"`
	Store    string         `json:"store,omitempty"`
	Counts   map[string]int `json:"counts,omitempty"`
	Managers []string       `json:"managers"`
	Regions  []struct {
		Region string `json:"region"`
		State  string `json:"state"`
		Error  string `json:"error,omitempty"`
	} `json:"regions,omitempty"`
	Conflicts []string `json:"conflicts,omitempty"`
	// Imported is added by the command.
	Imported *importedIdentities `json:"imported,omitempty"`
}

// importedIdentities is the response of /iam/import.
type importedIdentities struct {
	Users    []string `json:"users"`
	Roles    []string `json:"roles"`
	Policies []string `json:"policies"`
	Kept     []string `json:"kept"`
	Warnings []string `json:"warnings,omitempty"`
}

func iamCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "iam",
		Short: "Show, enable or disable the IAM API",
		Long: `The IAM API stores users, roles, policies and access keys in the region. Manage them with
aws iam, an SDK, OpenTofu or the console.

Without a subcommand, this exchanges changes with each linked region and shows the result. It
exits with status 1 if an exchange fails or a stored identity needs attention.`,
		Example: `  roundtable iam
  roundtable iam enable --import --keep admin --yes`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(enableIAMCommand(), disableIAMCommand(), resolveIAMCommand())
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		s, err := getIdentityStore.Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		return s.show(cmd)
	})
}

var getIdentityStore = operations.Get[identityStore]("/iam")

// iamEnabler has the flags of "iam enable".
type iamEnabler struct {
	store                                   string
	importFile, rename, acceptUnshared, yes bool
	keep                                    []string
}

func enableIAMCommand() *cobra.Command {
	var e iamEnabler
	cmd := &cobra.Command{
		Use:   "enable",
		Short: "Turn on the IAM API in a region, and import its credentials file",
		Long: `Without --yes, this changes nothing, and lists the users and roles that could then manage
identities. Any policy that allows the action "*" allows iam:* too.

Linked regions share their identities if their stores have the same name. Enable the first region,
and pass the name that it prints to the others.

--import copies the file's users, roles and policies, with the same keys. The file wins until you
remove them from it. The users in --keep stay in the file only, as a way back in.`,
		Example: `  roundtable iam enable --import --keep admin
  roundtable iam enable --store "$NAME" --yes`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&e.store, "store", "", "name of the identity store (default: its current name, or a random one)")
	cmd.Flags().BoolVar(&e.rename, "rename", false, "let --store change the name of an existing store, and with it the regions that share it")
	cmd.Flags().BoolVar(&e.acceptUnshared, "accept-unshared", false, "stop reporting the regions that no longer share the store")
	cmd.Flags().BoolVar(&e.importFile, "import", false, "copy the users, roles and policies of the nodes' credentials file into the store")
	cmd.Flags().StringArrayVar(&e.keep, "keep", nil, "a user that --import leaves out; may be repeated")
	cmd.MarkFlagsRequiredTogether("import", "keep")
	cmd.Flags().BoolVar(&e.yes, "yes", false, "confirm the change")
	return operatorCommand(cmd, func(endpoint string, _ []string) error { return e.run(cmd, endpoint) })
}

func (e *iamEnabler) run(cmd *cobra.Command, endpoint string) (err error) {
	ctx, keep := cmd.Context(), url.Values{"keep": e.keep}
	var s identityStore
	var imported *importedIdentities
	if e.importFile { // a file that cannot be imported must leave the API as it is
		if imported, err = operations.Get[*importedIdentities]("/iam/import").WithQuery(keep).Do(ctx, endpoint); err != nil {
			return err
		}
	}
	if !e.yes {
		if s, err = getIdentityStore.Do(ctx, endpoint); err != nil {
			return err
		}
		plan := describeManagers(s.Managers) + imported.describe("Would import")
		if e.store != "" && s.Store != "" && e.store != s.Store {
			plan += "The store " + s.Store + " would be renamed, which changes the regions that share it, and needs --rename.\n"
		}
		return fmt.Errorf("nothing was changed.\n%sAdd --yes to confirm", plan)
	}
	options := url.Values{"store": {e.store}, "rename": {strconv.FormatBool(e.rename)}, "accept-unshared": {strconv.FormatBool(e.acceptUnshared)}}
	if s, err = operations.Post[identityStore]("/iam/enable").WithQuery(options).Do(ctx, endpoint); err != nil {
		return err
	}
	if e.importFile {
		if imported, err = operations.Post[*importedIdentities]("/iam/import").WithQuery(keep).Do(ctx, endpoint); err != nil {
			return fmt.Errorf("the IAM API is enabled, but: %w", err)
		}
		if s, err = getIdentityStore.Do(ctx, endpoint); err != nil {
			return fmt.Errorf("the file is imported, but: %w", err)
		}
		s.Imported = imported
	}
	return s.show(cmd)
}

func disableIAMCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "disable",
		Short: "Turn off the IAM API and all stored users in a region",
		Long: `Only the credentials file then gives access to this region. The stored users are kept, and work
again after "roundtable iam enable". A region that is rebuilt under the same name stays disabled.`,
		Example: `  roundtable iam disable --yes`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the change")
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		if !yes {
			return errors.New("this locks out every user and role that is not in the credentials file: add --yes to confirm")
		}
		s, err := operations.Post[identityStore]("/iam/disable").Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"enabled": false, "store": s.Store}, "the IAM API is turned off in this region")
	})
}

func resolveIAMCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "resolve {user/NAME | role/NAME}...",
		Short: "Accept the concurrent changes that two regions made to a user or role",
		Long: `If concurrent changes could together allow what neither region did, the user or role has no access,
and "roundtable iam" lists it. Check and correct its policies, tags and path with the IAM API first.
This command then gives it the access that they describe, in all regions.`,
		Example: `  roundtable iam resolve user/orders role/reports`,
	}
	cmd.Flags().BoolVar(&all, "all", false, "accept the changes to all such users and roles")
	return operatorCommand(cmd, func(endpoint string, names []string) error {
		type response struct {
			Resolved []string `json:"resolved"`
		}
		query := url.Values{"name": names, "all": {strconv.FormatBool(all)}}
		result, err := operations.Post[response]("/iam/resolve").WithQuery(query).Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"resolved": result.Resolved}, "resolved: %s", orDash(strings.Join(result.Resolved, ", ")))
	})
}

// show prints s, and fails if something in it needs attention.
func (s identityStore) show(cmd *cobra.Command) error {
	if err := cli.PrintResult(cmd, s, showIdentityStore); err != nil {
		return err
	}
	for _, r := range s.Regions {
		if r.Error != "" {
			return fmt.Errorf("region %s may not have the latest changes", r.Region)
		}
	}
	if len(s.Conflicts) > 0 {
		return errors.New("some stored identities need attention")
	}
	return nil
}

func describeManagers(arns []string) string {
	if len(arns) == 0 {
		return "No user in the credentials file may manage identities. Allow an administrator iam:* there.\n"
	}
	return "These users and roles of the credentials file may manage identities, and so gain any access:\n  " + strings.Join(arns, "\n  ") + "\n"
}

func (i *importedIdentities) describe(verb string) string {
	if i == nil {
		return ""
	}
	list := func(names []string) string { return orDash(strings.Join(names, ", ")) }
	text := fmt.Sprintf("%s:\n  users: %s\n  roles: %s\n  policies: %s\nOnly in the file: %s\n", verb, list(i.Users), list(i.Roles), list(i.Policies), list(i.Kept))
	for _, warning := range i.Warnings {
		text += "Warning: " + warning + ".\n"
	}
	return text
}

func showIdentityStore(w io.Writer, s identityStore) error {
	var b strings.Builder
	fmt.Fprintf(&b, "The IAM API is %s.\n", map[bool]string{true: "on", false: "off"}[s.Enabled])
	if s.Store != "" {
		fmt.Fprintf(&b, "Store: %s\nUsers: %d, access keys: %d, roles: %d, policies: %d\n", s.Store, s.Counts["user"], s.Counts["access key"], s.Counts["role"], s.Counts["policy"])
	}
	for _, r := range s.Regions {
		fmt.Fprintln(&b, strings.TrimSuffix(fmt.Sprintf("Region %s: %s: %s", r.Region, r.State, oneLine(r.Error)), ": "))
	}
	b.WriteString(describeManagers(s.Managers))
	for _, conflict := range s.Conflicts {
		printable.Fprintf(&b, "Attention: %s.\n", conflict)
	}
	if s.Imported != nil {
		b.WriteString(s.Imported.describe("Imported"))
		b.WriteString("Now remove the imported users and roles from the credentials file on all nodes. Until then, the API cannot change them.\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
