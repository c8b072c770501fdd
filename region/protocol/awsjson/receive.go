package awsjson

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// maxBody is DynamoDB's limit of a request.
	maxBody = limits.MaxRequestBytes
	// pieceTimeout is how long a client may take for each piece of a body, and
	// bodyTimeout how long for all of it.
	piece        = 1 << 20
	pieceTimeout = 25 * time.Second
	bodyTimeout  = 60 * time.Second
)

var (
	// errTooLarge says that a body is over maxBody.
	errTooLarge = errors.New("request body is too large")
	// errCut means that a body is shorter than its Content-Length, or has malformed chunks.
	errCut = errors.New("request body is truncated")
)

// receive reads the body of a request. A large body is read only if the checks that need no body pass, and once
// memory is reserved for it. The HTTP server handles a body that is left unread.
func (h *Handler) receive(ctx context.Context, w http.ResponseWriter, r *http.Request, use *fairshare.Use) (_ []byte, err error) {
	wait := trace.BeginWait(ctx, trace.Receive)
	defer func() { wait.End(err) }()
	size := r.ContentLength
	if size > maxBody {
		return nil, errTooLarge
	}
	if size >= 0 && size <= fairshare.SmallBody {
		body := make([]byte, size)
		n, err := io.ReadFull(r.Body, body)
		return body[:n], receiveError(err)
	}
	var begin []byte
	if size < 0 {
		begin, err = io.ReadAll(io.LimitReader(r.Body, fairshare.SmallBody))
		if err != nil || len(begin) < fairshare.SmallBody {
			return begin, receiveError(err)
		}
	}
	if err := h.plausible(r); err != nil {
		return nil, err
	}
	if size < 0 {
		return receiveChunks(ctx, w, r, use, begin)
	}
	reserve := size
	if size > fairshare.OrdinaryBody && strings.EqualFold(contentEncoding(r), "gzip") {
		reserve = maxBody // it cannot wait for more once it holds a part of that pool
	}
	if err := use.Receive(ctx, reserve); err != nil {
		return nil, err
	}
	body, at, start := make([]byte, size), 0, time.Now()
	for at < len(body) {
		extend(w, start)
		n, err := io.ReadFull(r.Body, body[at:min(at+piece, len(body))])
		if at += n; err != nil {
			return body[:at], receiveError(err)
		}
	}
	return body, nil
}

// receiveChunks reads the rest of a body of unknown length.
func receiveChunks(ctx context.Context, w http.ResponseWriter, r *http.Request, use *fairshare.Use, begin []byte) ([]byte, error) {
	if err := use.Receive(ctx, maxBody); err != nil {
		return nil, err
	}
	for start := time.Now(); ; {
		extend(w, start)
		more, err := io.ReadAll(io.LimitReader(r.Body, piece))
		begin = append(begin, more...)
		switch {
		case err != nil:
			return begin, receiveError(err)
		case len(begin) > maxBody:
			return nil, errTooLarge
		case len(more) < piece:
			return begin, nil
		}
	}
}

// TimedBody returns a request's body with the read deadlines that a Handler gives a large one.
func TimedBody(w http.ResponseWriter, r *http.Request) io.Reader {
	return &timedBody{w: w, body: r.Body, start: time.Now()}
}

type timedBody struct {
	w     http.ResponseWriter
	body  io.Reader
	start time.Time
	// left is how much may be read before the deadline is extended.
	left int
}

func (b *timedBody) Read(p []byte) (int, error) {
	if b.left <= 0 {
		extend(b.w, b.start)
		b.left = piece
	}
	n, err := b.body.Read(p)
	b.left -= n
	return n, err
}

// extend extends the read deadline for one more piece of a body that began at start.
func extend(w http.ResponseWriter, start time.Time) {
	until := time.Now().Add(pieceTimeout)
	if last := start.Add(bodyTimeout); last.Before(until) {
		until = last
	}
	// If this fails, the server's own timeout applies.
	_ = http.NewResponseController(w).SetReadDeadline(until)
}

// receiveError says why a body could not be read. SDKs try again after a timeout.
func receiveError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		x := NewException("RequestTimeoutException", "The body of the request did not arrive in time.")
		x.Status, x.Err = http.StatusRequestTimeout, err
		return x
	default:
		return fmt.Errorf("%w: %w", errCut, err)
	}
}

// plausible checks what can be checked of a request without its body.
func (h *Handler) plausible(r *http.Request) error {
	if target := targetOf(r); h.o.Targets[target] == nil {
		return unknownOperation(target)
	}
	if h.o.Plausible != nil {
		return h.o.Plausible(r)
	}
	return nil
}

// maxPassed is the largest unwanted body that is drained before the response, so that the connection can be reused.
// It is the same as in net/http.
const maxPassed = 256 << 10

// SkipBody prepares a response to a request whose body was not read to its end. The caller calls
// finish after it has written the response.
func SkipBody(w http.ResponseWriter, r *http.Request) (finish func()) {
	if r.ContentLength >= 0 && r.ContentLength <= maxPassed {
		return func() {}
	}
	w.Header()["Connection"] = []string{"close"}
	return func() { passOver(w, r) }
}

// passOver drains the body after the response was sent, because some clients read the response only after sending
// everything. Package httpserve does this itself.
func passOver(w http.ResponseWriter, r *http.Request) {
	if c := http.NewResponseController(w); c.EnableFullDuplex() == nil && c.Flush() == nil {
		_, _ = io.CopyN(io.Discard, TimedBody(w, r), maxBody)
	}
}
