package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/certs"
)

// certCommand is the verb that makes certificates.
func certCommand() *cobra.Command {
	var dir, deployment string
	var regions, hosts []string
	var validFor time.Duration
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Generate TLS certificates for nodes",
		Long: `Generates one certificate per region, signed by a private CA. The CA is created
unless the directory already has one. All nodes of a region share its certificate,
which is valid for mTLS between nodes and for HTTPS on the --host names.

Nodes need ca.pem, REGION.pem and REGION-key.pem. Do not copy ca-key.pem to them:
anyone who has it can join the deployment. To use an existing CA instead, issue a
certificate for node.REGION.CLUSTER with server and client authentication.

Running nodes reload the files when they change.`,
		Example: `  roundtable cert --region eu-west-1 --region us-east-1 --host db.example.com
  roundtable serve --tls-ca certs/ca.pem --tls-cert certs/eu-west-1.pem --tls-key certs/eu-west-1-key.pem \
      --api-tls-cert certs/eu-west-1.pem --api-tls-key certs/eu-west-1-key.pem ...`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(regions) == 0 {
				return errors.New("specify --region once for each region")
			}
			if validFor <= 0 {
				return errors.New("--valid-for must be positive")
			}
			if err := os.MkdirAll(dir, 0o700); err != nil {
				return err
			}
			authority, err := certs.OpenAuthority(dir, deployment)
			if err != nil {
				return err
			}
			return narrate(cmd, func(text io.Writer) (any, error) {
				var issued []object
				for _, region := range regions {
					certificate, key, err := authority.Issue(dir, region, deployment, hosts, validFor)
					if err != nil {
						return nil, fmt.Errorf("region %s: %w", region, err)
					}
					fmt.Fprintf(text, "%s: %s, %s\n", region, certificate, key)
					issued = append(issued, object{"region": region, "certificate": certificate, "key": key})
				}
				return issued, nil
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "dir", "certs", "output directory")
	f.StringVar(&deployment, "cluster", defaultDeployment, "deployment name, as in serve --cluster")
	f.StringArrayVar(&regions, "region", nil, "region to generate a certificate for (repeatable)")
	f.StringSliceVar(&hosts, "host", []string{"localhost", "127.0.0.1"}, "host names and IP addresses that clients connect to")
	f.DurationVar(&validFor, "valid-for", 365*day, "validity period")
	f.Int("days", 365, "validity period in days")
	aliasFlag(cmd, "days", "valid-for", "d")
	jsonFlag(cmd)
	return cmd
}
