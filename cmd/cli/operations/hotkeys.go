package operations

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

// HotKeys returns a table's most accessed and most throttled keys. If anything is sampled, the call
// takes q.Sample.
func HotKeys(ctx context.Context, endpoint, table string, q insights.Query) (*insights.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Sample+30*time.Second)
	defer cancel()
	request := Get[insights.Report]("/hot-keys/%s", table)
	request.Path += "?" + q.Encode()
	report, err := request.Send(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	return &report, nil
}
