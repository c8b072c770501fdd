// Package awsquery implements AWS's Query protocol for STS and IAM: form-encoded requests and XML responses.
package awsquery

import (
	"cmp"
	"encoding/xml"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Invalid returns a ValidationError.
func Invalid(format string, args ...any) error {
	return awsjson.NewException("ValidationError", format, args...)
}

// Read returns a body of up to limit bytes, and the parameters in it and in the URL, without those of a signature.
func Read(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, url.Values, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if err != nil {
		return nil, nil, Invalid("the request cannot be read: %v", err)
	}
	form, err := url.ParseQuery(string(body) + "&" + r.URL.RawQuery)
	if err != nil {
		return nil, nil, Invalid("the request is not valid form data: %v", err)
	}
	for name := range form {
		if strings.HasPrefix(name, "X-Amz-") {
			delete(form, name)
		}
	}
	return body, form, nil
}

// codes maps DynamoDB's exception names to error codes. All but InternalFailure have status 403.
var codes = map[string]string{
	"AccessDeniedException":               "AccessDenied",
	"ExpiredTokenException":               "ExpiredTokenException",
	"IncompleteSignatureException":        "IncompleteSignature",
	"InvalidSignatureException":           "SignatureDoesNotMatch",
	"MissingAuthenticationTokenException": "MissingAuthenticationToken",
	"UnrecognizedClientException":         "InvalidClientTokenId",
	"InternalServerError":                 "InternalFailure",
}

type errorResponse struct {
	XMLName   xml.Name
	Type      string `xml:"Error>Type"`
	Code      string `xml:"Error>Code"`
	Message   string `xml:"Error>Message"`
	RequestID string `xml:"RequestId"`
}

// Failure returns the status and the response for an error, and logs one that is the server's fault.
func Failure(log *slog.Logger, r *http.Request, namespace, requestID string, err error) (status int, response any) {
	x := awsjson.ExceptionOf(err)
	out := errorResponse{
		XMLName: xml.Name{Space: namespace, Local: "ErrorResponse"},
		Type:    "Sender", Code: cmp.Or(codes[x.Name], x.Name), Message: x.Message, RequestID: requestID,
	}
	switch {
	case x.Status >= http.StatusInternalServerError:
		log.LogAttrs(r.Context(), slog.LevelError, "operation failed", slog.String("request", requestID), awsjson.TraceID(r), slog.Any("err", err))
		out.Type = "Receiver"
	case codes[x.Name] != "":
		return http.StatusForbidden, out
	}
	return x.Status, out
}

// Write sends a response that contains only strings.
func Write(w http.ResponseWriter, status int, requestID string, response any) {
	text, err := xml.Marshal(response)
	if err != nil {
		panic(err)
	}
	w.Header().Set("Content-Type", "text/xml")
	w.Header().Set("X-Amzn-Requestid", requestID)
	w.WriteHeader(status)
	_, _ = w.Write(text) // a failure means that the client has disconnected
}
