// Package sdk is clients of real regions through aws-sdk-go-v2: the traffic of
// `roundtable chaos` and of the tests against real processes, and what these ask of
// tables.
//
// Each kind of traffic notes what a checker of package check needs. The package
// knows endpoints and the public API, and neither how nodes are started nor
// what is broken meanwhile.
package sdk

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Patience is how long a client waits for an answer before it asks again.
const Patience = 5 * time.Second

// Client makes an ordinary client of a region. Without an endpoint that the region
// has, its connections go to the region's nodes in turn, and past those that refuse,
// as through a load balancer. Settings change it.
func Client(r *local.Region, settings ...func(*dynamodb.Options)) *dynamodb.Client {
	if r.AccessKey != "" {
		settings = append([]func(*dynamodb.Options){Credentials(r.AccessKey, r.SecretKey)}, settings...)
	}
	if r.Endpoint != "" {
		return client(r.Name, r.Endpoint, &balancer{tls: r.TLS}, settings)
	}
	var nodes []string
	for _, n := range r.Nodes {
		nodes = append(nodes, n.API)
	}
	if r.TLS != nil && len(nodes) > 0 {
		return client(r.Name, "https://"+nodes[0], &balancer{nodes: nodes, tls: r.TLS}, settings)
	}
	return client(r.Name, "http://"+r.Name+".test", &balancer{nodes: nodes}, settings)
}

// NodeClient makes a client of one node.
func NodeClient(n *local.Node, settings ...func(*dynamodb.Options)) *dynamodb.Client {
	return client(n.Region, n.Endpoint(), &balancer{nodes: []string{n.API}}, settings)
}

// Once makes a client try each request once: for histories, in which a second
// attempt would hide the first.
func Once(o *dynamodb.Options) { o.RetryMaxAttempts = 1 }

// Impatient makes a client wait less than Patience for an answer.
func Impatient(patience time.Duration) func(*dynamodb.Options) {
	return func(o *dynamodb.Options) { o.HTTPClient = httpClient(o.HTTPClient.(*nodes).balancer, patience) }
}

// Credentials makes a client sign with a key.
func Credentials(key, secret string) func(*dynamodb.Options) {
	return func(o *dynamodb.Options) { o.Credentials = credentials.NewStaticCredentialsProvider(key, secret, "") }
}

func client(region, endpoint string, b *balancer, settings []func(*dynamodb.Options)) *dynamodb.Client {
	return dynamodb.New(dynamodb.Options{
		Region:       region,
		BaseEndpoint: aws.String(endpoint),
		Credentials:  credentials.NewStaticCredentialsProvider("anybody", "anything", ""),
		// The usual three attempts, but without the usual 20 s between them.
		Retryer:    retry.NewStandard(func(o *retry.StandardOptions) { o.MaxBackoff = time.Second }),
		HTTPClient: httpClient(b, Patience),
	}, settings...)
}

// nodes is an HTTP client of some nodes.
type nodes struct {
	http.Client
	balancer *balancer
}

func httpClient(b *balancer, patience time.Duration) *nodes {
	return &nodes{balancer: b, Client: http.Client{Transport: &http.Transport{
		DialContext: b.dial, TLSClientConfig: b.tls, MaxIdleConnsPerHost: 64, ResponseHeaderTimeout: patience, IdleConnTimeout: 10 * time.Second,
	}}}
}

// balancer spreads connections over nodes. Without any they go where they are asked to.
type balancer struct {
	nodes []string
	tls   *tls.Config
	next  atomic.Uint64
}

// dial connects to the next node that accepts.
func (b *balancer) dial(ctx context.Context, network, asked string) (net.Conn, error) {
	d := net.Dialer{Timeout: Patience}
	if len(b.nodes) == 0 {
		return d.DialContext(ctx, network, asked)
	}
	var errs []error
	first := b.next.Add(1)
	for i := range uint64(len(b.nodes)) {
		conn, err := d.DialContext(ctx, network, b.nodes[(first+i)%uint64(len(b.nodes))])
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// Code is the name of the exception that an error is, "" when no answer came.
func Code(err error) string {
	var api smithy.APIError
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return ""
}

// blames reports whether an error is an answer that says that the client is to
// blame: nothing was done, and trying again is of no use.
func blames(err error) bool {
	var response *smithyhttp.ResponseError
	return errors.As(err, &response) && response.HTTPStatusCode()/100 == 4 && !slices.Contains(busy, Code(err))
}

// busy is the exceptions that only ask to try again later.
var busy = []string{"ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded"}

// errorPause keeps the clients of an unavailable region from spinning.
const errorPause = 50 * time.Millisecond
