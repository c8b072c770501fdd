package operations

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/region/opsguard"
	"github.com/roundtabledb/roundtable/region/pipeline"
)

// sign signs a request for the node's own region, whatever AWS_REGION says.
func sign(req *http.Request, endpoint string, body []byte) error {
	if slices.Contains([]string{"/healthz", "/readyz", "/metrics", "/status"}, req.URL.Path) {
		return nil
	}
	key, err := credentialsFor(req.Context())
	if err != nil {
		return err
	}
	_, region, err := ping(req.Context(), endpoint)
	if err != nil || region == "" { // older releases verify no signatures
		return err
	}
	return v4.NewSigner().SignHTTP(req.Context(), key, req, fmt.Sprintf("%x", sha256.Sum256(body)), opsguard.Service, region, time.Now())
}

type credentialsKey struct{}

// WithCredentials makes requests with the returned context use p instead of the default keys.
func WithCredentials(ctx context.Context, p aws.CredentialsProvider) context.Context {
	return context.WithValue(ctx, credentialsKey{}, p)
}

func credentialsFor(ctx context.Context) (aws.Credentials, error) {
	if p, ok := ctx.Value(credentialsKey{}).(aws.CredentialsProvider); ok {
		return p.Retrieve(ctx)
	}
	// Credentials that AWS issues mean nothing to a node.
	c, err := pipeline.LoadAWSConfig(ctx, pipeline.AWSOptions{Sources: pipeline.AWSStaticKeys, IgnoreAliases: true})
	if err != nil {
		return aws.Credentials{}, err
	}
	return c.Credentials.Retrieve(ctx)
}
