// Package migrate copies, compares, exports and imports tables from the command line, between DynamoDB endpoints and
// local files. That includes a live migration, which follows the source's stream until a cutover. It uses only the
// public API, so either side may be Roundtable, AWS or DynamoDB Local.
package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/internal/pace"
	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
)

// AWS is the Endpoint.URL of Amazon's DynamoDB.
const AWS = "aws"

// placeholderKey is for servers that accept all keys.
const placeholderKey = "any"

// MaxParallel limits the number of concurrent requests.
const MaxParallel = 256

// Endpoint describes how to reach a DynamoDB API. Only URL is required.
type Endpoint struct {
	URL, Region, Profile, CAFile string
	// InsteadOf is the URL of a node that is out of service, if URL is another node of its region.
	InsteadOf string
	// IgnoreDefaultKeys is set when the default credentials belong to another endpoint.
	IgnoreDefaultKeys bool
	// Reads and Writes limit the capacity that the client uses of each table.
	Reads, Writes pace.Limit
	// Console reports when requests wait for new credentials.
	Console Console
}

// Connect resolves the endpoint's address and credentials.
//
// AWS and named profiles use the SDK's whole credential chain. Otherwise only static keys count,
// so that working with a local server never contacts AWS or instance metadata.
func (e Endpoint) Connect(ctx context.Context) (*Client, error) {
	if u, err := url.Parse(e.URL); e.URL != AWS && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("invalid endpoint %q: use a URL such as http://127.0.0.1:8000, or %q", e.URL, AWS)
	}
	cfg, err := e.config(ctx)
	if err != nil {
		return nil, err
	}
	region, onAWS := cfg.Region, e.URL == AWS || awsURL.MatchString(e.URL)
	if e.URL == AWS {
		if region == "" {
			return nil, errors.New("no AWS region is configured: name one with a flag, AWS_REGION or the profile")
		}
		resolved, err := dynamodb.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, dynamodb.EndpointParameters{Region: &region})
		if err != nil {
			return nil, err
		}
		e.URL = resolved.URI.String()
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost, transport.DisableCompression = MaxParallel, true
	if file := cmp.Or(e.CAFile, os.Getenv("AWS_CA_BUNDLE")); file != "" {
		roots, err := certs.ReadRoots(file)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	// A redirect would carry the session token to another host.
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c := &Client{credentials: cfg.Credentials, clock: serverClock{transport: transport}, readLimit: e.Reads, writeLimit: e.Writes, console: e.Console}
	c.endpoint = dynamo.Endpoint{
		URL: strings.TrimRight(e.URL, "/"), Region: cmp.Or(region, "us-east-1"),
		Client: &http.Client{Transport: &c.clock, Timeout: time.Minute, CheckRedirect: noRedirect},
	}
	c.insteadOf = strings.TrimRight(e.InsteadOf, "/")
	if onAWS {
		c.streamsURL, err = awsStreamsURL(ctx, c.endpoint)
	}
	return c, err
}

// awsURL matches DynamoDB's regional, FIPS, dual-stack, account and VPC endpoints.
var awsURL = regexp.MustCompile(`^https?://([\w-]+\.)?(dynamodb|dynamodb-fips|ddb)\.[a-z-]+-\d+\.(vpce\.)?(amazonaws\.com(\.cn)?|api\.aws)(:443)?/*$`)

func awsStreamsURL(ctx context.Context, e dynamo.Endpoint) (string, error) {
	resolved, err := dynamodbstreams.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, dynamodbstreams.EndpointParameters{
		Region: &e.Region, UseFIPS: aws.Bool(strings.Contains(e.URL, "-fips.")), UseDualStack: aws.Bool(strings.Contains(e.URL, ".api.aws")),
	})
	return resolved.URI.String(), err
}

func (e Endpoint) config(ctx context.Context) (aws.Config, error) {
	if e.URL == AWS || e.Profile != "" {
		return awsconfig.Load(ctx, awsconfig.Options{Sources: awsconfig.All, Profile: e.Profile, Region: e.Region, UseDefaultsMode: true})
	}
	c, err := awsconfig.Load(ctx, awsconfig.Options{Sources: awsconfig.StaticKeys, Region: e.Region, RequireProfile: true})
	if err != nil {
		return c, err
	}
	if _, err := c.Credentials.Retrieve(ctx); err != nil || e.IgnoreDefaultKeys {
		c.Credentials = credentials.NewStaticCredentialsProvider(placeholderKey, placeholderKey, "")
	}
	return c, nil
}

// SDKConfig returns the client's endpoint and credentials for the clients of the AWS SDK.
func (c *Client) SDKConfig() aws.Config {
	return aws.Config{BaseEndpoint: &c.endpoint.URL, Region: c.endpoint.Region, Credentials: c.credentials, HTTPClient: c.endpoint.Client}
}
