package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/replication/link"
)

// connectWait is how long "region link" waits for the nodes to connect, and connectPoll how often it asks.
const (
	connectWait = 3 * time.Second
	connectPoll = 250 * time.Millisecond
)

func regionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "region",
		Short: "Link other regions, or evacuate this one",
		Long: `Manages this region's links to other regions. Links are stored in the region's catalog, take
effect on all nodes without a restart, and override --remotes. Each region links the other.
Also evacuates this region for a planned failover, resumes it, and takes over from a lost one.

Run it with sudo on any running node's machine, or with authorized AWS credentials.`,
	}
	cmd.AddCommand(regionLinkCommand(), regionUnlinkCommand(), regionListCommand(), regionEvacuateCommand(), regionResumeCommand(), regionTakeoverCommand())
	return cmd
}

func regionLinkCommand() *cobra.Command {
	var bandwidth, accept string
	var useRemotes bool
	cmd := &cobra.Command{
		Use:   "link REGION [HOST:PORT...]",
		Short: "Link a region, or change a link's addresses or bandwidth",
		Long: `Links REGION at the peer addresses of its nodes, and shows whether this region's nodes can
connect. They can once REGION has linked this region too. The addresses replace earlier ones and
those in --remotes. Whatever is omitted stays as it is.

--bandwidth caps the compressed items of global tables that all nodes together send to REGION.
It does not limit strong tables, forwarded requests, or the other direction.

Only the cluster at these addresses may speak for REGION. If it is refused because another one is
known under that name, --accept chooses it by the ID that the refusal gives. Its replicas are then
unavailable until they have been backfilled. Run the command in each of the other regions.`,
		Example: `  roundtable region link us-east-1 10.2.0.11:7000 10.2.0.12:7000 10.2.0.13:7000
  roundtable region link us-east-1 --bandwidth 10MB
  roundtable region link us-east-1 --bandwidth none`,
		Args: cobra.MinimumNArgs(1),
	}
	cmd.Flags().StringVar(&bandwidth, "bandwidth", "", "cap per second, such as 500KB, 10MB, 8MiB or 100Mbit, or none")
	cmd.Flags().StringVar(&accept, "accept", "", "make the cluster with this `ID` the region, in place of the known one")
	cmd.Flags().BoolVar(&useRemotes, "use-remotes", false, "drop the stored addresses and use those in --remotes")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		query := url.Values{}
		if len(args) > 1 {
			query.Set("addresses", strings.Join(splitList(args[1:]...), ","))
		}
		if useRemotes {
			query.Set("use-remotes", "")
		}
		if cmd.Flags().Changed("accept") {
			query.Set("accept", accept)
		}
		if cmd.Flags().Changed("bandwidth") {
			bytes, err := parseBandwidth("bandwidth", bandwidth)
			if err != nil {
				return err
			}
			query.Set("bandwidth", strconv.FormatInt(bytes, 10))
		}
		if err := changeLink(cmd.Context(), endpoint, args[0], "link", query); err != nil {
			return err
		}
		return cli.Narrate(cmd, func(text io.Writer) (any, error) {
			fmt.Fprintf(text, "region %s is linked\n", args[0])
			links, err := awaitLink(cmd.Context(), endpoint, args[0])
			if err != nil { // the caller may lack only the permission to list
				fmt.Fprintf(cmd.ErrOrStderr(), "the link's state is unknown: %v\n", err)
				return cli.Object{"linked": args[0]}, nil
			}
			return cli.Object{"linked": args[0], "links": links}, showLinks(text, links)
		})
	})
}

func regionUnlinkCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "unlink REGION",
		Short: "Unlink a region",
		Long: `Disconnects all nodes from REGION, and drops the link's addresses and bandwidth cap. Nodes ignore
REGION in their --remotes, also after a restart, until it is linked again.

It refuses while REGION has a replica of a table or takes part in strong tables. With --force those
replicas become REGION_DISABLED, and changes are kept for them until they are deleted with
UpdateTable. Strong tables continue as if REGION were unreachable.`,
		Example: "  roundtable region unlink us-east-1",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&force, "force", false, "unlink the region even if it shares tables with this one")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		query := url.Values{}
		if force {
			query.Set("force", "")
		}
		if err := changeLink(cmd.Context(), endpoint, args[0], "unlink", query); err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"unlinked": args[0]}, "region %s is unlinked", args[0])
	})
}

func regionListCommand() *cobra.Command {
	return requestCommand(&cobra.Command{
		Use:   "list",
		Short: "List the links to other regions",
		Long: `Lists each link with the source of its addresses (catalog or remotes) and its bandwidth cap.
Every node is asked whether it is connected, and why not.`,
		Example: "  roundtable region list\n  roundtable region list --json",
		Args:    cobra.NoArgs,
	}, showLinks, func([]string) operations.Request[[]admin.LinkStatus] { return getLinks })
}

func changeLink(ctx context.Context, endpoint, region, verb string, query url.Values) error {
	if strings.Trim(region, "./") == "" || strings.Contains(region, "=") {
		return fmt.Errorf("invalid region name %q: expected a name such as us-east-1, with any addresses as further arguments", region)
	}
	return operations.Change(ctx, endpoint, operations.Path("/regions/%s/%s?", region, verb)+query.Encode())
}

var getLinks = operations.Get[[]admin.LinkStatus]("/regions")

// awaitLink lists one link, once it is up or has had time to connect.
func awaitLink(ctx context.Context, endpoint, region string) ([]admin.LinkStatus, error) {
	for deadline := time.Now().Add(connectWait); ; {
		if !loop.Sleep(ctx, connectPoll) {
			return nil, context.Cause(ctx)
		}
		links, err := getLinks.WithoutEndpoint().Do(ctx, endpoint)
		links = slices.DeleteFunc(links, func(l admin.LinkStatus) bool { return l.Region != region })
		if len(links) == 0 || links[0].State == admin.LinkUp || time.Now().After(deadline) {
			return links, err
		}
	}
}

func showLinks(out io.Writer, links []admin.LinkStatus) error {
	if len(links) == 0 {
		_, err := fmt.Fprintln(out, "No regions are linked.")
		return err
	}
	w := cli.NewTable(out)
	fmt.Fprintln(w, "REGION\tSOURCE\tSTATE\tNODES\tBANDWIDTH\tADDRESSES")
	var notes []string
	for _, l := range links {
		connected, source, nodes := 0, l.Source, "-"
		var reasons []string
		affected := map[string][]string{}
		for _, n := range l.Nodes {
			if n.Connected {
				connected++
			} else if affected[n.Reason] = append(affected[n.Reason], string(n.Node)); len(affected[n.Reason]) == 1 {
				reasons = append(reasons, n.Reason)
			}
		}
		for _, reason := range reasons {
			notes = append(notes, fmt.Sprintf("%s, from %s: %s", l.Region, strings.Join(affected[reason], ", "), reason))
		}
		for _, c := range l.Claimants {
			notes = append(notes, describeClaimant(l.Region, c))
		}
		if l.Source == admin.SourceCatalog && l.InRemotes {
			source += " (overrides --remotes)"
		}
		if len(l.Nodes) > 0 {
			nodes = fmt.Sprintf("%d of %d", connected, len(l.Nodes))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", l.Region, source, l.State, nodes, formatBandwidth(l.Bandwidth), orDash(strings.Join(l.Addresses, " ")))
	}
	if len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
	return w.Flush()
}

func describeClaimant(region string, c link.Claimant) string {
	return oneLine(fmt.Sprintf("node %s at %s claims to be of %s, and is refused: %s", c.Node, c.Address, region, c.Reason))
}

// bandwidthUnits is case-sensitive, because Mb could mean bits or bytes.
var bandwidthUnits = map[string]float64{
	"kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
	"kbit": 1e3 / 8, "Kbit": 1e3 / 8, "Mbit": 1e6 / 8, "Gbit": 1e9 / 8,
}

var bandwidthSyntax = regexp.MustCompile(`^(\d{1,9}(?:\.\d+)?) ?([A-Za-z]+)(?:/s)?$`)

// parseBandwidth returns bytes a second, or 0 for no cap.
func parseBandwidth(flag, text string) (int64, error) {
	if text == "none" {
		return 0, nil
	}
	if m := bandwidthSyntax.FindStringSubmatch(text); m != nil {
		number, _ := strconv.ParseFloat(m[1], 64) // the syntax is checked
		if bytes := int64(math.Round(number * bandwidthUnits[m[2]])); bytes > 0 {
			return bytes, nil
		}
	}
	return 0, fmt.Errorf("invalid --%s %q: expected none, or a positive number with KB, MB, GB, KiB, MiB, GiB, Kbit, Mbit or Gbit", flag, text)
}

func formatBandwidth(bytes int64) string {
	for _, unit := range []string{"GB", "MB", "KB"} {
		if number := float64(bytes) / bandwidthUnits[unit]; number >= 1 {
			return fmt.Sprintf("%.4g %s/s", number, unit)
		}
	}
	return "-"
}
