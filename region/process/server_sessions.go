package process

import (
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/sts"
	"github.com/roundtabledb/roundtable/region/iam"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// withSessions serves STS and IAM requests on the DynamoDB endpoint, so that clients need no second address.
func withSessions(h http.Handler, o ServerOptions, guard *access.Guard) http.Handler {
	if o.Sessions == nil {
		return h
	}
	sessions := &sts.Handler{Options: sts.Options{
		Account: guard.Account, Verifier: o.Sessions, Guard: guard, Now: o.Now, Logger: o.Logger,
		Audit: auditing(o, guard, "sts.amazonaws.com", func(r *awsjson.Request) bool { return strings.HasPrefix(r.Operation, "AssumeRole") }),
	}}
	identities := &iam.Handler{
		Store: o.Identities, Verifier: o.Sessions, Guard: guard, Now: o.Now, Logger: o.Logger,
		Audit: auditing(o, guard, "iam.amazonaws.com", func(*awsjson.Request) bool { return true }),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !sts.IsFor(r):
			h.ServeHTTP(w, r)
		case isQueryFor(r, awsjson.CloudWatch.SigningName, cloudWatchVersion):
			refuseCloudWatchQuery(w)
		case o.Identities != nil && isQueryFor(r, auth.IAMService, iam.Version):
			identities.ServeHTTP(w, r)
		default:
			sessions.ServeHTTP(w, r)
		}
	})
}
