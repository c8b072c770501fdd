package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/internal/pace"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Client calls one endpoint. It bypasses the SDK's attribute values, which would cost more CPU
// than the server spends on an item.
type Client struct {
	endpoint    dynamo.Endpoint
	credentials aws.CredentialsProvider
	reached     atomic.Bool
	retries     atomic.Int64
	clock       serverClock
	// outages counts the requests that got no response, or a server error. It stays 0 for AWS, which never
	// restores a table in place.
	outages atomic.Int64
	// streamsURL is set for AWS, which serves the Streams API at another address.
	streamsURL string
	// insteadOf is Endpoint.InsteadOf.
	insteadOf string
	// inProcess is set if the endpoint has no address that an error could name.
	inProcess bool
	console   Console

	// accepted means that a request has succeeded, and awaitsKeys that the credentials have failed since.
	accepted, awaitsKeys atomic.Bool

	// open is the result of trustsEveryone, once the server has responded.
	open atomic.Pointer[bool]

	readLimit, writeLimit pace.Limit
	// meters has a *meter for each table name.
	meters sync.Map
	// nextDescribe is the earliest time of the next DescribeStream call.
	nextDescribe time.Time
	describing   sync.Mutex
}

// name is the URL under which checkpoints know the endpoint.
func (c *Client) name() string { return cmp.Or(c.insteadOf, c.endpoint.URL) }

func (c *Client) isAWS() bool { return c.streamsURL != "" }

// apiError is an error response.
type apiError struct {
	Type    string `json:"__type"`
	Message string
	status  int
}

func (e *apiError) Error() string { return e.Type + ": " + e.Message }

func parseError(status int, body []byte) *apiError {
	e := &apiError{status: status}
	if json.Unmarshal(body, e) != nil || e.Type == "" {
		e.Type, e.Message = fmt.Sprint("HTTP ", status), "not a response of the DynamoDB API"
		if status == http.StatusRequestEntityTooLarge {
			e.Message = "the request is too large for the server or a proxy"
		}
	}
	e.Type = e.Type[strings.LastIndexByte(e.Type, '#')+1:]
	return e
}

func isException(err error, names ...string) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && slices.Contains(names, e.Type)
}

// How long a request is retried without any progress.
const (
	outageTimeout   = 2 * time.Minute
	throttleTimeout = 30 * time.Minute
	// renewalTimeout leaves time to restart a live copy before its iterators expire, after 15 minutes.
	renewalTimeout = 5 * time.Minute
)

func isThrottled(err error) bool {
	e, answered := errors.AsType[*apiError](err)
	return answered && e.status == http.StatusTooManyRequests ||
		isException(err, "ProvisionedThroughputExceededException", "ThrottlingException", "RequestLimitExceeded")
}

func (c *Client) retryTimeout(operation string, err error) time.Duration {
	response, answered := errors.AsType[*apiError](err)
	switch {
	case isThrottled(err), isStreamsOperation(operation) && isException(err, "LimitExceededException"):
		return throttleTimeout
	case isException(err, "TransactionConflictException", "ReplicatedWriteConflictException"),
		answered && response.status >= 500 && response.status != http.StatusNotImplemented,
		!answered && c.reached.Load(): // a mistyped address fails at once
		return outageTimeout
	}
	return 0
}

// backoff is a loop.Backoff with a time limit.
type backoff struct {
	delay loop.Backoff
	since time.Time
}

// wait reports false if ctx has ended, or if timeout has passed since the first call.
func (b *backoff) wait(ctx context.Context, timeout time.Duration) bool {
	if b.since.IsZero() {
		b.since, b.delay = time.Now(), loop.Backoff{Min: 50 * time.Millisecond, Max: 10 * time.Second}
	}
	return time.Since(b.since) < timeout && b.delay.Sleep(ctx)
}

// exclude keeps a time from counting towards the limit.
func (b *backoff) exclude(d time.Duration) {
	if !b.since.IsZero() {
		b.since = b.since.Add(d)
	}
}

// admissionKey holds a context that ends the waits for a pacer earlier than the requests that were admitted.
type admissionKey struct{}

func admission(ctx context.Context) context.Context {
	if earlier, ok := ctx.Value(admissionKey{}).(context.Context); ok {
		return earlier
	}
	return ctx
}

// call sends a request that uses no capacity until it succeeds or fails for good.
func (c *Client) call(ctx context.Context, operation string, request []byte) ([]byte, error) {
	body, _, err := c.callPaced(ctx, operation, request, nil, 0)
	return body, err
}

// callPaced is call for a request that costs about so many units. Each attempt waits for the pacer, unless that
// is nil. The caller settles the reservation.
func (c *Client) callPaced(ctx context.Context, operation string, request []byte, pacer *pace.Pacer, units float64) (_ []byte, r *pace.Reservation, err error) {
	endpoint, prefix := c.endpoint, awsjson.TargetPrefix
	if isStreamsOperation(operation) {
		endpoint.URL, prefix = cmp.Or(c.streamsURL, endpoint.URL), streamsPrefix
	}
	for b := (backoff{}); ; c.retries.Add(1) {
		if began := time.Now(); pacer != nil {
			if r, err = pacer.Reserve(admission(ctx), units); err != nil {
				return nil, nil, err
			}
			b.exclude(time.Since(began))
		}
		body, err := c.sendSigned(ctx, endpoint, prefix+operation, request)
		if err == nil {
			return body, r, nil
		}
		if pacer != nil {
			if r.Settle(pace.Units{}); isThrottled(err) {
				r.Throttled()
			}
		}
		switch {
		case errors.Is(err, errCredentials):
			return nil, nil, err
		case b.wait(ctx, c.retryTimeout(operation, err)):
		case ctx.Err() != nil:
			return nil, nil, context.Cause(ctx)
		case c.inProcess:
			return nil, nil, fmt.Errorf("%s: %w", operation, err)
		default:
			return nil, nil, fmt.Errorf("%s at %s (region %s): %w", operation, endpoint.URL, endpoint.Region, err)
		}
	}
}

// send makes one attempt.
func (c *Client) send(ctx context.Context, endpoint dynamo.Endpoint, target string, request []byte) ([]byte, error) {
	status, body, err := endpoint.Call(ctx, target, string(request))
	if (err != nil || status >= http.StatusInternalServerError) && ctx.Err() == nil && !c.isAWS() {
		c.outages.Add(1)
	}
	if err != nil {
		return nil, err
	}
	if c.reached.Store(true); status != http.StatusOK {
		return nil, parseError(status, body)
	}
	c.accepted.Store(true)
	return body, nil
}

// do is call for the SDK's structs. It decodes the response into each of outputs.
func (c *Client) do(ctx context.Context, operation string, input any, outputs ...any) error {
	body, err := c.call(ctx, operation, awsjson.AppendShape(nil, input))
	if err != nil {
		return err
	}
	for _, output := range outputs {
		if err := awsjson.Unmarshal(body, output); err != nil {
			return c.malformed(operation, err)
		}
	}
	return nil
}

func (c *Client) malformed(operation string, err error) error {
	return fmt.Errorf("%s at %s: invalid response: %w", operation, c.endpoint.URL, err)
}
