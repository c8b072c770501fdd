package awsjson

import (
	"bytes"
	"context"
	"io"
	"net/http"
)

// PassOn lets h respond to the request as it arrived, in place of the operation, which must then return no error.
// The request is neither audited nor observed here.
func (r *Request) PassOn(h http.HandlerFunc) { r.passOn = h }

// DropResult releases what an operation holds for its response, so that it can wait or run again.
func (r *Request) DropResult() {
	r.answer.settle()
	r.Use.Account().Settle(0)
}

// settle ends the node's own work on an answer.
func (a *answer) settle() {
	if a.encoded != nil {
		a.encoded()
		a.encoded = nil
	}
	a.use.Yield()
}

// Resend returns the request as it arrived, with a body that can be read again.
func (r *Request) Resend(ctx context.Context) *http.Request {
	again := r.HTTP.WithContext(ctx)
	again.Body = io.NopCloser(bytes.NewReader(r.sent))
	return again
}
