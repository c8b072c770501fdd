package main

import (
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
)

var defaultPorts = operations.Local{Serve: "127.0.0.1:8080", Dev: "127.0.0.1:8000"}

// defaultAPI is where both serve and dev listen for clients.
var defaultAPI = "http://127.0.0.1:8000"

const endpointUsage = "operations port of a node, as URL or HOST:PORT (default: the local serve on port 8080 or dev on 8000)"

// endpointValue is an --endpoint. It gives HOST:PORT a scheme, also after "REGION=".
type endpointValue struct {
	pflag.Value
	// bare are the values that had none, for chooseSchemes.
	bare *[]string
}

func newEndpointValue(v pflag.Value) endpointValue { return endpointValue{v, new([]string)} }

func (v endpointValue) Set(text string) error {
	endpoints := []string{text}
	if _, repeatable := v.Value.(pflag.SliceValue); repeatable {
		endpoints = strings.Split(text, ",")
	}
	for _, endpoint := range endpoints {
		if withScheme(endpoint) != endpoint {
			*v.bare = append(*v.bare, endpoint)
		}
		if err := v.Value.Set(withScheme(endpoint)); err != nil {
			return err
		}
	}
	return nil
}

func withScheme(endpoint string) string {
	at := strings.Index(endpoint, "=") + 1
	if _, port, err := net.SplitHostPort(endpoint[at:]); err != nil || port == "" || strings.Contains(endpoint, "://") {
		return endpoint
	}
	return endpoint[:at] + "http://" + endpoint[at:]
}

// declareEndpoint adds --endpoint, repeatable if target is a list, and the AWS CLI's spelling of it.
func declareEndpoint[T string | []string](cmd *cobra.Command, target *T, usage string) {
	f := cmd.Flags()
	switch target := any(target).(type) {
	case *string:
		f.StringVar(target, "endpoint", "", usage)
		f.String("endpoint-url", "", usage)
	case *[]string:
		f.StringArrayVar(target, "endpoint", nil, usage+" (repeatable)")
		f.StringArray("endpoint-url", nil, usage)
	}
	endpoint := f.Lookup("endpoint")
	endpoint.Value, endpoint.DefValue = newEndpointValue(endpoint.Value), ""
	aliasFlag(cmd, "endpoint-url", "endpoint")
	ignoreVariable(cmd, "endpoint-url") // it names the API port; see apiFlags
}

// operationsFlags adds the flags of a client of the operations port, for a command that calls applyTrust
// and finds the default endpoint itself.
func operationsFlags[T string | []string](cmd *cobra.Command, endpoint *T) {
	declareEndpoint(cmd, endpoint, endpointUsage)
	cmd.Flags().String("ca-file", "", "CA certificates for an https endpoint (default: the system's, SSL_CERT_FILE and AWS_CA_BUNDLE)")
	cmd.Flags().String("tls-server-name", "", "host name to expect in the endpoint's certificate")
}

// endpointFlag adds the connection flags to a command that changes something. It wraps cmd.RunE.
func endpointFlag(cmd *cobra.Command, endpoint *string) {
	allowFailover(cmd)
	operationsFlags(cmd, endpoint)
	beforeRun(cmd, func() error { return connect(cmd, operations.Unambiguous) })
}

// readEndpointFlag is endpointFlag for a command that only reads, and so may choose between dev and serve.
func readEndpointFlag[T string | []string](cmd *cobra.Command, endpoint *T) {
	allowFailover(cmd)
	operationsFlags(cmd, endpoint)
	beforeRun(cmd, func() error { return connect(cmd, operations.PreferDev) })
}

// connect resolves the default once, so that all requests of a command go to one node.
func connect(cmd *cobra.Command, prefer operations.Preference) error {
	applyTrust(cmd)
	if cmd.Flags().Changed("endpoint") {
		return failOver(cmd, "endpoint", failoverVariable)
	}
	endpoint, err := defaultPorts.Discover(cmd.Context(), prefer)
	if err != nil {
		return err
	}
	return cmd.Flags().Set("endpoint", endpoint)
}

// applyTrust makes the command's requests use its TLS flags, and https for a HOST:PORT with TLS.
func applyTrust(cmd *cobra.Command) {
	cmd.SetContext(operations.WithTrust(cmd.Context(), trustOf(cmd)))
	chooseSchemes(cmd, time.Time{})
}

func trustOf(cmd *cobra.Command) (trust operations.Trust) {
	trust.CAFile, _ = cmd.Flags().GetString("ca-file")
	trust.ServerName, _ = cmd.Flags().GetString("tls-server-name") // clients of the API port lack it
	return trust
}

// apiFlags adds the flags of a client of the API port. It wraps cmd.RunE.
func apiFlags(cmd *cobra.Command, e *migrate.Endpoint) {
	allowFailover(cmd)
	declareEndpoint(cmd, &e.URL, "API port of a node, as URL or HOST:PORT (default: the local serve or dev on port 8000)")
	cmd.Flag("endpoint-url").Annotations = nil // with both variables set, each command finds its port
	signingFlags(cmd, e)
	var explicit bool
	afterParse(cmd, func() error {
		explicit = cmd.Flags().Changed("endpoint")
		return nil
	})
	beforeRun(cmd, func() error {
		applyTrust(cmd)
		switch {
		case !explicit && e.URL == "":
			e.URL = defaultAPI
		case cmd.Flags().Changed("endpoint-url") || !lacksAPI(cmd, e.URL):
		case explicit:
			return fmt.Errorf("%s is an operations port: set --endpoint to the node's API port (--api-listen, 8000 by default)", e.URL)
		default: // the variable is meant for the other commands
			cmd.PrintErrf("roundtable: %s is an operations port, so using %s\n", variable("endpoint"), defaultAPI)
			e.URL = defaultAPI
		}
		first := e.URL
		err := failOver(cmd, "endpoint", failoverAPIVariable)
		if e.URL != first {
			e.InsteadOf = first
		}
		return err
	})
}

func signingFlags(cmd *cobra.Command, e *migrate.Endpoint) {
	f := cmd.Flags()
	f.StringVar(&e.Region, "region", "", "region of that node (default: AWS_REGION, the profile's, or us-east-1)")
	f.StringVar(&e.Profile, "profile", "", "AWS profile with the keys for that node (default: keys in the environment or the default profile)")
	f.StringVar(&e.CAFile, "ca-file", "", "CA certificates for an https endpoint (default: AWS_CA_BUNDLE or the system's)")
}

// lacksAPI reports whether endpoint is known to be the operations port of serve.
func lacksAPI(cmd *cobra.Command, endpoint string) bool {
	return strings.Contains(endpoint, "://") && operations.LacksAPI(cmd.Context(), endpoint)
}
