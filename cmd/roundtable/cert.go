package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/cli"
)

// certSettings holds the flags of `roundtable cert`.
type certSettings struct {
	dir, deployment string
	regions, hosts  []string
	validFor        time.Duration
	renew, newCA    bool
	secrets         bool
}

// certCommand returns the command that creates certificates.
func certCommand() *cobra.Command {
	var s certSettings
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Generate or renew TLS certificates for nodes",
		Long: `Generates one certificate per region, signed by the private CA in --dir. All nodes of a
region share its certificate, which is valid for mTLS between nodes and for HTTPS on
the --host names. A renewed certificate keeps its host names unless --host is given,
and its deployment name unless --cluster is given.

If the directory has no CA, the command creates one and says so. Existing nodes do not
trust a new CA, so pass --renew to make a missing CA an error.

Nodes need ca.pem, REGION.pem and REGION-key.pem. Do not copy ca-key.pem to them:
anyone who has it can join the deployment. To use an existing CA instead, issue a
certificate for node.REGION.CLUSTER with server and client authentication.

Running nodes reload the files when they change. "roundtable status" reports files
that a node has refused.`,
		Example: `  roundtable cert --region eu-west-1 --region us-east-1 --host db.example.com
  roundtable serve --tls-ca certs/ca.pem --tls-cert certs/eu-west-1.pem --tls-key certs/eu-west-1-key.pem \
      --api-tls-cert certs/eu-west-1.pem --api-tls-key certs/eu-west-1-key.pem ...
  roundtable cert --renew --region eu-west-1 --region us-east-1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return s.run(cmd) },
	}
	f := cmd.Flags()
	f.StringVar(&s.dir, "dir", "certs", "output directory")
	f.StringVar(&s.deployment, "cluster", defaultDeployment, "deployment name, as in serve --cluster; a renewal keeps the previous one by default")
	f.StringArrayVar(&s.regions, "region", nil, "region to generate a certificate for (repeatable)")
	f.StringSliceVar(&s.hosts, "host", []string{"localhost", "127.0.0.1"}, "host names and IP addresses that clients connect to; a renewal keeps the previous ones by default")
	f.DurationVar(&s.validFor, "valid-for", 365*day, "validity period")
	f.BoolVar(&s.renew, "renew", false, "fail unless the directory has the CA, and either the previous certificates or --host is given")
	f.BoolVar(&s.newCA, "new-ca", false, "create a CA although the directory has certificates of another; an existing CA is never overwritten")
	f.BoolVar(&s.secrets, "secrets", false, "also create "+gossipConfigFile+" for serve --config, and "+metricsTokenFile+" for --metrics-token-file, unless they exist")
	cli.JSONFlag(cmd)
	return cmd
}

func (s *certSettings) run(cmd *cobra.Command) error {
	switch {
	case len(s.regions) == 0:
		return errors.New("specify --region once for each region")
	case s.validFor <= 0:
		return errors.New("--valid-for must be positive")
	case s.renew && s.newCA:
		return errors.New("--renew and --new-ca exclude each other")
	}
	createsCA, err := s.createsCA()
	if err != nil {
		return err
	}
	plans := make([]namePlan, len(s.regions))
	for i, region := range s.regions {
		if plans[i], err = s.planNames(region, cmd.Flags()); err != nil {
			return fmt.Errorf("region %s: %w", region, err)
		}
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	authority, err := certs.OpenCA(s.dir, s.deployment)
	if err != nil {
		return err
	}
	if createsCA {
		fmt.Fprintf(cmd.ErrOrStderr(), "Created a new CA in %s. Existing nodes and clients do not trust it.\n"+
			"To renew their certificates instead, pass --renew, with --dir set to the directory of their CA.\n", s.dir)
	}
	if s.secrets {
		if err := createSecrets(s.dir); err != nil {
			return err
		}
	}
	return cli.Narrate(cmd, func(text io.Writer) (any, error) {
		var issued []cli.Object
		for i, region := range s.regions {
			plan := plans[i]
			certificate, key, err := authority.Issue(s.dir, region, plan.deployment, plan.hosts, s.validFor)
			if err != nil {
				return nil, fmt.Errorf("region %s: %w", region, err)
			}
			fmt.Fprintf(text, "%s: %s, %s (hosts: %s)\n", region, certificate, key, orDash(strings.Join(plan.hosts, ", ")))
			if len(plan.dropped) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the certificate of %s is no longer valid for %s\n", region, strings.Join(plan.dropped, ", "))
			}
			issued = append(issued, cli.Object{
				"region": region, "certificate": certificate, "key": key, "hosts": plan.hosts, "droppedHosts": plan.dropped, "newCA": createsCA,
			})
		}
		return issued, nil
	})
}

// createsCA reports whether the directory lacks a CA, and fails if that is not what the user expects.
func (s *certSettings) createsCA() (bool, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "ca.pem" || e.Name() == "ca-key.pem" }) {
		if s.newCA {
			return false, fmt.Errorf("%s already has a CA: move ca.pem and ca-key.pem away before --new-ca", s.dir)
		}
		return false, nil
	}
	if s.renew {
		return false, fmt.Errorf("%s has no CA: set --dir to the directory with ca.pem and ca-key.pem", s.dir)
	}
	for _, e := range entries {
		region, isPEM := strings.CutSuffix(e.Name(), ".pem")
		if !isPEM || s.newCA {
			continue
		}
		// A file that cannot be read as a certificate, such as a key, says nothing about a CA.
		names, _ := certs.ReadNames(filepath.Join(s.dir, e.Name()))
		if slices.ContainsFunc(names, isNodeName(region)) {
			return false, fmt.Errorf("%s has the certificate %s but not its CA: put ca.pem and ca-key.pem there, or pass --new-ca to replace the CA", s.dir, e.Name())
		}
	}
	return true, nil
}

// isNodeName matches the name by which nodes know a region, in any deployment.
func isNodeName(region string) func(string) bool {
	return func(name string) bool { return strings.HasPrefix(name, certs.Name(region, "")) }
}

// namePlan is the names of a new certificate, and the names of the previous one that it lacks.
type namePlan struct {
	deployment     string
	hosts, dropped []string
}

func (s *certSettings) planNames(region string, flags *pflag.FlagSet) (namePlan, error) {
	plan := namePlan{deployment: s.deployment, hosts: s.hosts, dropped: []string{}}
	previous, err := certs.ReadNames(filepath.Join(s.dir, region+".pem"))
	if err != nil {
		if flags.Changed("host") || errors.Is(err, fs.ErrNotExist) && !s.renew {
			return plan, nil
		}
		return plan, fmt.Errorf("cannot read the previous host names, so list them with --host: %w", err)
	}
	hosts := slices.Clone(previous)
	// Only the first match is the region's name. A later one was given with --host.
	if i := slices.IndexFunc(previous, isNodeName(region)); i >= 0 {
		hosts = slices.Delete(hosts, i, i+1)
		if !flags.Changed("cluster") {
			plan.deployment = strings.TrimPrefix(previous[i], certs.Name(region, ""))
		}
	}
	if !flags.Changed("host") {
		plan.hosts = hosts
	}
	for _, name := range previous {
		same := func(host string) bool {
			ip := net.ParseIP(host)
			return strings.EqualFold(host, name) || ip != nil && ip.String() == name
		}
		if name != certs.Name(region, plan.deployment) && !slices.ContainsFunc(plan.hosts, same) {
			plan.dropped = append(plan.dropped, name)
		}
	}
	return plan, nil
}
