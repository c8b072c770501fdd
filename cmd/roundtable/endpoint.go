package main

import (
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/operations"
)

var defaultPorts = operations.Local{Serve: "127.0.0.1:8080", Dev: "127.0.0.1:8000"}

const endpointUsage = "operations port of a node (default: the local serve on port 8080 or dev on 8000)"

// endpointFlag adds the connection flags to a command that changes something. It wraps cmd.RunE.
func endpointFlag(cmd *cobra.Command, endpoint *string) {
	cmd.Flags().StringVar(endpoint, "endpoint", "", endpointUsage)
	discoverEndpoint(cmd, operations.Unambiguous)
	trustFlags(cmd)
}

// endpointsFlag is endpointFlag for a command that reads from several regions.
func endpointsFlag(cmd *cobra.Command, endpoints *[]string) {
	cmd.Flags().StringArrayVar(endpoints, "endpoint", nil, endpointUsage+"; repeat it for several regions")
	discoverEndpoint(cmd, operations.PreferDev)
	trustFlags(cmd)
}

// discoverEndpoint resolves the default once, so that all requests of a command go to one node.
func discoverEndpoint(cmd *cobra.Command, prefer operations.Preference) {
	beforeRun(cmd, func() error {
		if cmd.Flags().Changed("endpoint") {
			return nil
		}
		endpoint, err := defaultPorts.Discover(cmd.Context(), prefer)
		if err != nil {
			return err
		}
		return cmd.Flags().Set("endpoint", endpoint)
	})
}

func trustFlags(cmd *cobra.Command) {
	trust := declareTrust(cmd)
	beforeRun(cmd, func() error {
		cmd.SetContext(operations.WithTrust(cmd.Context(), *trust))
		return nil
	})
}

func declareTrust(cmd *cobra.Command) *operations.Trust {
	var trust operations.Trust
	cmd.Flags().StringVar(&trust.CAFile, "ca-file", "", "CA certificates for an https endpoint (default: the system's, SSL_CERT_FILE and AWS_CA_BUNDLE)")
	cmd.Flags().StringVar(&trust.ServerName, "tls-server-name", "", "host name to expect in the endpoint's certificate")
	return &trust
}

// beforeRun runs step after the environment is applied to the flags, and before cmd.RunE.
func beforeRun(cmd *cobra.Command, step func() error) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := settle(cmd); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
		return run(cmd, args)
	}
}
