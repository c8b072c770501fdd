package awsjson

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Exception is an error as clients see it.
type Exception struct {
	// Status is the HTTP status of the answer.
	Status int
	// Name is the exception's name without its namespace.
	Name string
	// Message is for the caller; without it the answer has none either.
	Message string
	// Item is the item that a failed condition was evaluated on, if the caller
	// asked for it.
	Item item.Encoded
	// Reasons say for each action of a transaction whether it has canceled it.
	Reasons []Reason
	// Throttling lists the limits that a throttled request exceeded.
	Throttling []ThrottlingReason
	// Err is the cause, for logs.
	Err error
}

// ThrottlingReason names a limit, such as TableReadProvisionedThroughputExceeded, and the ARN of
// the table or index that has it.
type ThrottlingReason struct{ Reason, Resource string }

// Reason is why an action of a transaction could not be done. The Code of one that could
// is "None".
type Reason struct {
	Code, Message string
	// Item is the item that a failed condition was evaluated on, if the caller asked for
	// it.
	Item item.Encoded
}

// Error describes the exception with its cause.
func (e *Exception) Error() string {
	s := e.Name
	if e.Message != "" {
		s += ": " + e.Message
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Exception) Unwrap() error { return e.Err }

// NewException makes an exception that answers with HTTP status 400, as all
// exceptions do that are the caller's doing.
func NewException(name, format string, args ...any) *Exception {
	return &Exception{Status: http.StatusBadRequest, Name: name, Message: fmt.Sprintf(format, args...)}
}

// Serializationf says that a request is not of the shape that its operation
// has. DynamoDB's text for a body that is not JSON at all is empty.
func Serializationf(format string, args ...any) *Exception {
	return NewException("SerializationException", format, args...)
}

// Validationf says that a request is of the right shape but not acceptable.
func Validationf(format string, args ...any) *Exception {
	return NewException("ValidationException", format, args...)
}

// ExceptionOf is what clients see of an error.
func ExceptionOf(err error) *Exception {
	var x *Exception
	if errors.As(err, &x) {
		return x
	}
	if errors.Is(err, budget.ErrBusy) {
		// All SDKs retry this one, and wait longer than after other errors.
		return &Exception{Status: http.StatusBadRequest, Name: "ThrottlingException", Message: "Too many large requests are in progress for the server's memory. Try again.", Err: err}
	}
	if errors.Is(err, budget.ErrOverloaded) {
		return &Exception{Status: http.StatusBadRequest, Name: "ThrottlingException", Message: "The server is overloaded (partition). The request was not executed. Try again.", Err: err}
	}
	var e *storage.Error
	if !errors.As(err, &e) {
		return internalError(err)
	}
	switch e.Kind {
	case storage.Validation:
		return refusal("ValidationException", e)
	case storage.ConditionalCheckFailed:
		x := refusal("ConditionalCheckFailedException", e)
		x.Message = "The conditional request failed"
		x.Item = e.Item
		return x
	case storage.TransactionCanceled:
		return refusal("TransactionCanceledException", e)
	case storage.TransactionConflict:
		return refusal("TransactionConflictException", e)
	case storage.TransactionInProgress:
		return refusal("TransactionInProgressException", e)
	case storage.IdempotentParameterMismatch:
		return refusal("IdempotentParameterMismatchException", e)
	case storage.ResourceNotFound:
		return refusal("ResourceNotFoundException", e)
	case storage.ResourceInUse:
		return refusal("ResourceInUseException", e)
	case storage.LimitExceeded:
		return refusal("LimitExceededException", e)
	case storage.ReadOnly:
		return refusal("ReadOnlyRegionException", e)
	case storage.Full:
		return refusal("ItemCollectionSizeLimitExceededException", e)
	case storage.Throttled:
		return refusal("ProvisionedThroughputExceededException", e)
	default:
		// The environment's failures and broken invariants: all SDKs retry an
		// InternalServerError.
		return internalError(err)
	}
}

func refusal(name string, e *storage.Error) *Exception {
	return &Exception{Status: http.StatusBadRequest, Name: name, Message: e.Message, Err: e}
}

// explained is an internal error whose cause clients may see.
type explained interface {
	error
	ClientMessage() string
}

func internalError(err error) *Exception {
	message := "The server encountered an internal error trying to fulfill the request."
	if e, ok := errors.AsType[explained](err); ok {
		message = e.ClientMessage()
	}
	return &Exception{Status: http.StatusInternalServerError, Name: "InternalServerError", Message: message, Err: err}
}

// The namespaces of exception names. Most belong to DynamoDB's own model; the
// framework under it has its own.
const (
	dynamodbNamespace  = "com.amazonaws.dynamodb.v20120810#"
	frameworkNamespace = "com.amazon.coral.service#"
	validateNamespace  = "com.amazon.coral.validate#"
)

func namespace(name string) string {
	switch name {
	case "ValidationException":
		return validateNamespace
	case "SerializationException", "UnknownOperationException", "RequestTimeoutException", "AccessDeniedException",
		"MissingAuthenticationTokenException", "IncompleteSignatureException",
		"InvalidSignatureException", "UnrecognizedClientException", "ExpiredTokenException":
		return frameworkNamespace
	default:
		return dynamodbNamespace
	}
}

// maxMessage is how many bytes of a message clients get. Many repeat a part of the
// request, and DynamoDB's tell what is wrong with it behind that.
const maxMessage = 8 << 10

// shortened is a message without its middle, if it is a long one.
func shortened(message string) string {
	if len(message) <= maxMessage {
		return message
	}
	begin, end := message[:maxMessage/2], message[len(message)-maxMessage/2:]
	return strings.ToValidUTF8(begin, "") + "…" + strings.ToValidUTF8(end, "")
}

// AppendException appends the body of an error answer.
func AppendException(dst []byte, x *Exception) []byte {
	ns := namespace(x.Name)
	dst = append(dst, `{"__type":"`...)
	dst = append(dst, ns...)
	dst = append(dst, x.Name...)
	dst = append(dst, '"')
	if x.Message != "" {
		// The spelling differs, and the SDKs know both.
		key := `,"message":`
		switch x.Name {
		case "SerializationException", "AccessDeniedException", "TransactionCanceledException", "TransactionInProgressException", "IdempotentParameterMismatchException":
			key = `,"Message":`
		}
		dst = append(dst, key...)
		dst = AppendString(dst, shortened(x.Message))
	}
	if len(x.Item) > 0 {
		dst = append(dst, `,"Item":`...)
		dst = AppendItem(dst, x.Item)
	}
	if x.Reasons != nil {
		dst = appendReasons(append(dst, `,"CancellationReasons":`...), x.Reasons)
	}
	if x.Throttling != nil {
		dst = appendThrottling(dst, x)
	}
	return append(dst, '}')
}

func appendThrottling(dst []byte, x *Exception) []byte {
	// The model spells the member differently in the two exceptions.
	member := `,"ThrottlingReasons":[`
	if x.Name == "ThrottlingException" {
		member = `,"throttlingReasons":[`
	}
	dst = append(dst, member...)
	for i, r := range x.Throttling {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendString(append(dst, `{"reason":`...), r.Reason)
		dst = AppendString(append(dst, `,"resource":`...), r.Resource)
		dst = append(dst, '}')
	}
	return append(dst, ']')
}

func appendReasons(dst []byte, reasons []Reason) []byte {
	dst = append(dst, '[')
	for i, r := range reasons {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendString(append(dst, `{"Code":`...), r.Code)
		if r.Message != "" {
			dst = AppendString(append(dst, `,"Message":`...), shortened(r.Message))
		}
		if len(r.Item) > 0 {
			dst = AppendItem(append(dst, `,"Item":`...), r.Item)
		}
		dst = append(dst, '}')
	}
	return append(dst, ']')
}
