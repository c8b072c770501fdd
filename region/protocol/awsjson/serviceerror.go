package awsjson

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
)

// queryError is how CloudWatch reports an exception. Empty fields keep the exception's own values.
type queryError struct {
	// shape is the exception's name in the service model.
	shape string
	// code is its name in the Query protocol, which SDKs still show to applications.
	code   string
	status int
}

var cloudWatchErrors = map[string]queryError{
	"AccessDeniedException":                {code: "AccessDenied", status: http.StatusForbidden},
	"ExpiredTokenException":                {code: "ExpiredToken", status: http.StatusForbidden},
	"IncompleteSignatureException":         {code: "IncompleteSignature"},
	"InvalidSignatureException":            {code: "SignatureDoesNotMatch", status: http.StatusForbidden},
	"MissingAuthenticationTokenException":  {code: "MissingAuthenticationToken", status: http.StatusForbidden},
	"UnrecognizedClientException":          {code: "InvalidClientTokenId", status: http.StatusForbidden},
	"InternalServerError":                  {shape: "InternalServiceFault", code: "InternalServiceError"},
	"InvalidParameterCombinationException": {code: "InvalidParameterCombination"},
	"InvalidParameterValueException":       {code: "InvalidParameterValue"},
	"MissingRequiredParameterException":    {code: "MissingParameter"},
	"ResourceNotFoundException":            {status: http.StatusNotFound},
	"ThrottlingException":                  {code: "Throttling"},
	"ValidationException":                  {code: "ValidationError"},
}

// WriteException responds to a request that does not reach a Handler, in the protocol of its service.
func WriteException(w http.ResponseWriter, r *http.Request, x *Exception) {
	service := ServiceOf(targetOf(r))
	contentType, _ := contentTypeOf(r, service)
	if contentType != contentTypeCBOR {
		contentType = service.ContentType
	}
	body, status := service.appendException(nil, w.Header(), x)
	body = encodeBody(w.Header(), contentType, body)
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client may have gone
}

// appendException appends the JSON of an error in the service's format, sets the headers that go
// with it, and returns the HTTP status.
func (s *Service) appendException(dst []byte, header http.Header, x *Exception) ([]byte, int) {
	switch s {
	case AutoScaling:
		name := x.Name
		if name == "InternalServerError" {
			name = "InternalServiceException"
		}
		return appendError(dst, name, "Message", x.Message), x.Status
	case CloudWatch:
		return appendCloudWatchException(dst, header, x)
	case KMS:
		return appendError(dst, strings.Replace(x.Name, "InternalServerError", "KMSInternalException", 1), "message", x.Message), x.Status
	case Organizations:
		return appendError(dst, strings.Replace(x.Name, "InternalServerError", "ServiceException", 1), "Message", x.Message), x.Status
	case Lambda:
		return appendLambdaException(dst, header, x)
	}
	return AppendException(dst, x), x.Status
}

func appendCloudWatchException(dst []byte, header http.Header, x *Exception) ([]byte, int) {
	e := cloudWatchErrors[x.Name]
	fault, messageKey := "Sender", "message"
	if x.Status >= http.StatusInternalServerError {
		fault, messageKey = "Receiver", "Message"
	}
	header.Set("X-Amzn-Query-Error", cmp.Or(e.code, x.Name)+";"+fault)
	exposeHeader(header, "x-amzn-query-error")
	prefix := strings.Replace(namespace(x.Name), dynamodbNamespace, "com.amazonaws.cloudwatch#", 1)
	return appendError(dst, prefix+cmp.Or(e.shape, x.Name), messageKey, x.Message), cmp.Or(e.status, x.Status)
}

func appendError(dst []byte, name, messageKey, message string) []byte {
	dst = AppendString(append(dst, `{"__type":`...), name)
	if message != "" {
		dst = AppendString(append(dst, ','), messageKey)
		dst = AppendString(append(dst, ':'), shortened(message))
	}
	return append(dst, '}')
}
