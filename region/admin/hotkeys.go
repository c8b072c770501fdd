package admin

import (
	"context"
	"net/http"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

// HotKeysFunc reports a table's most accessed and most throttled keys. It calls access.CheckKeys.
type HotKeysFunc func(ctx context.Context, table string, q insights.Query) (*insights.Report, error)

// readHotKeys serves GET /hot-keys/{table}, with an insights.Query.
func readHotKeys(o Options) http.HandlerFunc {
	guard := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, Now: o.Now}
	return opsguard.JSON(0, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		q, err := insights.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return nil, err
		}
		return o.HotKeys(guard.WithCaller(ctx, opsguard.Caller(r)), r.PathValue("table"), q)
	})
}
