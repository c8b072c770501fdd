package process

import (
	"net/http"

	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// afterAccess makes the requests of the API wait for o.AwaitAccess. A node that accepts any credentials authorizes nothing.
func (o *ServerOptions) afterAccess(h http.Handler) http.Handler {
	await := o.AwaitAccess
	if await == nil || !o.ChecksCredentials() {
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
