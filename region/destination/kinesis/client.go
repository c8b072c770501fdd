package kinesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
)

// requestTimeout bounds one request to Kinesis.
const requestTimeout = 20 * time.Second

// Client is the part of the AWS SDK's client that destinations use.
type Client interface {
	DescribeStreamSummary(context.Context, *sdk.DescribeStreamSummaryInput, ...func(*sdk.Options)) (*sdk.DescribeStreamSummaryOutput, error)
	PutRecords(context.Context, *sdk.PutRecordsInput, ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error)
}

var errNoCredentials = errors.New("the node has no AWS credentials for Kinesis")

// lazyClient loads the AWS configuration on first use, so that it cannot delay or fail a node's start.
type lazyClient struct {
	config Config
	region string
	loaded atomic.Pointer[loadedClient]
}

type loadedClient struct {
	*sdk.Client
	transport *http.Transport
}

func (c *lazyClient) get(ctx context.Context) (Client, error) {
	if c.config.Client != nil {
		return c.config.Client, nil
	}
	if client := c.loaded.Load(); client != nil {
		return client, nil
	}
	sources := awsconfig.NoMetadata
	if c.config.InstanceRole {
		sources = awsconfig.All
	}
	shared, err := awsconfig.Load(ctx, awsconfig.Options{Sources: sources, Region: cmp.Or(c.config.Region, c.region)})
	if err == nil {
		_, err = shared.Credentials.Retrieve(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoCredentials, err)
	}
	// The SDK's transport has AWS_CA_BUNDLE, but its client follows redirects.
	transport := shared.HTTPClient.(*awshttp.BuildableClient).GetTransport()
	// A timeout does not close an HTTP/2 connection, so without pings a dead one would be reused.
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: requestTimeout / 2, PingTimeout: requestTimeout / 2}
	client := sdk.NewFromConfig(shared, func(o *sdk.Options) {
		o.BaseEndpoint = &c.config.Endpoint
		o.HTTPClient = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		o.Retryer, o.RetryMaxAttempts = aws.NopRetryer{}, 0
	})
	c.loaded.CompareAndSwap(nil, &loadedClient{client, transport})
	return c.loaded.Load(), nil
}

func (c *lazyClient) close() {
	if client := c.loaded.Load(); client != nil {
		client.transport.CloseIdleConnections()
	}
}

// errorCode returns the name of the exception that Kinesis returned, or "".
func errorCode(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

// httpStatus returns the status of a failed request's response, or 0.
func httpStatus(err error) int {
	if response, ok := errors.AsType[*awshttp.ResponseError](err); ok && response.Response != nil && response.Response.Response != nil {
		return response.HTTPStatusCode()
	}
	return 0
}
