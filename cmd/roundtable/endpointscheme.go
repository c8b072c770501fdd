package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// chooseSchemes changes the endpoints that were given as HOST:PORT from http to https where that is
// right. It waits until deadline for a port that does not respond yet.
func chooseSchemes(cmd *cobra.Command, deadline time.Time) {
	for _, name := range []string{"endpoint", "endpoint-url"} {
		f := cmd.Flag(name)
		if f == nil {
			continue
		}
		v, ok := f.Value.(endpointValue)
		if !ok {
			continue
		}
		choose := func(endpoint string) string {
			region, address, _ := strings.Cut(endpoint, "http://") // chaos takes REGION=HOST:PORT
			if slices.Contains(*v.bare, region+address) && usesTLS(cmd, trustOf(cmd), address, deadline) {
				return region + "https://" + address
			}
			return endpoint
		}
		// Strings and lists of them accept every value.
		if list, ok := v.Value.(pflag.SliceValue); ok {
			endpoints := list.GetSlice()
			for i := range endpoints {
				endpoints[i] = choose(endpoints[i])
			}
			_ = list.Replace(endpoints)
		} else {
			_ = v.Value.Set(choose(v.String()))
		}
		*v.bare = nil
	}
}

// usesTLS decides how to connect to HOST:PORT. A TLS flag rules plaintext out. A CA in the environment
// may be meant for another port, so it allows plaintext, with a warning, if the port has no TLS.
func usesTLS(cmd *cobra.Command, trust operations.Trust, address string, deadline time.Time) bool {
	if trust != (operations.Trust{}) {
		return true
	}
	variable := operations.CAVariable()
	secure, err := detectTLS(cmd.Context(), address, deadline)
	if err != nil {
		return variable != "" // the request will report the error
	}
	if !secure {
		warnOfPlaintext(cmd.ErrOrStderr(), variable, address)
	}
	return secure
}

// warnOfPlaintext says nothing about a local port. That traffic stays on the machine, and many
// machines set AWS_CA_BUNDLE for a proxy.
func warnOfPlaintext(w io.Writer, variable, address string) {
	if host, _, _ := net.SplitHostPort(address); variable != "" && !opsguard.IsLocalHost(host) {
		fmt.Fprintf(w, "roundtable: warning: %s is set, but %s has no TLS, so the connection is not encrypted; write http://%[2]s to confirm that\n", variable, address)
	}
}

func detectTLS(ctx context.Context, address string, deadline time.Time) (bool, error) {
	for {
		secure, err := operations.DetectTLS(ctx, address)
		if err == nil || time.Now().After(deadline) || !loop.Sleep(ctx, 200*time.Millisecond) {
			return secure, err
		}
	}
}
