package routing

import (
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/roundtabledb/roundtable/region/auth/sts"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/replication/link"
)

const outcomeClientError = "client_error"

var (
	errBusy       = errors.New("too many forwarded requests are in progress")
	errClientGone = errors.New("failed to send the response")
)

// classify returns the metric's outcome and the client's error. Clients are not authenticated here,
// so the message omits the cause, which has internal addresses.
func classify(region string, err error) (outcome string, x *awsjson.Exception) {
	exception := func(status int, name, format string) *awsjson.Exception {
		return &awsjson.Exception{Status: status, Name: name, Message: fmt.Sprintf(format, region)}
	}
	switch {
	case err == nil:
		return "answered", nil
	case errors.Is(err, errBusy):
		return "throttled", exception(http.StatusBadRequest, "ThrottlingException", "Too many requests are being forwarded to region %s. Try again.")
	case errors.Is(err, link.ErrUnreachable):
		return "unreachable", exception(http.StatusServiceUnavailable, "ServiceUnavailable", "Region %s is unavailable. The request was not executed.")
	case errors.Is(err, link.ErrRequestBody) && errors.Is(err, os.ErrDeadlineExceeded):
		return outcomeClientError, exception(http.StatusRequestTimeout, "RequestTimeoutException", "The body of the request for region %s did not arrive in time.")
	case errors.Is(err, link.ErrRequestBody), errors.Is(err, errClientGone):
		return outcomeClientError, exception(http.StatusBadRequest, "SerializationException", "The body of the request for region %s is truncated.")
	}
	return "interrupted", exception(http.StatusInternalServerError, "InternalServerError", "Region %s did not respond. The request may or may not have been executed.")
}

// queryError is an error in the Query protocol, which STS uses.
type queryError struct {
	XMLName xml.Name `xml:"ErrorResponse"`
	Type    string   `xml:"Error>Type"`
	Code    string   `xml:"Error>Code"`
	Message string   `xml:"Error>Message"`
}

// WriteException responds in the protocol of the request.
func WriteException(w http.ResponseWriter, r *http.Request, x *awsjson.Exception) {
	if r.Header.Get("Origin") != "" {
		w.Header().Set("Access-Control-Allow-Origin", "*") // as the API does, so that browsers show the error
	}
	if !sts.IsFor(r) {
		awsjson.WriteException(w, r, x)
		return
	}
	e := queryError{Type: "Sender", Code: x.Name, Message: x.Message}
	if x.Status >= http.StatusInternalServerError {
		e.Type = "Receiver"
	}
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(x.Status)
	_ = xml.NewEncoder(w).Encode(e) // the client may have gone
}
