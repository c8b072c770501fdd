package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
)

// quotaFlags lists the quotas in the order in which they are shown. Each has a flag of its name.
var quotaFlags = []struct {
	quota identity.Quota
	usage string
}{
	{identity.StoredBytes, "size of the items and indexes, such as 100GiB"},
	{identity.Tables, "number of tables"},
	{identity.Partitions, "number of partitions"},
	{identity.ReadUnits, "read units per second"},
	{identity.WriteUnits, "write units per second"},
}

const unlimited = "unlimited"

func accountCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "account",
		Short: "Manage the accounts of teams",
		Long: `Each member account has its own tables, backups, users and roles. An ACCOUNT is an ID, or the name
of an open account. The regions that share their users also share the accounts.`,
	}
	list := &cobra.Command{Use: "list", Short: "List the member accounts with their quotas, use and grants", Example: "  roundtable account list", Args: cobra.NoArgs}
	cmd.AddCommand(
		requestCommand(list, showAccounts, func([]string) operations.Request[[]accounts.Description] {
			return operations.Get[[]accounts.Description]("/accounts")
		}),
		createAccountCommand(), quotaCommand(),
		grantCommand("grant", "Let an account use a bucket, function or Kinesis stream"),
		grantCommand("revoke", "Take a grant away from an account"),
		changeAccountCommand("close", "Close an account without tables, and delete its users and roles"),
		changeAccountCommand("reopen", "Reopen a closed account, without its users"),
	)
	return cmd
}

func createAccountCommand() *cobra.Command {
	var email string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an account with an administrator",
		Long: `Creates an account with the default quotas, the role OrganizationAccountAccessRole, and the user
admin. It prints that user's key as a profile for an AWS credentials file. The secret is not shown again.`,
		Example: "  roundtable account create shop >> ~/.aws/credentials",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&email, "email", "", "address of the team")
	show := func(out io.Writer, a accounts.Description) error {
		// The file that this is appended to may lack its last line break.
		_, err := fmt.Fprintf(out, "\n[%s]\naws_account_id = %s\naws_access_key_id = %s\naws_secret_access_key = %s\nregion = %s\n",
			a.Name, a.ID, a.AccessKeyID, a.SecretAccessKey, a.Region)
		return err
	}
	return requestCommand(cmd, show, func(args []string) operations.Request[accounts.Description] {
		return operations.Post[accounts.Description]("/accounts").WithQuery(url.Values{"name": {args[0]}, "email": {email}})
	})
}

func quotaCommand() *cobra.Command {
	query := url.Values{}
	cmd := &cobra.Command{
		Use:     "quota ACCOUNT",
		Short:   "Change the quotas of an account",
		Long:    `A quota applies in each region separately. "unlimited" removes one.`,
		Example: "  roundtable account quota shop --bytes 100GiB --write-units 20000",
		Args:    cobra.ExactArgs(1),
		PreRunE: func(*cobra.Command, []string) error {
			if len(query) == 0 {
				return errors.New("pass a quota to change; roundtable account list shows them")
			}
			return nil
		},
	}
	for _, f := range quotaFlags {
		cmd.Flags().Func(string(f.quota), f.usage, func(text string) error {
			limit, err := parseQuota(f.quota, text)
			query.Set(string(f.quota), strconv.FormatInt(limit, 10))
			return err
		})
		ignoreVariable(cmd, string(f.quota))
	}
	return requestCommand(cmd, showAccount, func(args []string) operations.Request[accounts.Description] {
		return operations.Post[accounts.Description]("/accounts/%s/quotas", args[0]).WithQuery(query)
	})
}

func parseQuota(q identity.Quota, text string) (int64, error) {
	if text == unlimited {
		return -1, nil
	}
	if q == identity.StoredBytes {
		return parseSize(text)
	}
	limit, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, errors.New(`expected a whole number, or "unlimited"`)
	}
	return int64(limit), nil
}

func grantCommand(verb, short string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   verb + " ACCOUNT KIND NAME",
		Short: short,
		Long: `KIND is bucket, function or kinesis. NAME is the one in the nodes' settings. If it ends
in *, it stands for all names that start like it. A bucket may be followed by a slash, a prefix of keys and *.`,
		Example: "  roundtable account " + verb + " shop bucket 'exports/shop/*'",
		Args:    cobra.ExactArgs(3),
	}
	return requestCommand(cmd, showAccount, func(args []string) operations.Request[accounts.Description] {
		return operations.Post[accounts.Description]("/accounts/%s/"+verb, args[0]).WithQuery(url.Values{"kind": {args[1]}, "name": {args[2]}})
	})
}

func changeAccountCommand(verb, short string) *cobra.Command {
	cmd := &cobra.Command{Use: verb + " ACCOUNT", Short: short, Example: "  roundtable account " + verb + " 111122223333", Args: cobra.ExactArgs(1)}
	return requestCommand(cmd, showAccount, func(args []string) operations.Request[accounts.Description] {
		return operations.Post[accounts.Description]("/accounts/%s/"+verb, args[0])
	})
}

// quotaCell returns a limit, after its use if that is known.
func quotaCell(a accounts.Description, q identity.Quota) string {
	amount := func(n int64) string {
		if q == identity.StoredBytes {
			return humanize.IBytes(uint64(n))
		}
		return strconv.FormatInt(n, 10)
	}
	cell := unlimited
	if limit, limited := a.Quotas[q]; limited {
		cell = amount(limit)
	}
	if used, known := a.Used[q]; known {
		return amount(used) + " of " + cell
	}
	return cell
}

func showAccount(out io.Writer, a accounts.Description) error {
	return showAccounts(out, []accounts.Description{a})
}

func showAccounts(out io.Writer, all []accounts.Description) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "ACCOUNT\tNAME\tSTATE\tBYTES\tTABLES\tPARTITIONS\tREAD UNITS\tWRITE UNITS\tGRANTS")
	for _, a := range all {
		row := []string{a.ID, a.Name, map[bool]string{false: "active", true: "closed"}[a.Closed]}
		for _, f := range quotaFlags {
			row = append(row, quotaCell(a, f.quota))
		}
		var grants []string
		for _, kind := range identity.Resources {
			for _, name := range a.Grants[kind] {
				grants = append(grants, string(kind)+" "+name)
			}
		}
		fmt.Fprintln(w, strings.Join(append(row, strings.Join(grants, ", ")), "\t"))
	}
	return w.Flush()
}
