package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// purgePath is where operators delete records before their retention ends:
//
//	POST /purge/{table}/{stream or conflicts}?older-than=6h&deleted=true
//
// Both parameters are optional. The response is a Purged, as JSON.
const purgePath = "/purge/"

// purgeSlice is how long one request keeps starting new steps.
const purgeSlice = 5 * time.Second

// PurgeFunc deletes records of a table, or of the deleted tables of that name, until the deadline.
type PurgeFunc func(ctx context.Context, table string, deleted bool, req command.TrimRequest, deadline time.Time) (purged uint64, more bool, err error)

// Purged is the result of one purge request.
type Purged struct {
	Records uint64 `json:"records"`
	// More means that the request must be repeated to delete the rest.
	More bool `json:"more"`
}

func (s *Server) purge(purge PurgeFunc) http.Handler {
	return opsguard.JSON(changeTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		var result Purged
		table := r.PathValue("table")
		req, deleted, err := parsePurge(r)
		if err == nil {
			result.Records, result.More, err = purge(ctx, table, deleted, req, time.Now().Add(purgeSlice))
		}
		if result.Records > 0 {
			s.log.Info("purged records", "table", table, "deletedTable", deleted, "kind", r.PathValue("kind"), "records", result.Records)
		}
		return result, err
	})
}

// parsePurge is strict, because ignoring a mistyped parameter would purge more than intended.
func parsePurge(r *http.Request) (req command.TrimRequest, deleted bool, _ error) {
	switch kind := r.PathValue("kind"); kind {
	case "stream":
		req.Target = command.PurgeStream
	case "conflicts":
		req.Target = command.PurgeConflicts
	default:
		return req, false, storage.Validationf("cannot purge %q: expected stream or conflicts", kind)
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return req, false, storage.Validationf("invalid query: %v", err)
	}
	for name, values := range query {
		if len(values) > 1 {
			return req, false, storage.Validationf("parameter %q is given more than once", name)
		}
		switch value := values[0]; name {
		case "deleted":
			if deleted, err = strconv.ParseBool(value); err != nil {
				return req, false, storage.Validationf("deleted must be true or false")
			}
		case "older-than":
			age, err := time.ParseDuration(value)
			if err != nil || age < 0 {
				return req, false, storage.Validationf("older-than must be a non-negative duration, such as 6h")
			}
			req.MinAgeMillis = age.Milliseconds()
		default:
			return req, false, storage.Validationf("unknown parameter %q", name)
		}
	}
	return req, deleted, nil
}
