package objstore

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
)

// AWSOptions selects the sources of credentials, the profile and the region for LoadAWSConfig.
type AWSOptions = awsconfig.Options

// Values of AWSOptions.Sources: only keys in the environment and the shared files, or the SDK's whole chain.
const AWSStaticKeys, AWSAllSources = awsconfig.StaticKeys, awsconfig.All

// LoadAWSConfig configures an AWS client by the rules in docs/operate/security.md.
func LoadAWSConfig(ctx context.Context, o AWSOptions) (aws.Config, error) {
	return awsconfig.Load(ctx, o)
}
