package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

// firstRenewalTimeout gives keys that have expired before the first request one chance to be renewed.
const firstRenewalTimeout = 2 * time.Second

var errCredentials = errors.New("credentials")

// isExpired reports whether new keys may cure an error. AWS calls a session's token invalid once it has forgotten it.
func (c *Client) isExpired(err error, keys aws.Credentials) bool {
	return isException(err, "ExpiredTokenException", "ExpiredToken", "TokenRefreshRequired", "RequestExpired") ||
		keys.SessionToken != "" && c.accepted.Load() && isException(err, "UnrecognizedClientException", "InvalidClientTokenId", "InvalidToken")
}

// sendSigned repeats a request while the credentials have expired or cannot be renewed.
func (c *Client) sendSigned(ctx context.Context, endpoint dynamo.Endpoint, target string, request []byte) (body []byte, err error) {
	for b := (backoff{}); ; c.retries.Add(1) {
		var timeout time.Duration
		if endpoint.Credentials, err = c.credentials.Retrieve(ctx); err == nil {
			if body, err = c.send(ctx, endpoint, target, request); !c.isExpired(err, endpoint.Credentials) {
				if err == nil && !b.since.IsZero() && c.awaitsKeys.Swap(false) {
					c.console.printf("the credentials for %s work again", c.endpoint.URL)
				}
				return body, err
			}
			if cache, ok := c.credentials.(interface{ InvalidateCredentials(aws.Credentials) }); ok {
				cache.InvalidateCredentials(endpoint.Credentials)
			}
			timeout = firstRenewalTimeout
		}
		if c.accepted.Load() {
			timeout = renewalTimeout
			if !b.since.IsZero() && time.Since(b.since) > firstRenewalTimeout && ctx.Err() == nil && !c.awaitsKeys.Swap(true) {
				c.console.printf("warning: waiting up to %v for new credentials for %s: %v", timeout, c.endpoint.URL, err)
			}
		}
		switch {
		case b.wait(ctx, timeout):
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case timeout == renewalTimeout:
			return nil, fmt.Errorf("%w for %s were not renewed within %v, so log in again or replace them: %w", errCredentials, endpoint.URL, timeout, err)
		default:
			return nil, fmt.Errorf("%w for %s: %w", errCredentials, endpoint.URL, err)
		}
	}
}
