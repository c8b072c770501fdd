package destination

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// The Redact functions describe the failures of destinations without repeating their responses. A response may
// quote items, and errors are shown to callers and log readers who may not read those.

// knownCodes has error codes of Lambda, Kinesis and S3, without the suffix "Exception".
var knownCodes = strings.Fields(`
	AccessDenied ExpiredToken IncompleteSignature InternalFailure InvalidClientTokenId InvalidSignature MissingAuthenticationToken
	RequestExpired ResourceNotFound Serialization ServiceUnavailable Throttling UnrecognizedClient Validation
	KMSAccessDenied KMSDisabled KMSInvalidState KMSNotFound KMSOptInRequired KMSThrottling
	InvalidArgument LimitExceeded ProvisionedThroughputExceeded ResourceInUse
	EC2AccessDenied EC2Throttled EC2Unexpected EFSIO EFSMountConnectivity EFSMountFailure EFSMountTimeout ENILimitReached
	InvalidParameterValue InvalidRequestContent InvalidRuntime InvalidSecurityGroupID InvalidSubnetID InvalidZipFile
	RecursiveInvocation RequestTooLarge ResourceConflict ResourceNotReady Service SnapStart SnapStartNotReady SnapStartTimeout
	SubnetIPAddressLimitReached TooManyRequests UnsupportedMediaType
	EntityTooLarge InternalError InvalidAccessKeyId InvalidRequest NoSuchBucket PermanentRedirect RequestTimeTooSkewed
	SignatureDoesNotMatch SlowDown`)

// RedactCode returns an error code of AWS as it is, and fallback for any other text.
func RedactCode(code, fallback string) string {
	if slices.Contains(knownCodes, strings.TrimSuffix(code, "Exception")) {
		return code
	}
	return fallback
}

// RedactHTTP describes an error response by its status and code.
func RedactHTTP(status int, code string) error {
	return fmt.Errorf("HTTP %d %s", status, RedactCode(code, http.StatusText(status)))
}

// RedactSDK describes the error of an AWS client. One that arose before a request was sent is returned as it is.
func RedactSDK(err error) error {
	var code string
	api, answered := errors.AsType[smithy.APIError](err)
	if answered {
		code = api.ErrorCode()
	}
	r, sent := errors.AsType[*smithyhttp.ResponseError](err)
	_, unanswered := errors.AsType[*smithyhttp.RequestSendError](err)
	switch {
	case sent && r.Response != nil && r.Response.Response != nil && r.HTTPStatusCode() != 0:
		if !answered {
			return fmt.Errorf("%w with an unreadable response", RedactHTTP(r.HTTPStatusCode(), ""))
		}
		return RedactHTTP(r.HTTPStatusCode(), code)
	case answered:
		return errors.New(RedactCode(code, "an unknown error code"))
	case sent, unanswered:
		return RedactNetwork(err)
	}
	return err
}

// RedactNetwork describes a network error by its kind alone. Its text may hold a secret host name,
// or the start of a malformed response.
func RedactNetwork(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("cannot resolve the host name")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("the server's TLS certificate is expired, untrusted or for another host")
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("the server does not use TLS")
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return errors.New("connection timed out")
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the connection closed before the end of the response")
	}
	return errors.New("connection failed")
}
