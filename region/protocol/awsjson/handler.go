package awsjson

import (
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"iter"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
)

// Targets maps the X-Amz-Target of a request to its operation:
// "DynamoDB_20120810.PutItem".
type Targets map[string]Operation

// Operations is the names of the operations, as an Observation has them.
func (t Targets) Operations() iter.Seq[string] {
	return func(yield func(string) bool) {
		for target := range t {
			if _, name, _ := strings.Cut(target, "."); !yield(ServiceOf(target).label(name)) {
				return
			}
		}
	}
}

// TargetPrefix begins the targets of the DynamoDB API.
const TargetPrefix = "DynamoDB_20120810."

// Observation is what happened to one request, for metrics.
type Observation struct {
	// Operation is the operation's name, empty when there is none such. Outside DynamoDB it is
	// qualified: "cloudwatch:ListMetrics".
	Operation string
	// Status is the HTTP status of the answer.
	Status int
	// Exception is the name of the exception, empty for success.
	Exception string
	// Start is when the request's header had arrived.
	Start time.Time
	// In and Out are the sizes of the bodies as they were sent, packed or not.
	In, Out int
	// Stages is where the time went, and Request the request as far as it was read. Both are nil unless the request
	// is sampled or Options.RecordStages is set, and neither may be kept.
	Stages  *trace.Breakdown
	Request *Request
}

// Options configure a Handler.
type Options struct {
	// Targets are the operations there are.
	Targets Targets
	// Region is the region's name.
	Region string
	// Authenticate finds out who calls, nil for anybody. With an error, it is who the request
	// says it is of, as far as it does. Without it, everybody may call.
	Authenticate func(r *http.Request, body []byte) (*policy.Principal, error)
	// Plausible checks what can be checked of who calls before the body is there,
	// with the same errors. nil lets everybody send what they like.
	Plausible func(r *http.Request) error
	// Shares is what requests may take of the node. nil is without limits.
	Shares *fairshare.Shares
	// Audit is called before each answer with the name of its exception, if it is one, and with
	// the request as far as it was read: there may be no such operation. nil does nothing.
	Audit func(r *Request, exception string)
	// Observe is called after each request. nil observes nothing.
	Observe func(ctx context.Context, o Observation)
	// RecordStages measures the stages of all requests, not only of those that are sampled.
	RecordStages bool
	// Timeout bounds how long an operation may take. 0 means 20 s.
	Timeout time.Duration
	// Logger gets the causes of internal errors. nil means slog.Default.
	Logger *slog.Logger
}

// Handler answers HTTP requests with the operations that it was given. It is
// safe for concurrent use.
type Handler struct{ o Options }

// NewHandler makes a Handler.
func NewHandler(o Options) *Handler {
	if o.Timeout == 0 {
		o.Timeout = 20 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return &Handler{o: o}
}

// ServeHTTP answers one request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	seen := Observation{Start: time.Now(), Status: http.StatusOK}
	x := new(struct { // one allocation for both
		request  Request
		recorder trace.Recorder
	})
	ctx := r.Context()
	if h.o.RecordStages || trace.Sampled(ctx) {
		ctx, seen.Request = x.recorder.Start(ctx, seen.Start), &x.request
	}
	out := newAnswer()
	out.use.Begin(h.o.Shares)
	h.serve(ctx, w, r, &x.request, out, &seen)
	out.release()
	seen.Stages = x.recorder.Stop()
	if h.o.Observe != nil && x.request.passOn == nil {
		h.o.Observe(r.Context(), seen)
	}
	seen.Stages.Release()
}

func (h *Handler) serve(ctx context.Context, w http.ResponseWriter, r *http.Request, request *Request, out *answer, seen *Observation) {
	defer out.use.End() // also after a panic
	id := requestID()
	header := w.Header()
	header["X-Amzn-Requestid"] = []string{id}
	if r.Header.Get("Origin") != "" {
		allowOrigin(header)
		if r.Method == http.MethodOptions {
			preflight(header, r)
			w.WriteHeader(http.StatusOK)
			return
		}
	}
	if r.Method == http.MethodGet && r.URL.Path == "/" {
		out.body = append(out.body, "healthy: dynamodb."+h.o.Region+".amazonaws.com "...)
		h.send(ctx, w, r, out, seen, "text/plain")
		return
	}
	target := targetOf(r)
	service := ServiceOf(target)
	contentType, ok := contentTypeOf(r, service)
	ok = ok && r.Method == http.MethodPost
	if service == Lambda {
		route := restRouteOf(r)
		if contentType, ok = service.ContentType, route != nil; ok {
			seen.Status = route.status
		}
	}
	if !ok {
		seen.Status, seen.Exception = http.StatusNotFound, "UnknownOperationException"
		out.body = append(out.body, "<UnknownOperationException/>\n"...)
		h.send(ctx, w, r, out, seen, "")
		return
	}
	*request = Request{Target: target, Host: r.Host, ID: id, Remote: r.RemoteAddr, Secure: r.TLS != nil, Use: &out.use, HTTP: r, Arrived: seen.Start, answer: out}
	_, request.Operation, _ = strings.Cut(request.Target, ".")
	sent, err := h.receive(ctx, w, r, &out.use)
	seen.In = len(sent)
	if err != nil {
		out.use.Received(0) // skipping the rest may take a minute
		defer SkipBody(w, r)()
	}
	if err == nil {
		request.Body, err = unpack(ctx, r, sent, &out.use)
		out.use.Received(max(len(sent), len(request.Body)))
	}
	switch {
	case errors.Is(err, errTooLarge):
		// Without a length the response would not end until passOver does.
		header["Content-Length"] = []string{"0"}
		seen.Status = http.StatusRequestEntityTooLarge
		w.WriteHeader(seen.Status)
		return
	case errors.Is(err, errCut):
		h.o.Logger.LogAttrs(r.Context(), slog.LevelDebug, "request body is truncated", slog.String("request", id), TraceID(r), slog.Any("err", err))
		seen.Status = http.StatusBadRequest
		w.WriteHeader(seen.Status)
		return
	case err == nil:
		request.sent = sent
		if out.body, err = h.call(ctx, r, request, contentType, sent, out.body, seen); request.passOn != nil {
			out.settle()
			request.passOn(w, request.Resend(r.Context()))
			return
		}
	case h.o.Audit != nil && h.o.Authenticate != nil:
		// The signature cannot be verified without the body, but the audit log needs the key that it names.
		if claimed, _ := h.o.Authenticate(r, nil); claimed != nil {
			request.Caller = &policy.Principal{Key: claimed.Key}
		}
	}
	h.conclude(header, request, err, seen)
	out.body = encodeBody(header, contentType, out.body)
	h.send(ctx, w, r, out, seen, contentType)
}

// conclude puts the exception for an error into the answer, and audits the request.
func (h *Handler) conclude(header http.Header, request *Request, err error, seen *Observation) {
	if out := request.answer; err != nil {
		x := ExceptionOf(err)
		seen.Exception = x.Name
		out.body, seen.Status = ServiceOf(request.Target).appendException(out.body[:0], header, x)
		if x.Status >= http.StatusInternalServerError {
			h.tell(request.HTTP, seen.Operation, request.ID, err)
		}
	}
	if h.o.Audit != nil {
		h.o.Audit(request, seen.Exception)
	}
}

// tell logs what a client is not told. What may pass, and comes in crowds while
// leaders change, is for those who look for it; metrics count it.
func (h *Handler) tell(r *http.Request, operation, id string, err error) {
	ctx := r.Context()
	level := slog.LevelError
	switch storage.KindOf(err) {
	case storage.Unavailable, storage.Ambiguous, storage.NotLeader, storage.WrongPartition, storage.StaleRequest:
		level = slog.LevelDebug
	}
	if ctx.Err() != nil || errors.Is(err, errCoding) {
		level = slog.LevelDebug
	}
	h.o.Logger.LogAttrs(ctx, level, "operation failed",
		slog.String("operation", operation), slog.String("request", id), TraceID(r), slog.Any("err", err))
}

// call finds the operation of a request and carries it out. sent is the body as it was
// sent and signed. What is no JSON is refused before anything else.
func (h *Handler) call(ctx context.Context, r *http.Request, request *Request, contentType string, sent, dst []byte, seen *Observation) ([]byte, error) {
	body, isCBOR := request.Body, contentType == contentTypeCBOR
	if isCBOR {
		body = nil // there is no JSON until the caller is known
	}
	op, ok := h.o.Targets[request.Target]
	if !ok {
		return dst, unlessMalformed(body, unknownOperation(request.Target))
	}
	seen.Operation = ServiceOf(request.Target).label(request.Operation)
	if h.o.Authenticate != nil {
		var err error
		if request.Caller, err = h.o.Authenticate(r, sent); err != nil {
			return dst, unlessMalformed(body, err)
		}
		if request.Caller != nil {
			request.Account = request.Caller.Member
		}
	}
	request.authenticated = true
	var err error
	switch {
	case isCBOR:
		body, err = cborToJSON(request.Body)
	case strings.HasPrefix(request.Target, LambdaPrefix):
		body, err = restRouteOf(r).bind(r, body)
	}
	if err != nil {
		return dst, err
	}
	if request.Body = body; len(body) == 0 {
		return dst, Serializationf("")
	}
	ctx, cancel := httpserve.WithTimeout(ctx, h.o.Timeout)
	defer cancel()
	dst, err = op(ctx, request, dst)
	if err != nil {
		switch ExceptionOf(err).Name {
		case "SerializationException", "ValidationException":
			// What was read may be wrong, and the rest of it no JSON.
			err = unlessMalformed(body, err)
		}
	}
	return dst, err
}

// Target returns the target of a request, whatever its protocol.
func Target(r *http.Request) string { return targetOf(r) }

// targetOf names the operation. SDKs that sign in the query put it there, too, and
// the CBOR and REST protocols have it in the path.
func targetOf(r *http.Request) string {
	if values := r.Header["X-Amz-Target"]; len(values) > 0 && values[0] != "" {
		return values[0]
	}
	if target := cborTarget(r.URL.Path); target != "" {
		return target
	}
	if route := restRouteOf(r); route != nil {
		return LambdaPrefix + route.operation
	}
	return r.URL.Query().Get("X-Amz-Target")
}

// unlessMalformed is err, unless there is a body that is no JSON.
func unlessMalformed(body []byte, err error) error {
	if len(body) > 0 && !json.Valid(body) {
		return Serializationf("")
	}
	return err
}

// send sends an answer whole, with the checksum of what is sent: clients take a
// wrong one for a damaged answer.
func (h *Handler) send(ctx context.Context, w http.ResponseWriter, r *http.Request, out *answer, seen *Observation, contentType string) {
	header := w.Header()
	if contentType != "" {
		header["Content-Type"] = []string{contentType}
	}
	if len(out.body) >= minPacked {
		if coding := accepted(r); coding != nil {
			out.compress(coding)
			header["Content-Encoding"] = []string{coding.name}
		}
	}
	out.settle() // the client may take its time from here on
	header["Content-Length"] = []string{strconv.Itoa(len(out.body))}
	header["X-Amz-Crc32"] = []string{strconv.FormatUint(uint64(crc32.ChecksumIEEE(out.body)), 10)}
	seen.Out = len(out.body)
	w.WriteHeader(seen.Status)
	wait := trace.BeginWait(ctx, trace.Send)
	out.writeTo(w, seen.Start)
	wait.End(nil)
}

func allowOrigin(header http.Header) {
	header.Set("Access-Control-Allow-Origin", "*")
	// The checksum is not among them: of a packed answer browsers show what it
	// says, and an SDK that compares takes it for damaged. Date tells SDKs how
	// wrong their clock is.
	header.Set("Access-Control-Expose-Headers", "x-amzn-RequestId, x-amzn-ErrorType, x-amzn-ErrorMessage, Date")
}

func preflight(header http.Header, r *http.Request) {
	if v := r.Header.Get("Access-Control-Request-Headers"); v != "" {
		header.Set("Access-Control-Allow-Headers", v)
	}
	if v := r.Header.Get("Access-Control-Request-Method"); v != "" {
		header.Set("Access-Control-Allow-Methods", v)
	}
	header.Set("Access-Control-Max-Age", "172800")
}

const (
	contentTypeJSON10 = "application/x-amz-json-1.0"
	contentTypeJSON11 = "application/x-amz-json-1.1"
)

// contentTypeOf is the content type to answer with, and whether the request's
// is one that the service takes.
func contentTypeOf(r *http.Request, s *Service) (string, bool) {
	given := r.Header.Get("Content-Type")
	if given == contentTypeJSON10 {
		return given, true
	}
	if s == CloudWatch && r.Header.Get("Smithy-Protocol") == protocolCBOR {
		return contentTypeCBOR, given == contentTypeCBOR || r.ContentLength == 0
	}
	base, _, _ := strings.Cut(given, ";")
	switch base = strings.TrimSpace(base); base {
	case contentTypeJSON10, s.ContentType, "application/json":
		return base, true
	default:
		return "application/json", r.ContentLength == 0
	}
}

// requestID makes an id as DynamoDB's look: 52 letters and digits.
func requestID() string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ012345"
	var id [52]byte
	for i := 0; i < len(id); i += 12 {
		bits := rand.Uint64()
		for j := i; j < min(i+12, len(id)); j++ {
			id[j] = alphabet[bits&31]
			bits >>= 5
		}
	}
	return string(id[:])
}
