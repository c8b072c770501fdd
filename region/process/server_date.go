package process

import (
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/region/auth"
)

// dated sets the Date header from the region time if this machine's clock is skewed, because some SDKs use it to
// sign their next request. Otherwise the HTTP server sets the header, which is cheaper. A caller who is
// judged by the wall clock, as after a suspend, is told that time. sessions may be nil.
func dated(next http.Handler, now func() time.Time, sessions *auth.Verifier) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if right := now(); time.Until(right).Abs() > time.Second {
			if sessions != nil {
				right = right.Add(sessions.Lead(r))
			}
			w.Header().Set("Date", right.UTC().Format(http.TimeFormat))
		}
		next.ServeHTTP(w, r)
	})
}
