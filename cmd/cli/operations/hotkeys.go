package operations

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

// HotKeys returns a table's most accessed and most throttled keys. If anything is sampled, the call
// takes q.Sample.
func HotKeys(ctx context.Context, endpoint, table string, q insights.Query) (*insights.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Sample+30*time.Second)
	defer cancel()
	report := new(insights.Report)
	if err := Read(ctx, http.MethodGet, endpoint, "/hot-keys/"+url.PathEscape(table)+"?"+q.Encode(), report); err != nil {
		return nil, err
	}
	return report, nil
}
