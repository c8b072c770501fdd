package main

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/internal/install"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func initCommand() *cobra.Command {
	var o install.Options
	var store, account string
	var settings []string
	cmd := &cobra.Command{
		Use:   "init REGION/ZONE/NAME=HOST[:PORT]...",
		Short: "Generate the files of a secure deployment",
		Long: `Generates a folder for each node, with its settings, certificates, keys and credentials.
Copy its files to /etc/roundtable on the node's machine, and start the service.

  DIR/nodes/REGION/NAME/  all that one node needs
  DIR/clients/            shell profiles for the users admin and app
  DIR/prometheus/         a configuration for Prometheus, with the token for metrics
  DIR/ca/                 the CA; keep its key offline, and renew with "roundtable cert --renew"

HOST is the name or IP address at which nodes and clients reach the node. With PORT, the
node uses four consecutive ports instead of 8000, 7000, 7001 and 8080: for the API, peers,
gossip and operations.

With several regions, each node also serves the global endpoint, on port 8001 or the fifth
port. The profile of the user app leads there. Put one name in front of that port in all
regions, and add it to the certificates with --host.

To add a node or a region, run it again with the same --dir and only the new nodes. They
get the settings, secrets and other files in an existing node's folder. The command names
the existing files that it updates, and changes nothing if it fails.`,
		Example: `  roundtable init --object-store s3://backups/roundtable \
      eu-west-1/rack-1/a=10.1.0.11 eu-west-1/rack-2/b=10.1.0.12 eu-west-1/rack-3/c=10.1.0.13

  # Add a node later.
  roundtable init eu-west-1/rack-1/d=10.1.0.14

  # Three nodes on this machine.
  roundtable init --in-place --set memory-mb=256 \
      local/1/a=127.0.0.1:9000 local/2/b=127.0.0.1:9010 local/3/c=127.0.0.1:9020`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			for _, arg := range args {
				n, err := install.ParseNode(arg)
				if err != nil {
					return err
				}
				o.Nodes = append(o.Nodes, n)
			}
			if cmd.Flags().Changed("object-store") {
				settings = append(settings, "object-store="+store)
			}
			if cmd.Flags().Changed("account-id") {
				settings = append(settings, "account-id="+account)
			}
			if o.Settings, err = parseNodeSettings(settings); err != nil {
				return err
			}
			result, err := install.Generate(o)
			if err != nil {
				return err
			}
			return cli.PrintResult(cmd, result, showInstallation)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Dir, "dir", "deployment", "folder of the deployment")
	f.StringVar(&store, "object-store", "", "object store for backups: s3://bucket/prefix, or file:///path shared by all nodes")
	f.StringVar(&account, "account-id", cluster.DefaultAccount, "account ID in ARNs, such as that of your AWS account; it cannot change later")
	f.StringSliceVar(&o.Hosts, "host", nil, "further host names and IP addresses that clients connect to, such as a load balancer's")
	f.StringArrayVar(&settings, "set", nil, "further setting of roundtable serve for the new nodes, as NAME=VALUE (repeatable)")
	f.BoolVar(&o.InPlace, "in-place", false, "run each node from its folder and keep its data there, as for several nodes on one machine")
	cli.JSONFlag(cmd)
	return cmd
}

// parseNodeSettings parses NAME=VALUE pairs with the flags of serve, so that a mistake shows before
// the files are copied.
func parseNodeSettings(pairs []string) (map[string][]string, error) {
	var s serveSettings
	serve := new(cobra.Command)
	s.flags(serve)
	acceptDays(serve)
	settings := map[string][]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		f := serve.Flags().Lookup(name)
		if f == nil || name == configFlag {
			return nil, fmt.Errorf("--set: there is no setting %q; see roundtable serve --help", name)
		}
		if _, isList := f.Value.(pflag.SliceValue); f.Changed && !isList {
			return nil, fmt.Errorf("%s is set twice", name)
		}
		value, err := normalizeValue(f, value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if value == "" {
			return nil, fmt.Errorf("%s needs a value", name)
		}
		if err := serve.Flags().Set(name, value); err != nil {
			return nil, err
		}
		settings[name] = append(settings[name], value)
	}
	if settings["memory-mb"] != nil && s.memoryMB != 0 {
		if _, err := shareMemory(s.memoryMB); err != nil {
			return nil, err
		}
	}
	if err := s.account.check(); err != nil {
		return nil, err
	}
	if _, err := newLogger(s.logLevel, s.logFormat); err != nil {
		return nil, err
	}
	if s.objectStore.URL != "" { // otherwise an existing node may provide it
		if _, err := objstore.Open(s.objectStore); err != nil {
			return nil, err
		}
	}
	return settings, nil
}

func showInstallation(out io.Writer, r install.Result) error {
	var w strings.Builder
	// The wrong working directory or a mistyped region must not look like the addition of a node.
	if r.NewDeployment {
		fmt.Fprintf(&w, "Created a new deployment in %s, with new keys. To add to an existing one, set --dir to its folder.\n", filepath.Dir(r.CA))
	}
	for _, region := range r.NewRegions {
		fmt.Fprintf(&w, "Region %s is new, so its nodes do not join any that are running.\n", region)
	}
	for _, region := range slices.Sorted(maps.Keys(r.Zones)) {
		if uneven := process.UnevenZones(r.Zones[region]); uneven != "" {
			fmt.Fprintf(&w, "Warning: the nodes of region %s are spread unevenly over its zones: %s.\n", region, uneven)
		}
	}
	if w.Len() > 0 {
		fmt.Fprintln(&w)
	}
	if r.InPlace {
		fmt.Fprintln(&w, "Start each node:")
	} else {
		fmt.Fprintln(&w, "Install the roundtable package on each machine. Then copy its files, and start it:")
	}
	for _, n := range r.Nodes {
		if r.InPlace {
			fmt.Fprintf(&w, "  roundtable serve --config %s\n", install.Quote(filepath.Join(n.Path, "node.yaml")))
			continue
		}
		target := n.Host
		if strings.Contains(target, ":") {
			target = "[" + target + "]"
		}
		fmt.Fprintf(&w, "  scp -p %s/* %s\n", install.Quote(n.Path), install.Quote("root@"+target+":/etc/roundtable/"))
		fmt.Fprintf(&w, "  ssh root@%s 'chown roundtable: /etc/roundtable/* && systemctl enable --now roundtable'\n", n.Host)
	}
	if len(r.Links) > 0 {
		fmt.Fprintln(&w, "\nWith an admin profile loaded, give the existing regions the new addresses:")
	}
	for _, l := range r.Links {
		fmt.Fprintf(&w, "  roundtable region link %s", l.To)
		for _, word := range append(l.Addresses, "--endpoint", l.Endpoint) {
			fmt.Fprint(&w, " ", install.Quote(word))
		}
		fmt.Fprintln(&w)
	}
	for _, p := range r.Profiles {
		if p.User == "admin" {
			fmt.Fprintf(&w, "\nConnect to %s, and check it:\n  . %s\n  roundtable status --production\n", p.Region, install.Quote(p.Path))
		}
	}
	for _, config := range r.Outdated {
		fmt.Fprintf(&w, "\nUpdated seeds and expect in %s, so that its node cannot start a second region after losing its disk.\n", config)
		if !r.InPlace {
			fmt.Fprintln(&w, "Copy the file to /etc/roundtable on that machine. The node needs no restart.")
		}
	}
	showGlobalEndpoints(&w, r)
	if r.Prometheus != "" {
		fmt.Fprintf(&w, "\nTo collect metrics, give Prometheus the folder %s.\n", r.Prometheus)
	}
	for _, dir := range r.WithoutMetricsToken {
		fmt.Fprintf(&w, "Copy its metrics-token to %s and to that node, and set metrics-token-file there.\n", dir)
	}
	for _, dir := range r.Replaced {
		fmt.Fprintf(&w, "\nThe new nodes have a new certificate. The previous one, now in %s, stays valid on the others.\n", dir)
	}
	fmt.Fprintf(&w, "\nKeep %s offline. Back up the rest: no backup can be restored without a node's encryption-key.\n", filepath.Join(r.CA, "ca-key.pem"))
	_, err := io.WriteString(out, w.String())
	return err
}

func showGlobalEndpoints(w io.Writer, r install.Result) {
	list := func(heading string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(w, "\n%s\n  %s\n", heading, strings.Join(lines, "\n  "))
		}
	}
	var urls []string
	for _, n := range r.Nodes {
		if n.GlobalEndpoint != "" {
			urls = append(urls, n.GlobalEndpoint)
		}
	}
	list("Applications follow a failover at the global endpoint. Let them, or their load balancer, reach:", urls)
	apply := "Copy each file to /etc/roundtable on its machine, and restart"
	if r.InPlace {
		apply = "Restart"
	}
	list("Added the global endpoint (routing-listen) to the existing nodes. Their app profile still leads to the API port.\n"+apply+" one node at a time:", r.Opened)
	list("These nodes have no global endpoint, because its port is taken. Set routing-listen to a free one:", r.WithoutGlobalEndpoint)
}
