package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/repair/versionreset"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// resetSlice is how long one request keeps starting new steps.
const resetSlice = 5 * time.Second

// ResetVersionsFunc continues a pass over a table until the deadline, as node.Node.ResetVersions does.
type ResetVersionsFunc func(ctx context.Context, table string, from []byte, deadline time.Time) (versionreset.Progress, error)

// resetVersions replaces versions that are far in the future, in a part of a table:
//
//	POST /replication/{table}/reset-versions?from=…
//
// The response is a versionreset.Progress, as JSON. Its next is the from of the following request. It is
// encrypted, and other nodes respond with 421 Misdirected Request.
func (s *Server) resetVersions(reset ResetVersionsFunc) http.Handler {
	return opsguard.JSON(changeTimeout, http.StatusConflict, func(ctx context.Context, r *http.Request) (any, error) {
		table := r.PathValue("table")
		from, err := cursorOf(r, table)
		if err != nil {
			return nil, err
		}
		result, err := reset(ctx, table, from, time.Now().Add(resetSlice))
		if result.Partitions+result.Renewed > 0 || len(result.Yielded) > 0 {
			s.log.Info("reset versions that were far in the future", "table", table, "partitions", result.Partitions, "count", result.Renewed)
		}
		result.Next = sealCursor(table, result.Next)
		return result, err
	})
}

// cursorOf decrypts the parameter "from".
func cursorOf(r *http.Request, table string) ([]byte, error) {
	sealed, err := base64.StdEncoding.DecodeString(r.URL.Query().Get("from"))
	if err != nil {
		return nil, opsguard.WithStatus(http.StatusBadRequest, errors.New("from is not a valid cursor: pass the next value of the previous response"))
	}
	from, ok := openCursor(table, sealed)
	if !ok {
		return nil, opsguard.WithStatus(http.StatusMisdirectedRequest, errors.New("from is not a cursor of this node and table, or the node has restarted: start again, at a single node's address"))
	}
	return from, nil
}
