package function

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"

	"github.com/roundtabledb/roundtable/region/destination"
)

// maxResponseBytes is Lambda's limit for the response of a synchronous invocation.
const maxResponseBytes = 6 << 20

// unhandled is the value of FunctionError that Lambda reports for every failure.
const unhandled = "Unhandled"

// Result is the outcome of a function that ran.
type Result struct {
	// Payload is the response. It is the function's own text, and may quote items.
	Payload []byte
	// FunctionError is empty if the function succeeded, and otherwise Handled or Unhandled.
	FunctionError string
	// Cause explains FunctionError. It repeats no text of the response, so it is safe to show.
	Cause string
	// StatusCode is the HTTP status.
	StatusCode int
	// RequestID is empty unless the server sent one.
	RequestID string
	// LambdaRequestID is the RequestID if Lambda has chosen it, and not the function. It is safe to show.
	LambdaRequestID string
	// ExecutedVersion is $LATEST unless the server named another.
	ExecutedVersion string
}

// token matches the header values that are safe to store with the records.
var token = regexp.MustCompile(`^[A-Za-z0-9$._-]{1,128}$`)

func tokenOf(value string) string {
	if token.MatchString(value) {
		return value
	}
	return ""
}

// readResult classifies a response. invokeAPI says that the server implements Lambda's Invoke API,
// where an HTTP error comes from the service and not from the function.
func readResult(response *http.Response, body []byte, invokeAPI bool) (Result, error) {
	status, header := response.StatusCode, response.Header
	version, reported := header.Get("X-Amz-Executed-Version"), header.Get("X-Amz-Function-Error")
	result := Result{
		Payload: body, StatusCode: status,
		RequestID: tokenOf(header.Get("X-Amzn-Requestid")), ExecutedVersion: cmp.Or(tokenOf(version), "$LATEST"),
	}
	ok := status == http.StatusOK || !invokeAPI && status/100 == 2
	switch {
	case ok && reported != "":
		result.Cause = "it reported an error" + errorKind(body)
	case ok && len(body) > maxResponseBytes:
		result.Cause = "its response exceeds 6 MiB"
	case ok:
		// The emulator reports errors and timeouts only in the body of a 200. Lambda, which is
		// recognized by its version header, always sets X-Amz-Function-Error.
		if version == "" && isFailure(body) {
			result.Cause = "it returned an error" + errorKind(body)
		}
	case status == http.StatusBadGateway && isFailure(body): // the emulator's function crashed
		result.Cause = "it crashed" + errorKind(body)
	case !invokeAPI && rejectsPayload(status):
		result.Cause = destination.RedactHTTP(status, "").Error()
	default:
		code, _, _ := strings.Cut(header.Get("X-Amzn-Errortype"), ":")
		return Result{}, destination.RedactHTTP(status, code)
	}
	if reported == "Handled" {
		result.FunctionError = reported
	} else if result.Cause != "" {
		result.FunctionError = unhandled
	}
	if len(body) > maxResponseBytes {
		result.Payload = []byte(`{"errorType":"Function.ResponseSizeTooLarge","errorMessage":"The response exceeds 6 MiB."}`)
	}
	return result, nil
}

// errorKind names a failure that Lambda or its runtime has detected, in parentheses.
func errorKind(body []byte) string {
	for _, kind := range []string{
		"Task timed out", "Runtime.OutOfMemory", "Runtime.ExitError", "Runtime.ImportModuleError", "Runtime.HandlerNotFound",
		"Runtime.UserCodeSyntaxError", "Function.ResponseSizeTooLarge",
	} {
		if bytes.Contains(body, []byte(kind)) {
			return " (" + kind + ")"
		}
	}
	return ""
}

// rejectsPayload reports whether an HTTP status can be caused by the records. The others indicate
// an outage or a wrong configuration, for which no record should be discarded.
func rejectsPayload(status int) bool {
	switch status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge,
		http.StatusUnprocessableEntity, http.StatusInternalServerError:
		return true
	}
	return false
}

// isFailure recognizes the error document of Lambda's runtimes and the emulator's timeout message.
func isFailure(body []byte) bool {
	var document struct{ ErrorType, ErrorMessage any }
	if json.Unmarshal(body, &document) != nil {
		return !json.Valid(body) && bytes.Contains(body, []byte("Task timed out after "))
	}
	return document.ErrorType != nil && document.ErrorType != "" || document.ErrorMessage != nil && document.ErrorMessage != ""
}
