package awsjson

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
)

// Lambda uses the REST-JSON protocol. A request is converted to the form of the other protocols: its
// method and path become a target, and its path and query parameters become members of the body.

const (
	lambdaRoot   = "/2015-03-31/"
	mappingsPath = lambdaRoot + "event-source-mappings"
	tagsPath     = "/2017-03-31/tags"

	// maxRESTBody fits the largest valid request: ten filters in which every character is escaped.
	maxRESTBody = 512 << 10
)

type restRoute struct {
	method, path string
	// label is the member that the rest of the path holds, if any.
	label     string
	operation string
	// status is that of a success.
	status int
	query  []queryMember
}

// queryMember is a member of a request that is sent in the query.
type queryMember struct {
	parameter, member string
	isList, isInteger bool
}

var restRoutes = []restRoute{
	{http.MethodPost, mappingsPath, "", "CreateEventSourceMapping", http.StatusAccepted, nil},
	{http.MethodGet, mappingsPath, "UUID", "GetEventSourceMapping", http.StatusOK, nil},
	{http.MethodPut, mappingsPath, "UUID", "UpdateEventSourceMapping", http.StatusAccepted, nil},
	{http.MethodDelete, mappingsPath, "UUID", "DeleteEventSourceMapping", http.StatusAccepted, nil},
	{http.MethodGet, mappingsPath, "", "ListEventSourceMappings", http.StatusOK, []queryMember{
		{parameter: "EventSourceArn"}, {parameter: "FunctionName"}, {parameter: "Marker"}, {parameter: "MaxItems", isInteger: true},
	}},
	{http.MethodGet, tagsPath, "Resource", "ListTags", http.StatusOK, nil},
	{http.MethodPost, tagsPath, "Resource", "TagResource", http.StatusNoContent, nil},
	{http.MethodDelete, tagsPath, "Resource", "UntagResource", http.StatusNoContent, []queryMember{
		{parameter: "tagKeys", member: "TagKeys", isList: true},
	}},
}

// restRouteOf returns nil unless r is for Lambda. An operation that is not supported gets a route
// that is named after the request, for the error message.
func restRouteOf(r *http.Request) *restRoute {
	path := r.URL.Path
	if !strings.HasPrefix(path, lambdaRoot) && !strings.HasPrefix(path, tagsPath) || r.Header.Get("X-Amz-Target") != "" {
		return nil
	}
	for i := range restRoutes {
		route := &restRoutes[i]
		// Older SDKs end the path of the collection with a slash.
		rest, ok := strings.CutPrefix(path+"/", route.path+"/")
		if ok && r.Method == route.method && (strings.Trim(rest, "/") == "") == (route.label == "") {
			return route
		}
	}
	return &restRoute{operation: r.Method + " " + path, status: http.StatusNotFound}
}

// bind returns the JSON of the whole request. The path and the query override the body.
func (route *restRoute) bind(r *http.Request, body []byte) ([]byte, error) {
	if len(body) > maxRESTBody {
		return nil, NewException("RequestTooLargeException", "The request must be smaller than %d bytes", maxRESTBody)
	}
	members := map[string]json.RawMessage{}
	if len(body) > 0 && (json.Unmarshal(body, &members) != nil || members == nil) {
		return nil, Serializationf("The request body is not a JSON object")
	}
	if route.label != "" {
		members[route.label] = AppendString(nil, strings.Trim(strings.TrimPrefix(r.URL.Path, route.path), "/"))
	}
	query := r.URL.Query()
	for _, q := range route.query {
		if values := query[q.parameter]; len(values) > 0 {
			value, err := q.encode(values)
			if err != nil {
				return nil, err
			}
			members[cmp.Or(q.member, q.parameter)] = value
		}
	}
	return json.Marshal(members)
}

func (q queryMember) encode(values []string) ([]byte, error) {
	switch {
	case q.isList:
		return json.Marshal(values)
	case len(values) > 1: // a signature does not cover their order
		return nil, Validationf("The parameter %s is given more than once", q.parameter)
	case q.isInteger:
		n, err := strconv.ParseInt(values[0], 10, 32)
		if err != nil {
			return nil, Validationf("The parameter %s must be an integer", q.parameter)
		}
		return json.Marshal(n)
	}
	return json.Marshal(values[0])
}

// lambdaErrors lists the exceptions whose name or status differs in Lambda.
var lambdaErrors = map[string]struct {
	name   string
	status int
}{
	"AccessDeniedException":               {status: http.StatusForbidden},
	"ExpiredTokenException":               {status: http.StatusForbidden},
	"IncompleteSignatureException":        {status: http.StatusForbidden},
	"InvalidSignatureException":           {status: http.StatusForbidden},
	"MissingAuthenticationTokenException": {status: http.StatusForbidden},
	"UnrecognizedClientException":         {status: http.StatusForbidden},
	"InternalServerError":                 {name: "ServiceException"},
	"RequestTooLargeException":            {status: http.StatusRequestEntityTooLarge},
	"ResourceConflictException":           {status: http.StatusConflict},
	"ResourceNotFoundException":           {status: http.StatusNotFound},
	"SerializationException":              {name: "InvalidRequestContentException"},
	"ThrottlingException":                 {name: "TooManyRequestsException", status: http.StatusTooManyRequests},
	"UnknownOperationException":           {status: http.StatusNotFound},
}

func appendLambdaException(dst []byte, header http.Header, x *Exception) ([]byte, int) {
	e := lambdaErrors[x.Name]
	name, fault, messageKey := cmp.Or(e.name, x.Name), "User", "message"
	if x.Status >= http.StatusInternalServerError {
		fault = "Service"
	}
	switch name {
	case "AccessDeniedException", "ResourceInUseException", "ResourceNotFoundException", "ServiceException":
		messageKey = "Message" // as in the service model
	}
	header.Set("X-Amzn-Errortype", name)
	dst = append(dst, `{"Type":"`+fault+`","`+messageKey+`":`...)
	dst = AppendString(dst, shortened(cmp.Or(x.Message, "The request body is not valid JSON")))
	return append(dst, '}'), cmp.Or(e.status, x.Status)
}
