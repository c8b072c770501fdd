package server

import (
	"net/http"

	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/policy"
	"github.com/roundtabledb/roundtable/region/routing"
)

// afterAccess makes the requests of the API wait for o.AwaitAccess. A node that accepts any credentials authorizes nothing.
func (o *Options) afterAccess(h http.Handler) http.Handler {
	await := o.AwaitAccess
	if await == nil || !o.checksCredentials() {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := await(r.Context()); err != nil {
			routing.WriteException(w, r, &awsjson.Exception{Status: http.StatusServiceUnavailable, Name: "ServiceUnavailable", Message: err.Error()})
			return
		}
		h.ServeHTTP(w, r)
	})
}

// verifyOperator checks the signature of a request to the operations port, after the same wait. Where anybody
// can create a key, a signature grants nothing.
func (o *Options) verifyOperator(service string, r *http.Request, body []byte) (*policy.Principal, error) {
	if !o.checksCredentials() {
		return nil, nil
	}
	if o.AwaitAccess != nil {
		if err := o.AwaitAccess(r.Context()); err != nil {
			return nil, err
		}
	}
	return o.Sessions.VerifyFor(service, r, body)
}
