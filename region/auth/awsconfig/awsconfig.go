// Package awsconfig finds the credentials and the region of every AWS client, in nodes and commands.
// The rules are in docs/operate/security.md, under "AWS credentials".
package awsconfig

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/smithy-go/logging"
)

// Sources limits where credentials come from. Each value allows more than the one before.
type Sources int

const (
	// StaticKeys reads the environment and the shared files. It runs no program and contacts nothing.
	StaticKeys Sources = iota
	// NoMetadata is the SDK's chain without instance metadata.
	NoMetadata
	// Configured uses instance metadata only if a profile names it. If no source is configured,
	// Config.Credentials is nil.
	Configured
	// All falls back to instance metadata.
	All
)

// Options holds the differences between clients.
type Options struct {
	Sources Sources
	// Profile and Region take precedence over the environment.
	Profile, Region string
	// DefaultRegion applies if no region is configured.
	DefaultRegion string
	// UseDefaultsMode honours AWS_DEFAULTS_MODE, whose value "auto" asks instance metadata.
	UseDefaultsMode bool
	// IgnoreAliases makes StaticKeys skip AWS_ACCESS_KEY and AWS_SECRET_KEY.
	IgnoreAliases bool
	// RequireProfile makes StaticKeys refuse an unknown profile even if the environment has keys.
	RequireProfile bool
}

// Load returns a configuration whose Region may be empty. Missing credentials are reported when they
// are retrieved. Except with StaticKeys, HTTPClient is a BuildableClient that trusts AWS_CA_BUNDLE.
func Load(ctx context.Context, o Options) (aws.Config, error) {
	if o.Sources == StaticKeys {
		return loadStatic(ctx, o)
	}
	c, err := config.LoadDefaultConfig(ctx, func(l *config.LoadOptions) error {
		l.SharedConfigProfile, l.Region, l.DefaultRegion = o.Profile, o.Region, o.DefaultRegion
		l.Logger, l.HTTPClient = logging.Nop{}, awshttp.NewBuildableClient()
		if o.Sources == NoMetadata {
			l.EC2IMDSClientEnableState = imds.ClientDisabled
		}
		if !o.UseDefaultsMode {
			l.DefaultsModeOptions.Mode = aws.DefaultsModeStandard
		}
		return nil
	})
	if err != nil || o.Sources == Configured && aws.IsCredentialsProvider(c.Credentials, (*ec2rolecreds.Provider)(nil)) {
		c.Credentials = nil
	} else {
		credentials := wrapCredentials(c.Credentials)
		c.Credentials, c.APIOptions = credentials, append(c.APIOptions, credentials.watchRejections)
	}
	return c, err
}
