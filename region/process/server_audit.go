package process

import (
	"cmp"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/multiregion/globalendpoint"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// refusals holds the exceptions for failed authentication or authorization.
var refusals = map[string]bool{
	"AccessDeniedException":               true,
	"ExpiredTokenException":               true,
	"IncompleteSignatureException":        true,
	"InvalidSignatureException":           true,
	"MissingAuthenticationTokenException": true,
	"UnrecognizedClientException":         true,
}

// auditing returns a function that writes audit events: for every denied request, and for listed requests whatever
// their outcome. An empty eventSource means that of each request's target.
func auditing(o ServerOptions, guard *access.Guard, eventSource string, listed func(r *awsjson.Request) bool) func(r *awsjson.Request, exception string) {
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
			EventSource: cmp.Or(eventSource, awsjson.ServiceOf(r.Target).EventSource),
		}
		e.SetCaller(r.Caller)
		if signed := globalendpoint.SignedRegion(r.HTTP); signed != o.Region {
			e.SignedRegion = signed
		}
		// An operation may itself deny an authenticated caller, for example the use of a bucket.
		if !refused || exception == "AccessDeniedException" && listed(r) {
			if e.Resource == "" {
				e.Resource = guard.Resource(r)
			}
			e.RelatedResource = cmp.Or(r.RelatedResource, guard.RelatedResource(r))
		}
		o.Audit.Write(e)
	}
}
