// Package awsjson is the wire of Roundtable: AWS JSON 1.0 over HTTP, as the
// DynamoDB API speaks it, and the protocols of the other services on its port.
//
// It owns the HTTP handler that finds the operation of a request and answers
// it, the form of answers and errors, the reader that the item operations
// decode their requests with, the codec between DynamoDB's JSON and items, and
// the codec between JSON and the structs of the AWS SDK, which the control
// plane uses. It is the one place where a storage.Error becomes an exception
// that clients see.
//
// It does not know what any operation means.
package awsjson

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Request is one call of an operation.
type Request struct {
	// Target is the X-Amz-Target, and Operation the name in it: "PutItem".
	Target, Operation string
	// Body is the JSON of the request. It belongs to the request for good: what
	// is decoded from it may alias it.
	Body []byte
	// Input is Body as the check of its permissions has parsed it, or nil.
	Input any
	// Host is the host, with its port if any, that the client called.
	Host string
	// ID is the x-amzn-RequestId of the answer.
	ID string
	// Caller is who calls, nil where everybody may.
	Caller *policy.Principal
	// Account is the member account in which the request runs, or empty for the management account. It is the caller's,
	// unless an ARN selects another.
	Account string
	// Resource is the ARN of what the request is about, or of what the caller may not do this
	// to; empty where nobody has asked.
	Resource string
	// RelatedResource is a second ARN for the audit log, if the operation names one itself.
	RelatedResource string
	// Remote is the address and port that the request comes from, and Secure whether by TLS.
	Remote string
	Secure bool
	// Use is what the request has of the node's memory and time. It ends with the
	// answer.
	Use *fairshare.Use
	// HTTP is the request as it arrived, if it did so through a Handler. It must not be kept
	// after the response.
	HTTP *http.Request
	// Arrived is when a Handler got the request, before any wait for memory or admission.
	Arrived time.Time

	answer        *answer
	authenticated bool
	// sent is the body as it was signed.
	sent   []byte
	passOn http.HandlerFunc
}

// ClientHeader is "console" in the web console's requests.
const ClientHeader = "Roundtable-Client"

// FromConsole reports whether a request says that the web console has sent it. Any caller can say so.
func FromConsole(r *http.Request) bool { return r != nil && r.Header.Get(ClientHeader) == "console" }

// Authenticated reports whether a Handler has accepted the caller of a known operation.
func (r *Request) Authenticated() bool { return r.authenticated }

// AfterEncoding calls f when the response is compressed and ready to be sent, or at once for a
// request without a Handler. An operation may call it once.
func (r *Request) AfterEncoding(f func()) {
	if r.answer == nil {
		f()
		return
	}
	r.answer.encoded = f
}

// Source is the IP address that the request comes from, empty if that is none.
func (r *Request) Source() string {
	from, err := netip.ParseAddrPort(r.Remote)
	if err != nil {
		return ""
	}
	return from.Addr().Unmap().WithZone("").String()
}

// Operation answers one call: it appends the JSON of the answer to dst and
// returns it. An error becomes the exception that ExceptionOf makes of it.
type Operation func(ctx context.Context, r *Request, dst []byte) ([]byte, error)
