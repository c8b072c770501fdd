// Package sts implements the operations of the AWS Security Token Service that SDKs and tools need:
// GetCallerIdentity, AssumeRole and AssumeRoleWithWebIdentity.
//
// It uses the Query protocol, with form-encoded requests and XML responses. It is stateless: a session is encoded
// in its token, which package auth creates and verifies.
package sts

import (
	"cmp"
	"encoding/xml"
	"log/slog"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// service is the service name in a signature's credential scope.
const service = "sts"

const namespace = "https://sts.amazonaws.com/doc/2011-06-15/"

// maxBody is the size limit of a request body, in bytes.
const maxBody = 64 << 10

// Options configures a Handler.
type Options struct {
	Account  string
	Verifier *auth.Verifier
	Guard    *access.Guard
	// Audit is called for each request, with the name of the exception if it failed, so that sessions and denials
	// can be logged. It may be nil.
	Audit func(r *awsjson.Request, exception string)
	// Now returns the region time.
	Now    func() time.Time
	Logger *slog.Logger
}

// Handler serves STS requests. It is safe for concurrent use.
type Handler struct{ Options }

// IsFor reports whether a request is for STS. DynamoDB requests are never form-encoded.
func IsFor(r *http.Request) bool {
	given := r.Header.Get("Content-Type")
	if strings.HasPrefix(given, "application/x-amz-") { // nearly every request
		return false
	}
	kind, _, err := mime.ParseMediaType(given)
	return err == nil && r.Method == http.MethodPost && kind == "application/x-www-form-urlencoded"
}

// ServeHTTP serves one request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := &awsjson.Request{ID: uuid.NewString(), Host: r.Host, Remote: r.RemoteAddr, Secure: r.TLS != nil, HTTP: r}
	response, err := h.call(w, r, request)
	exception := ""
	if err != nil {
		exception = awsjson.ExceptionOf(err).Name
	}
	if h.Audit != nil {
		h.Audit(request, exception)
	}
	status := http.StatusOK
	if err != nil {
		status, response = awsquery.Failure(h.Logger, r, namespace, request.ID, err)
		if request.Operation == webIdentity && exception == "ExpiredTokenException" {
			status = http.StatusBadRequest // a parameter has expired, not the caller's credentials
		}
	}
	awsquery.Write(w, status, request.ID, response)
}

func (h *Handler) call(w http.ResponseWriter, r *http.Request, request *awsjson.Request) (any, error) {
	body, form, err := awsquery.Read(w, r, maxBody)
	if err != nil {
		return nil, err
	}
	request.Operation = form.Get("Action")
	if request.Operation == webIdentity {
		return h.assumeRoleWithWebIdentity(r.Context(), request, form)
	}
	if request.Caller, err = h.Verifier.VerifyFor(service, r, body); err != nil {
		return nil, err
	}
	switch request.Operation {
	case "GetCallerIdentity":
		return h.identify(request), nil
	case "AssumeRole":
		return h.assumeRole(request, form, h.Now().Add(h.Verifier.Lead(r)))
	default:
		return nil, awsjson.NewException("InvalidAction", "Roundtable supports GetCallerIdentity, AssumeRole and AssumeRoleWithWebIdentity, not %q", request.Operation)
	}
}

func invalid(format string, args ...any) error { return awsquery.Invalid(format, args...) }

type identity struct {
	XMLName   xml.Name `xml:"https://sts.amazonaws.com/doc/2011-06-15/ GetCallerIdentityResponse"`
	Arn       string   `xml:"GetCallerIdentityResult>Arn"`
	UserID    string   `xml:"GetCallerIdentityResult>UserId"`
	Account   string   `xml:"GetCallerIdentityResult>Account"`
	RequestID string   `xml:"ResponseMetadata>RequestId"`
}

// identify implements GetCallerIdentity.
func (h *Handler) identify(r *awsjson.Request) any {
	p := h.Verifier.Describe(service, r)
	return identity{Arn: p.ARN, UserID: p.UserID(), Account: cmp.Or(p.Member, h.Account), RequestID: r.ID}
}

// assumed describes a new role session.
type assumed struct {
	Arn     string `xml:"AssumedRoleUser>Arn"`
	ID      string `xml:"AssumedRoleUser>AssumedRoleId"`
	KeyID   string `xml:"Credentials>AccessKeyId"`
	Secret  string `xml:"Credentials>SecretAccessKey"`
	Token   string `xml:"Credentials>SessionToken"`
	Expires string `xml:"Credentials>Expiration"`
}

type assumeRoleResponse struct {
	XMLName   xml.Name `xml:"https://sts.amazonaws.com/doc/2011-06-15/ AssumeRoleResponse"`
	Result    *assumed `xml:"AssumeRoleResult"`
	RequestID string   `xml:"ResponseMetadata>RequestId"`
}

func (h *Handler) assumeRole(r *awsjson.Request, form url.Values, now time.Time) (any, error) {
	if err := validate(form, "ExternalId"); err != nil {
		return nil, err
	}
	session, err := h.begin(r, form, now)
	return assumeRoleResponse{Result: session, RequestID: r.ID}, err
}

// begin starts a session for the caller of r, if the role's trust policy allows it. The form has
// been validated. now is the time by which the caller was authenticated.
func (h *Handler) begin(r *awsjson.Request, form url.Values, now time.Time) (*assumed, error) {
	caller, session := h.Verifier.Describe(service, r), form.Get("RoleSessionName")
	r.Resource = arn.ResolveAlias(form.Get("RoleArn"), h.Account, h.Verifier.Account().Aliases)
	name := r.Resource[strings.LastIndexByte(r.Resource, '/')+1:]
	parsed, _ := arn.Parse(r.Resource)
	member, _ := h.Verifier.Owner(parsed.Account)
	role := h.Verifier.Role(member, name)
	if role == nil || role.ARN != r.Resource {
		// Deny access as if the role existed. Only those who may assume a role should learn whether it does.
		why := ""
		if r.Caller == nil {
			why = " because no role has that ARN"
		}
		return nil, cmp.Or[error](h.Verifier.CheckStored(),
			awsjson.NewException("AccessDeniedException", "User: %s is not authorized to perform: sts:%s on resource: %s%s", caller.ARN, r.Operation, r.Resource, why))
	}
	values := map[string]string{"sts:rolesessionname": session, "sts:externalid": form.Get("ExternalId")}
	for key, value := range role.Tags() {
		values[policy.ResourceTagPrefix+key], values[policy.IAMResourceTagPrefix+key] = value, value
	}
	if err := h.Guard.Assume(r, role.ARN, role.Trust, values); err != nil {
		return nil, cmp.Or(h.Verifier.CheckStored(), err)
	}
	duration, err := durationOf(form.Get("DurationSeconds"), role.MaxDuration)
	if err != nil {
		return nil, err
	}
	if caller.Role != "" && duration > maxChainedDuration {
		return nil, invalid("The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.")
	}
	until := now.Add(duration)
	key, err := h.Verifier.Begin(caller, member, name, session, form.Get("Policy"), until)
	if err != nil {
		return nil, err
	}
	return &assumed{
		Arn: key.Principal.ARN, ID: key.Principal.UserID(), KeyID: key.ID, Secret: key.Secret, Token: key.SessionToken,
		Expires: until.UTC().Format(time.RFC3339),
	}, nil
}

// durationOf parses the duration of a session. The default is one hour.
func durationOf(text string, most time.Duration) (time.Duration, error) {
	if text == "" {
		return time.Hour, nil
	}
	seconds, err := strconv.Atoi(text)
	duration := time.Duration(seconds) * time.Second
	switch {
	case err != nil || seconds < 900 || seconds > 43200:
		return 0, invalid("DurationSeconds %q is not between 900 and 43200", text)
	case duration > most:
		return 0, invalid("The requested DurationSeconds exceeds the MaxSessionDuration set for this role.")
	}
	return duration, nil
}
