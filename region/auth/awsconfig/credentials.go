package awsconfig

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	// expiryWindow is how long before their expiry the keys of a credential_process are renewed, unless that is
	// more than half of their remaining time.
	expiryWindow = 5 * time.Minute
	// minRenewalInterval limits how often a process is run to replace keys that have not expired.
	minRenewalInterval = time.Second
)

// wrapCredentials adds what the SDK's cache lacks. The result keeps the cache's method InvalidateCredentials,
// through which clients report keys that a service has rejected as expired.
func wrapCredentials(provider aws.CredentialsProvider) redacted {
	if cache, ok := provider.(*aws.CredentialsCache); ok && cache.IsCredentialsProvider((*processcreds.Provider)(nil)) {
		provider = &renewing{cache: cache}
	}
	return redacted{provider}
}

// redacted hides the errors of a credential_process, which may quote its output.
type redacted struct{ provider aws.CredentialsProvider }

func (r redacted) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := r.provider.Retrieve(ctx)
	if errors.As(err, new(*processcreds.ProviderError)) {
		err = errors.New("the credential_process of the AWS configuration failed or printed invalid credentials")
	}
	return keys, err
}

func (r redacted) InvalidateCredentials(rejected aws.Credentials) {
	if cache, ok := r.provider.(interface{ InvalidateCredentials(aws.Credentials) }); ok {
		cache.InvalidateCredentials(rejected)
	}
}

// watchRejections reports expired keys for the clients of the SDK that do not, such as that of Kinesis.
func (r redacted) watchRejections(stack *middleware.Stack) error {
	return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("InvalidateExpiredKeys", func(
		ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler,
	) (middleware.FinalizeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleFinalize(ctx, in)
		rejection, _ := errors.AsType[smithy.APIError](err)
		if request, ok := in.Request.(*smithyhttp.Request); ok && rejection != nil && strings.HasPrefix(rejection.ErrorCode(), "ExpiredToken") {
			// The keys may have been renewed since the request was signed.
			if keys, err := r.Retrieve(ctx); err == nil && strings.Contains(request.Header.Get("Authorization"), "="+keys.AccessKeyID+"/") {
				r.InvalidateCredentials(keys)
			}
		}
		return out, metadata, err
	}), middleware.After)
}

// renewing renews the keys of a credential_process before they expire, and after a service has rejected them.
//
// The SDK does both for roles, SSO and instance metadata, but neither for a process. Its ExpiryWindow is no
// substitute: it runs the process for every request if a session is shorter than the window, and it discards
// valid keys if the process fails.
type renewing struct {
	cache *aws.CredentialsCache

	mu                sync.Mutex
	keys              aws.Credentials
	obtained, renewAt time.Time
}

// Retrieve makes one caller wait for an early renewal. The others continue with the present keys.
func (r *renewing) Retrieve(ctx context.Context) (aws.Credentials, error) {
	r.mu.Lock()
	held := r.keys
	due := held.CanExpire && !held.Expired() && !time.Now().Before(r.renewAt)
	if due {
		r.renewAt = renewalTime(held)
		r.cache.Invalidate()
	}
	r.mu.Unlock()
	if !due && isUsable(held) {
		return held, nil
	}
	keys, err := r.cache.Retrieve(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.keys, r.obtained, r.renewAt = keys, time.Now(), renewalTime(keys)
	} else if isUsable(r.keys) {
		return r.keys, nil
	}
	return keys, err
}

func (r *renewing) InvalidateCredentials(rejected aws.Credentials) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys.AccessKeyID == rejected.AccessKeyID && r.keys.SessionToken == rejected.SessionToken && time.Since(r.obtained) >= minRenewalInterval {
		r.keys = aws.Credentials{}
		r.cache.Invalidate()
	}
}

func isUsable(keys aws.Credentials) bool { return keys.HasKeys() && !keys.Expired() }

// renewalTime has no monotonic reading, because keys also expire while a machine sleeps.
func renewalTime(keys aws.Credentials) time.Time {
	left := time.Until(keys.Expires)
	return time.Now().Round(0).Add(max(minRenewalInterval, left/2, left-expiryWindow))
}
