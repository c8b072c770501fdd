package trace

import (
	"context"
	"errors"
	"strings"

	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
)

// Failure is an error that is its own ErrorType. It must be a constant, never a text from a request or a response.
type Failure string

func (f Failure) Error() string { return string(f) }

// ErrorType classifies an error, and is empty for nil. It never uses the message, which may quote keys, values and
// expressions.
func ErrorType(err error) string {
	if err == nil {
		return ""
	}
	if f, ok := errors.AsType[Failure](err); ok {
		return string(f)
	}
	switch code, kind := errcode.Of(err), storage.KindOf(err); {
	case code != "":
		return strings.ToLower(string(code))
	case kind != storage.Other:
		return separators.Replace(kind.String())
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return semconv.ErrorTypeOther.Value.AsString()
}

var separators = strings.NewReplacer(" ", "_", "-", "_")

// Fail marks a span as failed with the type of err, unless that is nil.
func Fail(span trace.Span, err error) {
	if kind := ErrorType(err); kind != "" {
		span.SetAttributes(semconv.ErrorTypeKey.String(kind))
		span.SetStatus(codes.Error, kind)
	}
}
