package server

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/audit"
	"github.com/roundtabledb/roundtable/region/awsjson"
)

// refusals are the exceptions of those who may not do what they ask for.
var refusals = map[string]bool{
	"AccessDeniedException":               true,
	"ExpiredTokenException":               true,
	"IncompleteSignatureException":        true,
	"InvalidSignatureException":           true,
	"MissingAuthenticationTokenException": true,
	"UnrecognizedClientException":         true,
}

// auditing has an audit log hear of refusals, and of what is on a list whatever comes of it.
func auditing(o Options, guard *access.Guard, listed func(r *awsjson.Request) bool) func(r *awsjson.Request, exception string) {
	if o.Audit == nil {
		return nil
	}
	return func(r *awsjson.Request, exception string) {
		refused := refusals[exception]
		if !refused && !listed(r) {
			return
		}
		e := audit.Event{
			Time: o.Now().UTC(), Region: o.Region, Node: o.Node, Source: r.Source(), Operation: r.Operation,
			Resource: r.Resource, Request: r.ID, Outcome: cmp.Or(exception, "success"),
		}
		if r.Caller != nil {
			e.Principal, e.AccessKey = r.Caller.ARN, r.Caller.Key
		}
		if e.Resource == "" && !refused {
			e.Resource = guard.Resource(r)
		}
		o.Audit.Write(e)
	}
}

// operating has the audit log hear of what operators do.
func operating(o Options, do http.Handler) http.Handler {
	if o.Audit == nil {
		return do
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		told := &answered{w, http.StatusOK}
		do.ServeHTTP(told, r)
		e := audit.Event{
			Time: o.Now().UTC(), Region: o.Region, Node: o.Node, Source: (&awsjson.Request{Remote: r.RemoteAddr}).Source(),
			Operation: r.Method + " " + r.URL.Path, Outcome: "success",
		}
		if strings.HasPrefix(r.URL.Path, purgePath) { // the query selects which records are deleted
			e.Operation = r.Method + " " + r.URL.RequestURI()
		}
		if told.code >= http.StatusBadRequest {
			e.Outcome = http.StatusText(told.code)
		}
		o.Audit.Write(e)
	})
}

// answered remembers the code of an answer.
type answered struct {
	http.ResponseWriter
	code int
}

func (a *answered) WriteHeader(code int) {
	a.code = code
	a.ResponseWriter.WriteHeader(code)
}

// Unwrap is for http.ResponseController.
func (a *answered) Unwrap() http.ResponseWriter { return a.ResponseWriter }
