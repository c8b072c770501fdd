package main

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// loadTarget is what bench and chaos need to reach a secure region, from their flags or a client profile.
type loadTarget struct {
	// tls is nil if the system's CAs apply.
	tls *tls.Config
	// The keys are empty if the environment has none, and so is region.
	accessKey, secretKey, region string
}

// loadTargetFlag adds the flag that findLoadTarget reads.
func loadTargetFlag(cmd *cobra.Command) {
	cmd.Flags().String("ca-file", "", "CA certificates for an https endpoint (default: the system's)")
}

// findLoadTarget completes the schemes of the endpoints. It uses the keys in the environment only if
// all of them have TLS, since keys that are meant for AWS would not suit a local test server.
func findLoadTarget(cmd *cobra.Command, endpoints *[]string) (target loadTarget, _ error) {
	applyTrust(cmd)
	secure := func(endpoint string) bool { return strings.Contains(endpoint, "https://") }
	if !slices.ContainsFunc(*endpoints, secure) {
		return target, nil
	}
	if file := trustOf(cmd).CAFile; file != "" {
		roots, err := certs.ReadRoots(file)
		if err != nil {
			return target, fmt.Errorf("--ca-file: %w", err)
		}
		target.tls = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	if id != "" && secret != "" && !slices.ContainsFunc(*endpoints, func(e string) bool { return !secure(e) }) {
		target.accessKey, target.secretKey = id, secret
		target.region = cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	}
	return target, nil
}
